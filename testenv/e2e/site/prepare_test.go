package site

import (
	"encoding/json"
	"os"
	"slices"
	"strings"
	"testing"

	"drover/coordinator/api"
	"drover/internal/errs"
	"drover/internal/model/reason"
	"drover/testenv/host/hosttest"
	"drover/testenv/internal/fixture"
	workerapi "drover/worker/api"
)

func TestABareHostIsPreparedForASite(t *testing.T) {
	s := newSite(t)
	s.typeIn(t, "drover adopt --all --address nginx="+address+"/24")
	if a := s.Ask(t, "doctor", "shop", "--to", "new"); !a.Is(errs.Refused) || !strings.Contains(a.Out, "`drover prepare new`") {
		t.Fatalf("the doctor does not advise to prepare the host: %s", a)
	}
	s.refusesWithoutApt(t)
	s.refusesATakenNumber(t)

	t.Log("the power fails while apt runs, and then the worker dies")
	s.interruptApt(t, "Setting up nginx (", func() { s.cutPower(t, s.New) })
	s.startsNothing(t)
	s.interruptApt(t, "Setting up", func() { fixture.Sh(t, s.New.Host, "systemctl kill --kill-whom main -s KILL drover-worker") })
	s.AwaitUp(t, "new")

	fixture.Sh(t, s.New.Host, "mkdir /opt/shop; echo mine >/opt/shop/README")
	fixture.Sh(t, s.Old.Host, "echo theirs >/opt/shop/README")
	s.typeIn(t, hosttest.Commands(t, "accounts-and-packages.md", "Preparing a host")[0])
	s.startsNothing(t)
	if got := fixture.Sh(t, s.New.Host, "stat -c '%G %a' /usr/local/bin/mailer"); got != "mailer 2755" {
		t.Errorf("after its renumbering, the other group's program has %s", got)
	}
	const alike = "id postgres; id redis; id shop; locale -a; stat -c '%a %U %G' /etc/default/shop /etc/ssl/private; systemctl cat shop"
	if got, want := fixture.Sh(t, s.New.Host, alike), fixture.Sh(t, s.Old.Host, alike); got != want {
		t.Errorf("new has\n%s\nand old has\n%s", got, want)
	}
	fixture.Sh(t, s.New.Host, `grep mine /opt/shop/README; test -z "$(dpkg --audit)"; rm /opt/shop/README`)
	fixture.Sh(t, s.Old.Host, "rm /opt/shop/README")
	if again := fixture.Decode[api.Preparation](t, s.Cluster, "prepare", "new"); len(again.Missing) > 0 || len(again.Workloads) != 4 {
		t.Errorf("a repetition finds %+v", again)
	}

	t.Log("the packages' next upgrade starts nothing either")
	hosttest.Shell(t, s.New.Host, "apt-get -qqy reinstall nginx nginx-common redis-server postgresql-common >/dev/null")
	s.startsNothing(t)
	s.reportsOwnCopies(t)

	if out, err := s.Drover(t.Context(), "drain", "old", "--policy", "must-move", "--downtime", "10s"); err != nil { // also on a busy machine
		t.Fatalf("%s%v", out, err)
	}
	want := answer{Version: 1, Greeting: "one", Orders: 2, Cached: 2, Certificate: "shop-old"}
	if got := s.awaitAnswer(t, "second"); got != want {
		t.Errorf("after the drain the site answers %+v, want %+v", got, want)
	}
	if found := fixture.Decode[api.Preparation](t, s.Cluster, "prepare", "old"); len(found.Missing) != 1 || found.Missing[0].Name != "mailer" {
		t.Errorf("the host that the site has left lacks %+v, and not only the new one's own group", found.Missing)
	}
	s.AwaitNoProblem(t, reason.OwnCopy, "")
	fixture.Check(t, s.Old.Kill(t.Context()))
	s.reboot(t, s.New)
	if got := s.awaitAnswer(t, ""); got != want {
		t.Errorf("after a reboot the site answers %+v, want %+v", got, want)
	}
}

