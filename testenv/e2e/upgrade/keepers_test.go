package upgrade

import (
	"context"
	"encoding/json"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"drover/client"
	"drover/coordinator/api"
	"drover/internal/errs"
	"drover/internal/model/reason"
	"drover/internal/model/workload"
	"drover/testenv/built"
	"drover/testenv/cluster"
	"drover/testenv/host/hosttest"
	"drover/testenv/internal/fixture"
	"drover/testenv/release"
	"drover/worker"
)

// newProgram is where the workers' hosts have the present source's program before they are upgraded.
const newProgram = "/usr/local/bin/drover-new"

// firstCapable is the index in release.Commits of 0.4.0, whose keepers can still dump.
const firstCapable = 3

// The services start under a release before 0.4.0, and keep its keepers through two upgrades.
func TestKeepersOfOldReleases(t *testing.T) {
	for _, commit := range release.Commits[:firstCapable] {
		t.Run(commit[:7], func(t *testing.T) { testOldKeepers(t, commit) })
	}
}

func testOldKeepers(t *testing.T, oldCommit string) {
	old, capable, program := buildPrograms(t, oldCommit)
	c := fixture.New(t, cluster.Options{Drover: old})
	alpha := c.Member(t, "alpha")
	fixture.Check(t, alpha.Install(program, newProgram))
	for _, name := range []string{"cold", "exits", "guarded", "moved", "restarted", "stopped"} {
		c.Do(t, "run", name, "--host", "alpha", "--", "sh", "-c", "echo hello; trap 'exit 0' TERM; trap 'exit 7' USR1; while :; do sleep 0.2; done")
	}
	const startSleeper = "echo 20000 >/proc/sys/kernel/ns_last_pid; cd /; setsid sleep 86399 <>/dev/null >&0 2>&0 & echo $!"
	c.Do(t, "adopt", "adopted", "--host", "beta", "--pid", fixture.Sh(t, c.Member(t, "beta").Host, startSleeper))
	c.Move(t, "adopted", "alpha") // which makes the old keeper its parent

	if found := checkUpgrade(t, alpha); len(found.OldDaemons) != 1 || found.OldDaemons[0].Role != "worker" {
		t.Errorf("beside the old worker the check finds %+v", found)
	}

	replaceDaemons(t, c, capable)
	if oldCommit != release.Commits[0] { // keepers of 0.1.0 have never taken points
		c.Insist(t, "protect", "guarded")
	}
	wantOldKeepers(t, alpha, "cold", "exits", "guarded", "moved", "restarted", "stopped")
	fixture.Check(t, alpha.Install(program, fixture.Program)) // as dpkg has done before postinst fails
	c.Move(t, "moved", "beta")
	c.Move(t, "moved", "alpha")
	wantOldKeepers(t, alpha, "cold", "exits", "guarded", "restarted", "stopped")

	replaceDaemons(t, c, program)
	refusesToDump(t, c, "restarted")
	fixture.Await(t, c, "health names the five services", oldKeeperProblems, func(found []api.Problem) bool { return len(found) == 5 })
	worksUnderOldKeepers(t, c)

	for _, name := range []string{"moved", "adopted", "restarted"} { // by now each has a newer keeper, or gets one
		c.Move(t, name, "beta")
	}
	c.AwaitNoProblem(t, reason.KeeperTooOld, "")
	wantOldKeepers(t, alpha)
}

func TestAContainerGetsANewKeeperByItself(t *testing.T) {
	old, capable, program := buildPrograms(t, release.Commits[firstCapable-1])
	c := fixture.New(t, cluster.Options{Drover: old, Systemd: true, With: []string{"podman"}})
	alpha := c.Member(t, "alpha")
	fixture.Check(t, alpha.Install(program, newProgram))
	hosttest.ImageOf(t, alpha.Host, "podman", "sleeper", "/usr/bin/sleep")
	fixture.Sh(t, alpha.Host, "podman run -d --name box --network none sleeper /usr/bin/sleep 86399")
	c.Do(t, "adopt", "box", "--host", "alpha", "--container", "podman:box")
	c.Move(t, "box", "beta")
	c.Move(t, "box", "alpha") // so that the old keeper has restored it

	replaceDaemons(t, c, capable)
	wantOldKeepers(t, alpha)
	replaceDaemons(t, c, program)
	c.Do(t, "checkpoint", "box", "--dir", "/var/tmp/checkpoint")
	c.Move(t, "box", "beta")
}

