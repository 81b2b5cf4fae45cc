package records

import (
	"reflect"
	"testing"

	"drover/internal/model/restart"
	"drover/internal/model/workload"
)

// A Tick changes no state, so any difference comes from the translation.
func TestARecordSurvivesTheTranslationToItsRestartState(t *testing.T) {
	r := Record{State: workload.Exited, ExitCode: 3, Signal: 9}
	r.Between = Between{End: &workload.End{Cause: workload.Crashed}, Last: &workload.End{}, Stopping: ByOrder, NextSpec: &workload.Spec{}, Delay: 1}
	s := &r.Service
	for _, flag := range []*bool{
		&r.ExitKnown, &r.Again, &r.StopPending, &r.Probation, &r.StartDue, &r.Asks, &s.Disarmed, &s.Pinned, &s.Returns, &s.Ends, &s.Arrives, &s.New,
	} {
		for _, boots := range [][3]string{{"now", "before", ""}, {"", "now", "before"}, {"before", "", "now"}} {
			*flag, r.Boot, r.Settled, r.AddressKept = true, boots[0], boots[1], boots[2]
			got := r
			if got.Apply("now", restart.Tick{}); !reflect.DeepEqual(got, r) {
				t.Errorf("%+v has become %+v", r, got)
			}
			*flag = false
		}
	}
}