// refused runs drover prepare, which must leave the host bare, and returns what it says of one thing.
func (s *site) refused(t *testing.T, name string) workerapi.Missing {
	t.Helper()
	a := s.Ask(t, "prepare", "new", "--json")
	var p api.Preparation
	json.Unmarshal([]byte(a.Out), &p)
	i := slices.IndexFunc(p.Left, func(m workerapi.Missing) bool { return m.Name == name && m.Blocks })
	if !a.Is(errs.Refused) || i < 0 {
		t.Fatalf("%s is not in the way: %s", name, a)
	}
	const traces = "getent passwd shop postgres redis || true; ls /opt; which nginx python3 redis-server psql cron || true"
	if has := fixture.Sh(t, s.New.Host, traces); has != "" {
		t.Fatalf("the host is not bare:\n%s", has)
	}
	return p.Left[i]
}

func (s *site) refusesWithoutApt(t *testing.T) {
	fixture.Sh(t, s.New.Host, "mv /usr/bin/apt-get /root")
	s.refused(t, "postgresql-17")
	fixture.Sh(t, s.New.Host, "mv /root/apt-get /usr/bin")
}

// refusesATakenNumber leaves a group in the way, which drover renumbers once nothing runs with it.
func (s *site) refusesATakenNumber(t *testing.T) {
	gid := fixture.Sh(t, s.Old.Host, "getent group ssl-cert | cut -d: -f3")
	fixture.Sh(t, s.New.Host, "groupadd -g "+gid+` mailer; install -g mailer -m 2755 /bin/true /usr/local/bin/mailer
		systemd-run -qu mailer --service-type exec --gid mailer sleep 1d`)
	advice := strings.Split(s.refused(t, "ssl-cert").ByHand, "`")[1]
	hosttest.Shell(t, s.New.Host, advice)
}

// interruptApt runs drover prepare, and causes a fault once apt has said something.
func (s *site) interruptApt(t *testing.T, said string, fault func()) {
	t.Helper()
	log := s.New.Path("/var/lib/drover/prepare/apt.log")
	os.Remove(log)
	var out string
	ended := make(chan error, 1)
	go func() {
		var err error
		out, err = s.Drover(t.Context(), "prepare", "new")
		ended <- err
	}()
	hosttest.Eventually(t, "apt says "+said, func() bool {
		text, _ := os.ReadFile(log)
		if len(ended) > 0 {
			err := <-ended
			t.Fatalf("drover prepare has ended too early: %v\n%s\n%s", err, out, text)
		}
		return strings.Contains(string(text), said)
	})
	fault()
	err := <-ended
	t.Logf("%s%v", out, err)
}

// startsNothing checks that none of the site's services has started on the new host, or would at a boot.
func (s *site) startsNothing(t *testing.T) {
	t.Helper()
	const traces = `{ systemctl list-dependencies --all --plain default.target; ls /etc/systemd/system/*.wants /etc/rc?.d/S*; ps -eo comm
		journalctl -b _PID=1 -g 'Start.*[.]service'; ls /usr/sbin | grep policy; } | grep -E 'nginx|redis|postgres|shop|policy-rc' || true`
	if found := fixture.Sh(t, s.New.Host, traces); found != "" {
		t.Errorf("the new host has:\n%s", found)
	}
}

// reportsOwnCopies enables units on the new host, as apt does, and follows the advice.
func (s *site) reportsOwnCopies(t *testing.T) {
	fixture.Sh(t, s.New.Host, "systemctl -q enable postgresql")
	advice, _, _ := strings.Cut(s.AwaitProblem(t, reason.OwnCopy, "new").Command, ";")
	fixture.Sh(t, s.New.Host, "systemctl -q enable nginx")
	if said := s.typeIn(t, "drover maintain new --do 'systemctl reboot' --dry-run"); strings.Count(said, reason.OwnCopy) != 2 {
		t.Error("the dry run does not warn of both units")
	}
	s.Refuses(t, errs.Refused, []string{"would start its own"}, "maintain", "new", "--do", "systemctl reboot")
	fixture.Sh(t, s.New.Host, "systemctl start nginx")
	if a := s.Ask(t, "prepare", "new", "nginx"); !a.Is(errs.Refused) || !strings.Contains(a.Out, "systemctl stop nginx.service") {
		t.Errorf("a copy that runs is not left to a person: %s", a)
	}
	fixture.Sh(t, s.New.Host, "systemctl is-enabled nginx; systemctl is-active nginx; systemctl stop nginx")
	s.typeIn(t, advice+"\ndrover prepare new nginx")
	if left := fixture.Problems(s.Health(t), reason.OwnCopy, ""); len(left) > 0 {
		t.Errorf("health still has %+v", left)
	}
	s.reboot(t, s.New)
	s.startsNothing(t)
}
