package programs

import (
	"regexp"
	"strings"
	"testing"

	"drover/client"
	"drover/coordinator/api"
	"drover/internal/errs"
	"drover/internal/model/reason"
	"drover/testenv/host/hosttest"
	"drover/testenv/internal/fixture"
)

// siteWithCache is Debian's nginx and Redis. nginx reads /etc/site/headers.conf only when it starts. Its start also writes a file,
// and changes a setting of its network.
const siteWithCache = `mkdir -p /etc/site /etc/systemd/system/nginx.service.d
echo 'add_header X-Site yes;' >/etc/site/headers.conf
echo 'include /etc/site/headers.conf;' >/etc/nginx/conf.d/site.conf
cat >/etc/systemd/system/nginx.service.d/site.conf <<'END'
[Service]
ExecStartPre=/bin/sh -ec 'touch /usr/share/started; echo 61 >/proc/sys/net/ipv4/ip_default_ttl'
ExecStartPre=/bin/sh -c 'test ! -e /etc/site/hang || exec sleep 77777'
END
systemctl daemon-reload; systemctl -q enable --now nginx redis-server; rm /usr/share/started`

// isUntouched holds on a host that has not started the site.
const isUntouched = `test ! -e /usr/share/started -a ! -e /etc/site -a "$(cat /proc/sys/net/ipv4/ip_default_ttl)" = 64
! systemctl -q is-active nginx && ! systemctl -q is-active redis-server && ! pgrep -x nginx`

func startSiteWithCache(t *testing.T) *fixture.Cluster {
	t.Helper()
	s := unitCluster(t)
	on(t, s.Alpha, siteWithCache)
	s.Do(t, "adopt", "web", "--unit", "nginx", "--host", "alpha")
	s.Do(t, "adopt", "cache", "--unit", "redis-server", "--host", "alpha")
	s.Do(t, "run", "job", "--host", "alpha", "--", "sleep", "100000")
	for _, name := range []string{"web", "cache", "job"} {
		s.Do(t, "label", "service", name, api.SetLabel+"=site")
	}
	s.LeaveClients(t, "web", "cache")
	return s
}

func saysAll(t *testing.T, a fixture.Answer, code int, texts ...string) {
	t.Helper()
	said := strings.Join(strings.Fields(a.Out+" "+a.Complaint), " ")
	for _, text := range texts {
		if a.Code != code || !strings.Contains(said, text) {
			t.Fatalf("want exit code %d and %q: %s", code, text, a)
		}
	}
}

var (
	startsWell = []string{
		"nginx.service starts, and listens on TCP 80", "redis-server.service starts, and listens on TCP 6379",
		"not rehearsed: drover starts it itself",
	}
	lacksItsFile = []string{"nginx.service does not come up", "/etc/site/headers.conf", "redis-server.service starts"}
)

func TestADrillRehearsesTheNextStart(t *testing.T) {
	s := startSiteWithCache(t)
	s.Do(t, "protect", "web", "--every", "2s")
	saysAll(t, s.Ask(t, "drill", "web"), 0, startsWell...)
	on(t, s.Beta, isUntouched)

	t.Log("a file that only the next start needs is gone")
	on(t, s.Alpha, "rm /etc/site/headers.conf")
	awaitMorePoints(t, s, "web", 2)
	saysAll(t, s.Ask(t, "drill", "web"), errs.Failed.ExitCode(), lacksItsFile...)
	r := fixture.Read(t, s, fixture.Of((*client.Client).Drills, "web"))[0].Results[0]
	if r.State != api.DrillFailed || len(r.Probes) == 0 || !r.Probes[0].Passed {
		t.Errorf("the restored copy should have answered, and the drill failed: %+v", r)
	}
	s.AwaitProblem(t, reason.DrillFailed, "")

	s.Do(t, "update", "web", "--accept", "unrehearsed:web")
	saysAll(t, s.Ask(t, "drill", "web"), 0, "not rehearsed: that was accepted")
}

func TestTheDoctorRehearsesTheNextStartAndLeavesNothing(t *testing.T) {
	s := startSiteWithCache(t)
	rehearse := []string{"doctor", "web", "--to", "beta", "--rehearse"}
	s.Do(t, "doctor", "web", "--to", "beta")
	s.Remember(t)
	saysAll(t, s.Ask(t, rehearse...), 0, startsWell...)
	on(t, s.Beta, isUntouched)
	s.NothingLeft(t)

	t.Log("the target's worker dies in the middle of a start")
	on(t, s.Alpha, "touch /etc/site/hang")
	desk := s.Coordinators[0]
	doctor, err := desk.Start(t.Context(), "doctor", append([]string{drover}, rehearse...))
	fixture.Check(t, err)
	hangs := func() bool { return len(s.Beta.Processes(regexp.MustCompile("^sleep.77777"))) > 0 }
	hosttest.Eventually(t, "the start hangs on beta", hangs)
	on(t, s.Beta, `systemctl kill --kill-whom=main -s KILL drover-worker`)
	hosttest.Eventually(t, "the copy has died with the worker", func() bool { return !hangs() })
	on(t, s.Alpha, "rm /etc/site/hang")
	_ = doctor.Wait(t.Context()) // it fails, or asks again
	hosttest.Run(t, desk.Host, "rm", "/var/log/doctor.log")
	soon(t, s.Beta, `test ! -e /var/lib/drover/drills -a ! -e /run/drover/drills && ! find /sys/fs/cgroup -name 'drill-*' | grep .`)
	on(t, s.Beta, isUntouched)
	s.AwaitUp(t, "beta")

	t.Log("a file that only the next start needs is broken")
	on(t, s.Alpha, "echo 'add_header X-Site' >/etc/site/headers.conf")
	s.Insist(t, "doctor", "web", "--to", "beta")
	saysAll(t, s.Ask(t, rehearse...), errs.Refused.ExitCode(), lacksItsFile...)
}
