package moves

import (
	"slices"
	"strings"
	"testing"

	"drover/coordinator/api"
	"drover/internal/model/reason"
	"drover/testenv/host/hosttest"
	"drover/testenv/internal/fixture"
	"drover/worker/move/rules"
)

// TestAWorkerComesBackWhileAKeeperIsStopped kills the worker of a host on which a keeper is stopped in the middle of a move. The one that takes its
// place is up without it, says what it waits for, decides nothing, and goes on when the keeper does.
func TestAWorkerComesBackWhileAKeeperIsStopped(t *testing.T) {
	a := newArena(t, []string{"ceres"}, pair)
	draws := draw(t)
	for _, c := range []struct {
		what string
		at   boundary
		ends ending
	}{
		{"a source that is undoing an abort", undoing(src, rules.WriteVerdict)[0], here},
		{"a source that is held through probation", boundary{role: src, op: rules.WriteVerdict}, there},
		{"a target that is about to release", boundary{role: dst, op: rules.WriteVerdict}, there},
	} {
		tr := &trial{arena: a, point: point{at: c.at, who: theKeeper, role: c.at.role, what: stopped, ends: c.ends}, args: []string{"--probation", "2s"}}
		tr.meanwhile = func(tr *trial, _ <-chan struct{}) {
			m := tr.side(c.at.role)
			before := len(m.Daemon.Log())
			restart, err := tr.strike(point{who: theWorker, role: c.at.role, what: killed})
			tr.complain(err)
			if err != nil {
				return
			}
			restart()
			hosttest.Eventually(tr.t, "the worker's log says what it waits for", func() bool {
				log := m.Daemon.Log()
				return len(log) > before && strings.Contains(log[before:], "a migration cannot be taken up yet") && strings.Contains(log[before:], "SIGCONT")
			})
			<-tr.begun
			tr.AwaitMigration(tr.t, tr.id, "the migration says what it waits for", func(m api.Migration) bool {
				return slices.ContainsFunc(m.Reasons, advisesToContinue) || fixture.HasReason(m.Reasons, reason.WaitsForProof)
			})
			if c.ends == here {
				tr.AwaitWorkload(tr.t, struckTree, "the workload says what it waits for", func(w api.Workload) bool {
					return advisesToContinue(reason.Find(w.Reasons, reason.WorkloadTrouble))
				})
			}
		}
		if !tr.sub(t, c.what, draws) {
			t.FailNow()
		}
	}
	a.end(t, spare)
}

func advisesToContinue(r reason.Reason) bool { return strings.Contains(r.Text+r.Command, "SIGCONT") }
