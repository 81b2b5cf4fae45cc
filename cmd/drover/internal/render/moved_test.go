package render

import (
	"strings"
	"testing"

	"drover/coordinator/api"
	"drover/internal/model/migration"
)

func TestAMoveSaysWhatWentOtherwiseThanAsked(t *testing.T) {
	var reclaimed, otherTracker api.Migration
	reclaimed.Phase, reclaimed.Verdict, reclaimed.Target = migration.RolledBack, migration.Reclaim, "beta"
	reclaimed.Transitions = []api.Transition{{Phase: migration.Released}}
	otherTracker.Phase, otherTracker.Options.Tracker, otherTracker.Progress.Tracker = migration.Done, "softdirty", "hash"
	for word, m := range map[string]api.Migration{"connect again": reclaimed, "instead of softdirty": otherTracker} {
		var said strings.Builder
		if Moved(m).WriteText(&said); !strings.Contains(said.String(), word) {
			t.Errorf("it does not say %q:\n%s", word, &said)
		}
	}
}

func TestAMigrationSaysWhichTasksWentWhichWay(t *testing.T) {
	var m api.Migration
	m.Progress.CarriedThreads, m.Progress.CRIUTasks, m.Progress.CRIUReason = 500, 3, "2 stopped, 1 at the root"
	var said strings.Builder
	Migration(m).WriteText(&said)
	for _, want := range []string{"500", "3 tasks", m.Progress.CRIUReason} {
		if !strings.Contains(said.String(), want) {
			t.Errorf("it does not say %q:\n%s", want, &said)
		}
	}
}
