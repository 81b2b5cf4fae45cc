package coordinator

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"drover/internal/wait"
)

func TestAHostIsToldTheCoordinatorsOnlyAfterTheyHaveChanged(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var d directions
		d.publish([]string{"c1:1"})
		wait.Sleep(t.Context(), time.Minute)
		answered := time.Now()
		d.publish([]string{"c1:1"})
		if d.since(time.Time{}) == nil || d.since(answered) != nil {
			t.Errorf("a new host is told %v, and one that knows them %v", d.since(time.Time{}), d.since(answered))
		}
		d.publish([]string{"c1:2"})
		if got := d.since(answered); !slices.Equal(got, []string{"c1:2"}) {
			t.Errorf("after a change it is told %v", got)
		}
	})
}
