package watching

import (
	"crypto/ed25519"
	"encoding/pem"
	"os"
	"regexp"
	"strings"
	"testing"
	"time"

	"golang.org/x/crypto/ssh"

	"drover/coordinator/api"
	"drover/testenv/cluster"
	"drover/testenv/host"
	"drover/testenv/host/hosttest"
	"drover/testenv/internal/fixture"
)

func newCluster(t testing.TB, bed *host.Bed) *fixture.Cluster {
	c := fixture.NewIn(t, bed, cluster.Options{With: []string{"watching"}})
	c.Do(t, "run", "job", "--host", "alpha", "--", "sleep", "infinity")
	return c
}

// addViewer lists a viewer, and returns the flag that uses their key.
func addViewer(t *testing.T, c *fixture.Cluster) string {
	public, private, _ := ed25519.GenerateKey(nil)
	write(t, c.Coordinators[0].Host, "/tmp/viewer", string(pem.EncodeToMemory(must(ssh.MarshalPrivateKey(private, ""))(t))))
	write(t, c.Coordinators[0].Host, "/tmp/viewer.pub", string(ssh.MarshalAuthorizedKey(must(ssh.NewPublicKey(public))(t))))
	c.Do(t, "operator", "set", "vera", "--role", "viewer", "--key", "/tmp/viewer.pub")
	return "--identity=tmp/viewer" // commands run in /
}

// confirm answers an action's question, which must match a pattern, and waits until the result matches another.
func (b *browser) confirm(url, question, result string) {
	b.t.Helper()
	b.open(url)
	b.awaitText("main", question)
	b.await("document.forms.length == 1")
	b.click(".primary")
	b.awaitText("main", result)
}

// TestAllViewsFollowARealCluster drains a host from the page, loses the other host, and then the coordinator.
func TestAllViewsFollowARealCluster(t *testing.T) {
	t.Parallel()
	ctx, bed := t.Context(), hosttest.Bed(t)
	b := newBrowser(t, deskHost(t, bed))
	c := newCluster(t, bed)
	ceres, viewer := c.Coordinators[0], addViewer(t, c)

	hosttest.Start(t, ceres.Host, "metrics", "drover", "metrics", "--listen", "127.0.0.1:7290", viewer)
	p := startPrometheus(t, ceres.Host, "127.0.0.1:7290")
	notifier := hosttest.Start(t, ceres.Host, "notify", "drover", "notify", viewer, "--every", "1s",
		"--only", "problem,plan", "--state", "notify.json", "--command", "cat >> events.json")
	awaitEvent := func(pattern string) {
		hosttest.Eventually(t, pattern, func() bool {
			events, _ := os.ReadFile(ceres.Path("/events.json"))
			return regexp.MustCompile(pattern).Match(events)
		})
	}

	viewersPage := must(c.Page(ctx, listen(t, b.host), "--control", viewer))(t)
	b.open(viewersPage + "host/alpha")
	b.await("document.querySelector('#w-job') && !document.querySelector('[href^=\"do/\"]')")
	b.open(viewersPage + "do/cordon/alpha")
	b.awaitText("main", "vera.*mover")

	hosttest.Eventually(t, "the notifier watches", func() bool { return strings.Contains(notifier.Log(), "msg=watching") })
	p.await(`drover_host_workloads{host="alpha"} == 1`)
	url := must(c.Page(ctx, listen(t, b.host), "--control"))(t)
	b.open(url)
	started := startOf(t, c, "job")
	b.click("#h-alpha")
	b.click("[href='do/drain/alpha']")
	b.screenshot("real-question")
	b.confirm(url+"do/drain/alpha", "job.*waiting.*beta", "drain-alpha")
	b.screenshot("real-drain")
	b.awaitText("header .state", "done") // without a reload
	b.click("#w-job a[href^=migration]")
	b.awaitText("#phases", "copying.*frozen.*done")
	b.awaitText("#rounds tbody", `\d [kM]B`)
	b.screenshot("real-migration")
	if now := startOf(t, c, "job"); !now.Equal(started) {
		t.Errorf("job was started at %s, and says %s after a live move", started, now)
	}
	b.click("nav [href=activity]")
	b.awaitText("main", `admin\s+made plan drain-alpha`)
	b.screenshot("real-activity")
	awaitEvent(`"type":"plan.done".*"name":"drain-alpha`)
	p.await(`drover_migration_blackout_seconds_count == 1`)

	b.open(must(c.Page(ctx, listen(t, b.host)))(t))
	fixture.Check(t, c.Beta.Kill(ctx))
	b.awaitText("#c-host-silent", "beta")
	b.screenshot("real-overview")
	awaitEvent(`"type":"problem.raised".*"name":"beta".*"code":"host-silent"`)
	p.await(`ALERTS{code="host-silent", name="beta"}`)

	fixture.Check(t, ceres.Daemon.Kill(ctx))
	b.await("document.querySelector('[role=alert]')")
	b.screenshot("real-unreachable")
	p.await("drover_up == 0")
	fixture.Check(t, ceres.Restart(ctx))
	b.awaitText("#h-alpha", "cordoned")
	p.await(`drover_host_cordoned{host="alpha"} == 1 and on () drover_migration_blackout_seconds_count == 1`)
	fixture.Check(t, notifier.Stop(ctx))
}

