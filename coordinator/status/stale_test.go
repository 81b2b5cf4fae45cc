package status

import (
	"testing"

	"drover/coordinator/record"
	"drover/internal/model/reason"
	"drover/internal/model/workload"
)

func TestOnlyAWorkloadWithReplacedFilesIsStale(t *testing.T) {
	w := record.Workload{Name: "db", Owner: "alpha"}
	if why := staleOf(w, workload.Status{}); why != nil {
		t.Errorf("without any: %+v", why)
	}
	if why := staleOf(w, workload.Status{Stale: []string{"libc.so.6"}}); len(why) != 1 || why[0].Code != reason.WorkloadStale {
		t.Errorf("with one: %+v", why)
	}
}
