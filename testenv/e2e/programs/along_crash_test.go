package programs

import (
	"testing"

	"drover/coordinator/api"
	"drover/internal/model/migration"
	"drover/testenv/cluster"
	"drover/testenv/internal/fixture"
)

// TestWhatComesAlongOutlivesTheDeathOfAWorker kills each worker while a directory that was found and a program are on
// their way, and both while the tree is on probation.
func TestWhatComesAlongOutlivesTheDeathOfAWorker(t *testing.T) {
	s := newCluster(t)
	const (
		betaAsBefore = "test $(cat /var/lib/diary*/*) = betas && test -e /var/lib/diary/a && ! test -e /opt/own"
		noStore      = "! test -e /var/lib/drover/workloads/diary/output/.programs"
	)
	on(t, s.Alpha, "install -D /usr/bin/dash /opt/own/sh; mkdir /var/lib/diary; head -c 16M /dev/urandom > /var/lib/diary/ballast")
	on(t, s.Beta, "mkdir /var/lib/diary; echo betas > /var/lib/diary/a")
	staysOnEach(t, s, "/opt/own")
	runObedient(t, s, "diary", "--", "/opt/own/sh")
	obeys(t, s, s.Alpha, "diary", "exec 4>/var/lib/diary/a; echo 1 >&4", "")
	die := func(other string, dying ...*cluster.Member) {
		t.Helper()
		for _, m := range dying {
			fixture.Check(t, m.Restart(t.Context()))
		}
		awaitSettled(t, s, "diary")
		awaitGo(t, s, "diary", other)
	}
	for _, m := range s.Workers {
		s.Do(t, "migrate", "diary", "--to", "beta", "--bandwidth", "100KB", "--detach")
		soon(t, s.Beta, "test -e /var/lib/diary.drover-set-aside && test -e /opt/own/sh")
		soon(t, s.Alpha, "test -e /var/lib/drover/workloads/diary/output/.programs/plan.json")
		die("beta", m)
		soon(t, s.Beta, betaAsBefore)
		soon(t, s.Alpha, noStore)
	}

	begun := fixture.Decode[api.Migration](t, s, "migrate", "diary", "--to", "beta", "--probation", "2s", "--detach")
	s.AwaitMigration(t, begun.ID, "it runs on beta", func(m api.Migration) bool { return m.Phase == migration.Released || m.Phase == migration.Done })
	die("alpha", s.Workers...)
	obeys(t, s, s.Beta, "diary", "/opt/own/sh -c 'echo 2' >&4", "")
	s.Move(t, "diary", "alpha")
	obeys(t, s, s.Alpha, "diary", "cat /var/lib/diary/a; wc -c < /var/lib/diary/ballast", "1 2 16777216")
	soon(t, s.Beta, betaAsBefore)
}
