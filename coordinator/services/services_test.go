package services

import (
	"testing"
	"time"

	"drover/coordinator/api"
	"drover/internal/model/workload"
)

func TestAStartFailsUnlessTheServiceHasComeBack(t *testing.T) {
	before := &workload.End{Cause: workload.Crashed, At: time.Unix(1, 0)}
	end := func(cause workload.Cause, restarting bool) *workload.End {
		return &workload.End{Cause: cause, At: time.Unix(2, 0), Restarting: restarting}
	}
	for _, c := range []struct {
		what   string
		status workload.Status
		fails  bool
	}{
		{"it runs", workload.Status{Last: before}, false},
		{"it has done its job", workload.Status{End: end(workload.Finished, false)}, false},
		{"it has crashed", workload.Status{End: end(workload.Crashed, false)}, true},
		{"it has crashed, and runs once more", workload.Status{Last: end(workload.Crashed, true)}, true},
		{"its manager has not started it", workload.Status{End: end(workload.StoppedBy, false)}, true},
		{"its start goes on", workload.Status{End: end(workload.Restarted, true)}, true},
	} {
		if err := started(api.Workload{Name: "db", Status: c.status}, before, nil); (err != nil) != c.fails {
			t.Errorf("%s: %v", c.what, err)
		}
	}
}
