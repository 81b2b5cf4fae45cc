package moves

import (
	"context"

	"drover/coordinator/api"
	"drover/coordinator/record"
)

// Projects prepares the compose project of a named workload for a move. Its methods do nothing for other workloads.
type Projects interface {
	// Complete makes every running container a member, and fails if the project could not move as a whole.
	Complete(ctx context.Context, name string) error
	// Pack leaves the members that have ended to the running ones, which carry their containers and volumes.
	Pack(ctx context.Context, name string) error
}

type noProjects struct{}

func (noProjects) Complete(context.Context, string) error { return nil }
func (noProjects) Pack(context.Context, string) error     { return nil }

func isAlone(req api.MigrateRequest) bool { return req.Set != nil && req.Set.Alone }

// movableWithProject is Movable, once the record knows what compose has just done.
func (mv *Moves) movableWithProject(ctx context.Context, req api.MigrateRequest) (record.Workload, error) {
	if !isAlone(req) {
		if err := mv.Projects.Complete(ctx, req.Workload); err != nil {
			return record.Workload{}, err
		}
	}
	to := req.To
	mv.node.Read(func(s *record.State) {
		if s.TakesBack(req.Plan, req.Workload, to) {
			to = Anywhere // its cordon does not count
		}
	})
	return mv.Movable(req.Workload, to)
}

// packProjects packs the projects of all workloads of a move. A set may have several.
func (mv *Moves) packProjects(ctx context.Context, names []string) error {
	for _, name := range names {
		if err := mv.Projects.Pack(ctx, name); err != nil {
			return err
		}
	}
	return nil
}
