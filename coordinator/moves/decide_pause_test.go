package moves

import (
	"reflect"
	"strings"
	"testing"
	"time"

	"drover/coordinator/api"
	"drover/coordinator/record"
	"drover/internal/model/migration"
	workerapi "drover/worker/api"
)

func TestTheReleaseRecordsTheLongestStepsOfBothHosts(t *testing.T) {
	steps := func(ms ...int) (all []workerapi.PauseStep) {
		for _, n := range ms {
			all = append(all, workerapi.PauseStep{Name: "step", Took: time.Duration(n) * time.Millisecond})
		}
		return all
	}
	for name, c := range map[string]struct{ reported, want api.Pause }{
		"many":          {api.Pause{Source: steps(2, 7, 1, 4, 3, 6, 5), Target: steps(9)}, api.Pause{Source: steps(7, 6, 5, 4, 3, 2), Target: steps(9)}},
		"negligible":    {api.Pause{Source: steps(0, -1), Target: steps(0, 9)}, api.Pause{Target: steps(9)}},
		"a long name":   {api.Pause{Source: []workerapi.PauseStep{{Name: strings.Repeat("x", 1000), Took: time.Second}}}, api.Pause{}},
		"older workers": {},
	} {
		v := view(migration.Committed)
		source, target := state(migration.Source, workerapi.StepFrozen), state(migration.Target, workerapi.StepReleased)
		source.Pause, target.Pause = c.reported.Source, c.reported.Target
		v.Source.Hear(source, t0)
		v.Target.Hear(target, t0)
		if got := Next(v)[0].Change.(record.Step).Pause; !reflect.DeepEqual(got, c.want) {
			t.Errorf("%s: got %+v, want %+v", name, got, c.want)
		}
	}
}
