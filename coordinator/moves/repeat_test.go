package moves

import (
	"testing"
	"time"

	"drover/coordinator/api"
	"drover/coordinator/record"
	"drover/internal/model/migration"
	"drover/internal/model/reason"
	workerapi "drover/worker/api"
)

func TestOnlyAWorkloadsOwnFailureMakesItRestart(t *testing.T) {
	ended := func(phase migration.Phase, code, note string, target workerapi.Step) record.Migration {
		answers := []api.Answer{{Role: migration.Target, Step: target}}
		return record.Migration{Phase: migration.RolledBack, Code: code, Transitions: []api.Transition{{Phase: phase, Time: time.Now(), Note: note, Answers: answers}}}
	}
	for why, c := range map[string]struct {
		m    record.Migration
		want bool
	}{
		"its restore hangs":        {ended(migration.Aborted, reason.CutOverTooLong, "", workerapi.StepStaged), true},
		"its memory is on its way": {ended(migration.Aborted, reason.CutOverTooLong, "", workerapi.StepOpen), false},
		"it has died in probation": {ended(migration.Reclaimed, reason.KilledOnTarget, "", workerapi.StepReleased), true},
		"another member has died":  {ended(migration.Reclaimed, reason.KilledOnTarget, record.WithSet, ""), false},
	} {
		if got := hasFailedLive(c.m); got != c.want {
			t.Errorf("%s: got %t", why, got)
		}
	}
}