// Held output waits for restore points, which an old keeper does not take. So the service gets a new keeper, and its client
// keeps its connection and its answers through both upgrades and a recovery.
func TestHeldOutputGoesOnAfterAnOldKeeper(t *testing.T) {
	for _, commit := range release.Commits[v020:firstCapable] {
		t.Run(commit[:7], func(t *testing.T) {
			_, capable, program := buildPrograms(t, commit)
			s := newSiteOf(t, commit, "alpha", regexp.MustCompile("^held$"))
			fixture.Check(t, s.Alpha.Install(program, newProgram))
			awaitHeld := func(t *testing.T, v *service) {
				s.AwaitWorkload(t, v.name, "has its output held", func(w api.Workload) bool { return w.Status.OutputHeld })
			}

			replaceDaemons(t, s.Cluster, capable)
			s.each(t, "answer under 0.4.0", awaitHeld)
			wantOldKeepers(t, s.Alpha)

			replaceDaemons(t, s.Cluster, program)
			s.each(t, "answer", awaitHeld)
			s.finishUpgrade(t)
			s.lose(t, s.Alpha)
		})
	}
}

// buildPrograms returns drover of an old release, of 0.4.0 and of the present source.
func buildPrograms(t *testing.T, oldCommit string) (old, capable, present string) {
	t.Helper()
	old, err := release.Build(t.Context(), oldCommit, release.Drover)
	fixture.Check(t, err)
	capable, err = release.Build(t.Context(), release.Commits[firstCapable], release.Drover)
	fixture.Check(t, err)
	present, err = built.Program(t.Context(), built.Drover)
	fixture.Check(t, err)
	return old, capable, present
}

// replaceDaemons gives every member another program, and restarts its daemon.
func replaceDaemons(t *testing.T, c *fixture.Cluster, program string) {
	t.Helper()
	for _, m := range c.Members() {
		if m.Daemon != nil { // else Restart has systemd stop it
			fixture.Check(t, m.Daemon.Stop(t.Context()))
		}
		fixture.Check(t, m.Install(program, fixture.Program))
		fixture.Check(t, m.Restart(t.Context()))
	}
	c.AwaitWell(t, time.Now())
}

// checkUpgrade runs the new program's check on a worker's host, and tests that its exit code fits what it has found.
func checkUpgrade(t *testing.T, m *cluster.Member) (found worker.UpgradeReport) {
	t.Helper()
	a := fixture.Try(t, m.Host, newProgram, "worker", "--check-upgrade", "--json")
	if err := json.NewDecoder(strings.NewReader(a.Out)).Decode(&found); err != nil {
		t.Fatalf("the check ends with %s", a)
	}
	if isFine := len(found.OldKeepers)+len(found.OldDaemons) == 0; isFine && a.Code != 0 || !isFine && !a.Is(errs.Refused) {
		t.Errorf("the check ends with %s", a)
	}
	return found
}

func wantOldKeepers(t *testing.T, m *cluster.Member, names ...string) {
	t.Helper()
	if found := checkUpgrade(t, m); !slices.Equal(found.OldKeepers, names) || len(found.OldDaemons) > 0 {
		t.Errorf("the check finds %+v, want the keepers of %q", found, names)
	}
}

func oldKeeperProblems(c *client.Client, ctx context.Context) ([]api.Problem, error) {
	health, err := c.Health(ctx)
	return fixture.Problems(health, reason.KeeperTooOld, ""), err
}

// refusesToDump tests that nothing that dumps is begun for a service, and that the advice is its restart.
func refusesToDump(t *testing.T, c *fixture.Cluster, name string) {
	t.Helper()
	for _, args := range [][]string{
		{"doctor", name, "--to", "beta"},
		{"migrate", name, "--to", "beta"},
		{"checkpoint", name, "--dir", "/var/tmp/checkpoint"},
		{"protect", name},
	} {
		if a := c.Ask(t, args...); !a.Is(errs.Refused) || !strings.Contains(a.String(), "drover restart "+name) {
			t.Errorf("drover %s: %s", args[0], a)
		}
	}
}

// worksUnderOldKeepers does all that needs no dump. It leaves no service with an old keeper.
func worksUnderOldKeepers(t *testing.T, c *fixture.Cluster) {
	t.Helper()
	if said := c.Logs(t, "exits", 0); !strings.Contains(said, "hello") {
		t.Errorf("the output is %q", said)
	}
	if said := c.Do(t, "exec", "exits", "--", "echo", "inside"); !strings.Contains(said, "inside") {
		t.Errorf("exec prints %q", said)
	}
	c.Do(t, "stop", "exits", "--signal", "USR1")
	if w := c.AwaitState(t, "exits", workload.Exited); w.Status.ExitCode == nil || *w.Status.ExitCode != 7 {
		t.Errorf("it has ended as %+v", w.Status)
	}
	c.Do(t, "stop", "stopped")
	c.Do(t, "restart", "restarted")
	c.Move(t, "cold", "beta", "--mode", "cold")

	restarted := time.Now()
	c.Do(t, "restart", "guarded")
	c.Do(t, "protect", "guarded")
	hosttest.Eventually(t, "the protected service has points again", func() bool {
		return slices.ContainsFunc(c.Points(t, "guarded").Points, func(p api.Point) bool { return p.Time.After(restarted) })
	})
}
