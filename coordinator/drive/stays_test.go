package drive

import (
	"slices"
	"testing"
	"time"

	"drover/coordinator/record"
	"drover/internal/model/migration"
	"drover/internal/model/reason"
	workerapi "drover/worker/api"
)

func TestAPodThatMayHaveAcknowledgedWritesIsNotReclaimed(t *testing.T) {
	rebooted := Side{Rebooted: true}
	killed := Side{Known: true, Session: workerapi.SessionState{Step: workerapi.StepReleased, ExitSignal: 9}}
	neverRan := Side{Known: true, Session: workerapi.SessionState{Step: workerapi.StepFailed, NeverRan: true}}
	vanished := Side{Known: true, Asked: t0.Add(time.Minute), Session: workerapi.SessionState{Step: workerapi.StepReleased}}
	durable, relayed := stakes{Durable: true}, stakes{Durable: true, Relayed: true}
	for name, c := range map[string]struct {
		phase  migration.Phase
		stakes stakes
		target Side
		want   string
	}{
		"killed in probation":           {migration.Released, durable, killed, "stays"},
		"rebooted in probation":         {migration.Released, durable, rebooted, "stays"},
		"killed as soon as it ran":      {migration.Committed, durable, killed, "stays"},
		"rebooted before any client":    {migration.Committed, durable, rebooted, "goes back"},
		"rebooted with relayed clients": {migration.Committed, relayed, rebooted, "waits"},
		"relayed, but it never ran":     {migration.Committed, relayed, neverRan, "goes back"},
		"killed without a claim":        {migration.Released, stakes{Transient: true}, killed, "goes back"},
		"a pod's unknown end":           {migration.Released, stakes{Transient: true}, vanished, "stays"},
		"another's unknown end":         {migration.Released, stakes{}, vanished, "waits"},
	} {
		v, got := view(c.phase), ""
		v.stakes, v.Target, v.Source.Known, v.Now = c.stakes, c.target, true, t0.Add(time.Minute)
		for _, a := range Next(v) {
			step, _ := a.Change.(record.Step)
			switch note, _ := a.Change.(record.Note); {
			case slices.Contains(step.Events, migration.EvReclaim):
				got = "goes back"
			case note.ProbationOver, slices.Contains(step.Events, migration.EvReleased):
				got = "stays"
			case a.Why.Code == reason.WaitsForDecision:
				got = "waits"
			}
		}
		if got != c.want {
			t.Errorf("%s: it %s, want: it %s", name, got, c.want)
		}
	}
}
