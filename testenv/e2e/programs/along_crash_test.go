package programs

import (
	"slices"
	"testing"

	"drover/coordinator/api"
	"drover/internal/migration"
	"drover/testenv/cluster"
	"drover/testenv/host/hosttest"
)

// TestWhatComesAlongOutlivesTheDeathOfAWorker kills each worker while a directory that was found and a program are on
// their way, and both while the tree is on probation.
func TestWhatComesAlongOutlivesTheDeathOfAWorker(t *testing.T) {
	s := newStage(t)
	const (
		betaAsBefore = "test $(cat /var/lib/diary*/*) = betas && test -e /var/lib/diary/a && ! test -e /opt/own"
		noStore      = "! test -e /var/lib/drover/workloads/diary/output/.programs"
	)
	hosttest.Run(t, s.alpha.Host, "sh", "-ec",
		"install -D /usr/bin/dash /opt/own/sh; mkdir /var/lib/diary; head -c 16M /dev/urandom > /var/lib/diary/ballast")
	hosttest.Run(t, s.beta.Host, "sh", "-ec", "mkdir /var/lib/diary; echo betas > /var/lib/diary/a")
	s.runObedient(t, "diary", "--", "/opt/own/sh")
	s.obeys(t, s.alpha, "diary", "exec 4>/var/lib/diary/a; echo 1 >&4", "")
	die := func(other string, dying ...*cluster.Member) {
		t.Helper()
		for _, m := range dying {
			if err := m.Restart(t.Context()); err != nil {
				t.Fatal(err)
			}
		}
		hosttest.Eventually(t, "the move is over, and another one can begin", func() bool {
			return s.workload(t, "diary").Migration == "" && s.ask(t, "doctor", "diary", "--to", other).code == 0
		})
	}
	for _, m := range s.Workers {
		s.do(t, "migrate", "diary", "--to", "beta", "--bandwidth", "100KB", "--detach")
		soon(t, s.beta, "test -e /var/lib/diary.drover-set-aside && test -e /opt/own/sh")
		soon(t, s.alpha, "test -e /var/lib/drover/workloads/diary/output/.programs/plan.json")
		die("beta", m)
		soon(t, s.beta, betaAsBefore)
		soon(t, s.alpha, noStore)
	}

	s.do(t, "migrate", "diary", "--to", "beta", "--probation", "2s", "--detach")
	hosttest.Eventually(t, "it runs on beta", func() bool {
		var all []api.Migration
		return s.JSON(t.Context(), &all, "migrations", "diary") == nil &&
			slices.ContainsFunc(all, func(m api.Migration) bool { return m.Phase == migration.Released || m.Phase == migration.Done })
	})
	die("alpha", s.Workers...)
	s.obeys(t, s.beta, "diary", "/opt/own/sh -c 'echo 2' >&4", "")
	s.move(t, "diary", "alpha")
	s.obeys(t, s.alpha, "diary", "cat /var/lib/diary/a; wc -c < /var/lib/diary/ballast", "1 2 16777216")
	soon(t, s.beta, betaAsBefore)
}
