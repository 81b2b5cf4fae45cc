package recovery

import (
	"strings"
	"testing"
	"time"

	"drover/coordinator/api"
	"drover/coordinator/protection"
	"drover/coordinator/record"
	"drover/internal/model/migration"
	"drover/internal/model/workload"
	workerapi "drover/worker/api"
)

func TestARecoveryNamesTheLastPointOfTheTreeBefore(t *testing.T) {
	minute := func(n int) time.Time { return time.Date(2030, 1, 1, 0, n, 0, 0, time.UTC) }
	point := func(epoch, line migration.Epoch, started, taken int) api.Point {
		return api.Point{Host: "b", Point: workerapi.Point{Epoch: epoch, Line: line, Started: minute(started), Time: minute(taken)}}
	}
	recovered := record.Workload{Recovery: &api.Recovery{Epoch: 2, Time: minute(6)}, Last: &workload.End{At: minute(5)}}
	crashed := recovered
	crashed.Last = &workload.End{At: minute(7)}
	for what, c := range map[string]struct {
		w      record.Workload
		newest api.Point
		told   bool
	}{
		"one tree":                   {newest: point(1, 1, 1, 9)},
		"a live move":                {newest: point(2, 1, 1, 9)},
		"a restart":                  {newest: point(1, 1, 6, 9), told: true},
		"a cold move, or a start":    {newest: point(2, 2, 6, 9), told: true},
		"a recovery":                 {w: recovered, newest: point(2, 2, 6, 9)},
		"a recovery, then a restart": {w: crashed, newest: point(2, 2, 8, 9), told: true},
	} {
		all := []api.Point{point(1, 1, 1, 3), c.newest, point(1, 1, 1, 5)}
		got, err := protection.ChoosePoint(c.w, all, api.RecoverOptions{}, func(string) int64 { return 0 })
		note := earlierNote("db", api.Recovery{Earlier: got.Earlier})
		if err != nil || !got.Time.Equal(minute(9)) || (note != "") != c.told || c.told && !strings.HasSuffix(note, "--point 2030-01-01T00:05:00Z") {
			t.Errorf("%s: the point of %s, the note %q, %v", what, got.Time, note, err)
		}
	}
}
