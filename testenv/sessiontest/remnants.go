package sessiontest

import (
	"context"

	"drover/engine"
	"drover/internal/model/migration"
	"drover/worker/files"
	"drover/worker/tree"
)

// Remnants implements tree.Host.
func (h *Host) Remnants() tree.Remnants { return remnants{host: h} }

type remnants struct {
	tree.NoRemnants
	host *Host
}

// Changed implements tree.Remnants. The files count as changed if the step "unchanged" fails.
func (r remnants) Changed(context.Context, migration.ID, files.Moment) (bool, error) {
	return r.host.world.step(r.host.name+":unchanged") != nil, nil
}

func (r remnants) SetAside(context.Context, migration.ID) error {
	return r.host.world.step(r.host.name + ":set aside")
}

// Keep implements tree.SourceTree.
func (l sourceTree) Keep(context.Context, string) error { return l.step("keep source") }

// Kill implements tree.TargetProcess.
func (s reservation) Kill(ctx context.Context) error {
	return s.Engine().Kill(ctx, engine.Tree{Cgroup: s.Cgroup()})
}
