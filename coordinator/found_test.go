package coordinator

import (
	"slices"
	"testing"

	"drover/coordinator/api"
	"drover/internal/errs"
	"drover/internal/model/workload"
	workerapi "drover/worker/api"
)

func TestASourceFindsOnlyProgramsDirectoriesAndOnlyIfAsked(t *testing.T) {
	for _, row := range []struct {
		dir          string
		asked, moves bool
	}{{"/var/lib/db", true, true}, {"/var/lib/db", false, false}, {"/etc", true, false}} {
		inBubble(t, 1, func(t *testing.T, c *cluster) {
			alpha, beta := c.addHost("alpha"), c.addHost("beta")
			spec := workload.Spec{Name: "db", Kind: workload.Run, Command: []string{"db"}, FindVolumes: row.asked}
			if _, err := c.any().Run(t.Context(), api.RunRequest{Spec: spec, Host: "alpha"}); err != nil {
				t.Fatal(err)
			}
			c.world.mu.Lock()
			alpha.found = []workerapi.FoundVolume{{Dir: row.dir, New: true}}
			c.world.mu.Unlock()
			m, err := c.any().Migrate(t.Context(), api.MigrateRequest{Workload: "db", To: "beta"})
			if !row.moves && errs.KindOf(err) == errs.Invalid {
				return
			}
			if !row.moves || err != nil {
				t.Fatalf("%+v: %v", row, err)
			}
			c.finish(m.ID)
			c.world.mu.Lock()
			defer c.world.mu.Unlock()
			for _, told := range []workload.Spec{alpha.sessions[m.ID].req.Spec, beta.sessions[m.ID].req.Inventory.Spec} {
				if !slices.Equal(told.Found(), []string{row.dir}) {
					t.Errorf("a host was told of %v", told.Volumes)
				}
			}
		})
	}
}
