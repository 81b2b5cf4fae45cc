package site

import (
	"context"
	_ "embed"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"drover/internal/wait"
	"drover/testenv/host/hosttest"
	"drover/testenv/internal/fixture"
)

//go:embed testdata/jobs.sh
var jobsScript string

// deploy gives the site new code, settings and a new certificate, which its next start reads.
const deploy = `echo 'VERSION = 2' >/opt/shop/version.py; sed -i s/=one/=two/ /etc/default/shop
	openssl req -x509 -key /etc/ssl/shop/key.pem -subj /CN=shop-new -out /etc/ssl/shop/cert.pem`

// ask is the start of a command that queries the site's database.
const ask = "cd /; runuser -u postgres -- psql -At shop -c "

func TestTheManualLeadsASiteToABareHost(t *testing.T) {
	s := newSite(t)
	fixture.Sh(t, s.Old.Host, jobsScript)
	firstRun, stop := time.Now().Truncate(time.Minute).Add(time.Minute), s.load(t)
	manual := hosttest.Commands(t, "replace-a-host.md", "Moving the services")[0]
	said := ""
	for command := range strings.Lines(manual) {
		said += s.typeIn(t, strings.ReplaceAll(command, "10.0.0.5/24 --spare 10.0.0.99", address+"/24")) // as it says for a second address
	}
	if commands := strings.Count(manual, "drover "); commands > 3 || !strings.Contains(said, "shop-report.timer") || !strings.Contains(said, "shop-backup") {
		t.Errorf("the manual has %d commands, or they do not name both jobs", commands)
	}

	t.Log("what is deployed on one host replaces what the site has left on the other")
	said += s.typeIn(t, "drover return old")
	fixture.Sh(t, s.Old.Host, deploy)
	if said += s.typeIn(t, "drover drain old"); strings.Contains(strings.ToLower(said), "warning") {
		t.Error("the commands have warned")
	}
	orders := 1 + stop()
	s.awaitJobs(t)
	due := fmt.Sprintf("1 + floor(extract(epoch from max(at)) / 60) - %d", firstRun.Unix()/60)
	if wrong := fixture.Sh(t, s.New.Host, ask+"'select job, array_agg(at) from runs group by job having count(*) <> "+due+"'"); wrong != "" {
		t.Errorf("these have not run once a minute since %s:\n%s", firstRun, wrong)
	}
	t.Logf("%d orders; runs:\n%s", orders, fixture.Sh(t, s.New.Host, ask+"'select * from runs'"))
	const backupIsWhole = "zgrep -q 'dump complete' /var/backups/shop/shop.sql.gz"
	fixture.Sh(t, s.Old.Host, "! systemctl is-failed shop-report && { test ! -e /var/backups/shop/shop.sql.gz || "+backupIsWhole+"; }")
	s.typeIn(t, "drover health")

	t.Log("the old host goes for good, drover is left, and the new host reboots")
	fixture.Check(t, s.Old.Kill(t.Context()))
	s.AwaitSilent(t, "old")
	s.typeIn(t, hosttest.Commands(t, "operations.md", "Handing everything back")[0])
	s.reboot(t, s.New)
	want := answer{Version: 2, Greeting: "two", Orders: orders, Cached: orders, Certificate: "shop-new"}
	if got := s.awaitAnswer(t, ""); got != want {
		t.Errorf("the site answers %+v, want %+v", got, want)
	}
	s.awaitJobs(t)
	fixture.Sh(t, s.New.Host, backupIsWhole)
}

// load stores four orders a second, none of which may fail. stop returns their number.
func (s *site) load(t *testing.T) (stop func() int) {
	ctx, cancel := context.WithCancel(t.Context())
	var ordering sync.WaitGroup
	orders := 0
	ordering.Go(func() {
		for ; wait.Sleep(ctx, 250*time.Millisecond); orders++ {
			if _, err := s.order(t.Context(), fmt.Sprint(orders)); err != nil && t.Context().Err() == nil {
				t.Errorf("order %d: %v", orders, err)
			}
		}
	})
	t.Cleanup(ordering.Wait)
	return func() int { cancel(); ordering.Wait(); return orders }
}

// awaitJobs waits for the next run of both jobs on the new host.
func (s *site) awaitJobs(t *testing.T) {
	t.Helper()
	query := fmt.Sprintf(`"select count(distinct job) from runs where host = 'new' and at > to_timestamp(%d)"`, time.Now().Unix())
	fixture.AwaitSh(t, s.New.Host, "both jobs run on the new host", ask+query+" | grep 2")
}
