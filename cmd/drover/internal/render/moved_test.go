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
