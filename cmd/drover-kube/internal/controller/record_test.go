package controller

import (
	"context"
	"testing"

	"drover/coordinator/api"
	"drover/internal/model/migration"
	"drover/internal/model/reason"
)

// rolledBack is a cluster in which each workload's move was rolled back. It maps their names to the reasons' codes.
type rolledBack struct {
	api.Calls
	codes map[string]string
}

func (rolledBack) Workload(_ context.Context, name string) (api.Workload, error) {
	return api.Workload{Name: name}, nil
}

func (r rolledBack) Migrations(_ context.Context, name string) ([]api.Migration, error) {
	return []api.Migration{{Phase: migration.RolledBack, Reasons: []reason.Reason{{Code: r.codes[name]}}}}, nil
}

func TestOneContainersOccupiedVolumeCountsForThePod(t *testing.T) {
	cluster := rolledBack{codes: map[string]string{"db": reason.VolumeOccupied, "sidecar": reason.HostFailed}}
	for _, c := range []struct {
		names    []string
		occupied bool
	}{
		{[]string{"sidecar"}, false},
		{[]string{"db", "sidecar"}, true},
		{[]string{"sidecar", "db"}, true},
	} {
		r, _, err := recordOf(t.Context(), cluster, c.names)
		if err != nil || r.State != RolledBack || r.Occupied != c.occupied {
			t.Errorf("%q: %+v, %v", c.names, r, err)
		}
	}
}
