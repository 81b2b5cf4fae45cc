package moves

import (
	"context"
	"slices"
	"time"

	"drover/coordinator/api"
	"drover/coordinator/fleet"
	"drover/coordinator/members"
	"drover/coordinator/node"
	"drover/coordinator/record"
	"drover/coordinator/services"
	"drover/coordinator/status"
	"drover/internal/model/migration"
)

// Moves is a leader's migrations.
type Moves struct {
	node      *node.Node
	members   *members.Members
	fleet     *fleet.Fleet
	status    *status.Status
	lifecycle *services.Services

	// These are set before the first call.
	Projects    Projects
	SuggestHost func(w api.Workload, refused map[string]string) (host, whyNot string) // plans.Plans.SuggestHost

	drivers *Drivers
	dryRuns node.Claims // workloads of which a dry run is under way
	dryIDs  node.Claims // the migration IDs of those dry runs
	orphans node.Claims // sessions that are just being ended; see EndOrphanSessions
}

// New returns the Moves for a new leadership term.
func New(n *node.Node, mb *members.Members, f *fleet.Fleet, v *status.Status, l *services.Services) *Moves {
	mv := &Moves{node: n, members: mb, fleet: f, status: v, lifecycle: l, Projects: noProjects{}}
	mv.drivers = newDrivers(refreshingLog{n.Node, mv}, f, n.Self(), n.Log)
	return mv
}

// Run drives the migrations until ctx is done.
func (mv *Moves) Run(ctx context.Context) { node.RunAll(ctx, mv.drivers.Run, mv.repeatAll) }

// SetPrelude sets Drivers.Prelude.
func (mv *Moves) SetPrelude(plan func(record.Migration) Prelude) { mv.drivers.Prelude = plan }

// Live returns what a migration's driver knows beyond the record.
func (mv *Moves) Live(id migration.ID) status.LiveMove { return mv.drivers.Live(id) }

// worksWithin is how long the end of a move waits for its workload to be without faults.
const worksWithin = 5 * time.Second

// refreshingLog is the record for the drivers of migrations. It asks a migration's hosts about the workload before it
// records the end, so that whoever sees the end also sees the states in which it has left the trees. It
// also has the target check that the workload works.
type refreshingLog struct {
	DriverLog
	moves *Moves
}

func (r refreshingLog) Propose(ctx context.Context, by string, change record.Change) (uint64, error) {
	step, _ := change.(record.Step)
	if slices.Contains(step.Events, migration.EvConfirm) || slices.Contains(step.Events, migration.EvUndone) {
		if m, err := r.moves.node.Migration(step.Migration); err == nil {
			if slices.Contains(step.Events, migration.EvConfirm) && m.Crash.Code == "" {
				step.Faults = r.moves.fleet.ArrivalFaults(ctx, m.Target, m.Workload, worksWithin)
				change = step
			}
			r.moves.fleet.RefreshHosts(ctx, m.Workload, m.Source, m.Target)
		}
	}
	return r.DriverLog.Propose(ctx, by, change)
}
