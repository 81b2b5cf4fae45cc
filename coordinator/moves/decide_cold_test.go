package moves

import (
	"slices"
	"testing"
	"time"

	"drover/coordinator/record"
	"drover/internal/model/migration"
	workerapi "drover/worker/api"
)

func TestOnlyTheTargetsWordReclaimsAColdMove(t *testing.T) {
	cold := func(v *View) { v.Migration.Options.Mode = migration.Cold }
	for name, c := range map[string]struct {
		view     View
		reclaims bool
	}{
		"its start has failed":       {view(migration.Committed, cold, target(workerapi.StepFailed, neverRan)), true},
		"with files, too":            {view(migration.Committed, cold, keepsFiles, target(workerapi.StepFailed, neverRan)), true},
		"the target has rebooted":    {view(migration.Committed, cold, target(workerapi.StepHeld), targetRebooted), false},
		"it has served, and crashed": {view(migration.Committed, cold, target(workerapi.StepReleased, crashed)), false},
		"it has served, and is gone": {view(migration.Released, cold, target(workerapi.StepReleased, crashed), targetRebooted), false},
	} {
		acts := Next(c.view)
		if got := slices.ContainsFunc(acts, func(a Action) bool {
			step, _ := a.Change.(record.Step)
			return slices.Contains(step.Events, migration.EvReclaim)
		}); got != c.reclaims {
			t.Errorf("%s: %s", name, words(acts))
		}
	}
}

func TestAColdTargetThatServesAfterAFailureIsBelieved(t *testing.T) {
	for cold, want := range map[bool]workerapi.Step{true: workerapi.StepReleased, false: workerapi.StepFailed} {
		s := Side{cold: cold}
		for _, step := range []workerapi.Step{workerapi.StepFailed, workerapi.StepHeld, workerapi.StepReleased, workerapi.StepFailed} {
			s.Hear(workerapi.SessionState{Role: migration.Target, Step: step}, time.Now())
		}
		if s.step() != want {
			t.Errorf("cold is %t, and the step is %s", cold, s.step())
		}
	}
}
