package recovery

import (
	"testing"
	"time"

	"drover/coordinator/api"
	"drover/internal/model/migration"
	"drover/testenv/host/hosttest"
	"drover/testenv/internal/fixture"
)

// TestASourceThatWasGivenUpComesBackHarmless loses a migration's source and recovers the workload elsewhere. When the
// source returns, its tree must stop or stay stopped, be removable, and not block a move back.
func TestASourceThatWasGivenUpComesBackHarmless(t *testing.T) {
	f := newField(t)
	f.Do(t, "run", name, "--host", "alpha", "--address", "10.77.0.50/24", "--",
		"counter", "-processes", "1", "-pages", "1024", "-say", "0", "-witness", hears)
	f.Do(t, "protect", name, "--every", "1h", "--to", "gamma")
	alpha, beta := f.Alpha, f.Beta

	t.Log("its tree still runs")
	f.giveUpSource(t, migration.Copying, func(id string) { f.cutOff(t, alpha); f.Do(t, "abort", id, "--detach") },
		"--bandwidth", "10KiB")
	f.repair(t, alpha, true)
	f.fenced(t, alpha)
	f.Do(t, "rm", name, "--host", "alpha")
	f.moveBack(t)

	t.Log("its tree is held")
	f.giveUpSource(t, migration.Released, func(string) {
		f.cutOff(t, alpha)
		hosttest.Run(t, beta.Host, "sh", "-c", "echo 1 > /sys/fs/cgroup/drover/"+name+"/cgroup.kill")
	}, "--probation", "10m")
	recovered := time.Now()
	f.repair(t, alpha, true)
	f.AwaitUp(t, "alpha")
	f.Do(t, "rm", name, "--host", "alpha", "--force")
	if beat := f.heard.last("alpha", time.Now()); beat.Seen.After(recovered) {
		t.Errorf("the held tree has run again: %+v", beat)
	}
	f.moveBack(t)
}

// giveUpSource moves the workload from alpha to beta, and calls fail in that phase. It then declares alpha dead and
// recovers the workload.
func (f *field) giveUpSource(t *testing.T, phase migration.Phase, fail func(id string), options ...string) {
	t.Helper()
	f.protected(t)
	m := fixture.Decode[api.Migration](t, f.Cluster, append([]string{"migrate", name, "--to", "beta", "--detach"}, options...)...)
	id := string(m.ID)
	await := func(what string, is func(migration.Phase) bool) {
		f.AwaitMigration(t, m.ID, "the migration "+what, func(m api.Migration) bool { return is(m.Phase) })
	}
	await("is "+string(phase), func(p migration.Phase) bool { return p == phase })
	fail(id)
	hosttest.Eventually(t, "alpha is declared dead", func() bool {
		await("is being undone", func(p migration.Phase) bool { return p == migration.Aborted || p == migration.Reclaimed })
		_, err := f.Drover(t.Context(), "resolve", id, "--source-is-dead", "--vouch", "alpha", "--reason", "a test has struck it")
		return err == nil
	})
	await("has ended", migration.Phase.Final)
	f.Do(t, "recover", name, "--off", "alpha", "--reason", "a test has struck it")
	f.speaks(t, f.Member(t, "gamma"))
}

// moveBack moves the workload from gamma to alpha.
func (f *field) moveBack(t *testing.T) {
	t.Helper()
	f.Do(t, "migrate", name, "--to", "alpha", "--probation", "50ms")
	f.speaks(t, f.Alpha)
	f.onlyOn(t, "alpha")
}