// startOf returns when a workload was started, once its host has said so.
func startOf(t *testing.T, c *fixture.Cluster, name string) time.Time {
	t.Helper()
	return c.AwaitWorkload(t, name, name+" has reported", func(w api.Workload) bool { return !w.Status.Started.IsZero() }).Status.Started
}

func TestThePageTakesAWorkloadThroughItsLife(t *testing.T) {
	t.Parallel()
	ctx, bed := t.Context(), hosttest.Bed(t)
	b, c := newBrowser(t, deskHost(t, bed)), newCluster(t, bed)
	c.Do(t, "run", "spin", "--host", "alpha", "--restart", "on-failure", "--", "sh", "-c", "echo '<hello>'; while :; do :; done")
	url := must(c.Page(ctx, listen(t, b.host), "--control"))(t)
	shows := func(path, pattern string) {
		b.open(url + path)
		b.awaitText("main", pattern)
	}
	do := func(action string) {
		b.open(url + "workload/spin")
		b.click("[href='do/" + action + "/spin']")
		b.screenshot("life-" + action)
		b.click(".primary")
	}
	shows("workload/spin", `CPU\s+[1-9]\d+ %`)
	shows("logs/spin", "<hello>")
	shows("host/alpha", "No unmanaged service")
	first := startOf(t, c, "spin")
	do("migrate")
	b.awaitText("header .state", "done")
	hosttest.Run(t, c.Beta.Host, "pkill", "-SEGV", "-f", "^sh -c echo")
	shows("activity", `spin crashed \(signal SEGV\).*host alpha booted`)
	shows("workload/spin", `running.*Restarts\s+1`)
	if !startOf(t, c, "spin").After(first) {
		t.Error("it has kept the start of the tree that crashed")
	}
	do("stop")
	b.awaitText("main", "done.*spin is exited")
	do("start")
	b.awaitText("main", "done.*spin is running")
	do("protect")
	b.awaitText("header .state", "done")
	do("drill")
	b.awaitText("main tbody .state", "passed")
	c.Do(t, "points", "verify", "spin")
	shows("points", `spin.* ago`)

	fixture.Check(t, c.Beta.Kill(ctx))
	b.open(url + "workload/spin")
	b.click("[href='do/recover/spin']")
	b.awaitText("main", "would run on alpha.*beta does not answer")
	b.screenshot("life-recover")
	b.eval("document.forms[0].off.value = 'beta'; document.forms[0].reason.value = 'its power is off'")
	b.click(".primary")
	b.awaitText("header .state", "done")
	shows("workload/spin", "running.*from beta to alpha: its power is off")
	b.screenshot("life-recovered")
	shows("activity", "recovered spin")
	b.screenshot("life-activity")
}
