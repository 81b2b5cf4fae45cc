package workloads

import (
	"context"

	"drover/internal/errs"
	"drover/internal/model/migration"
	"drover/worker/internal/files/volumes"
	"drover/worker/internal/state/resources"
)

// ShareVolumes implements tree.SourceFiles.
func (l *sourceTree) ShareVolumes(ctx context.Context, c *volumes.Common) error {
	return l.e.with(ctx, func() error {
		r := l.h.record(l.e)
		if r.Migration != l.id || r.Role != migration.Source {
			return errs.New(errs.Conflict, "migration %s has no tree of workload %s any more", l.id, l.e.name)
		}
		r.Place.CommonVolumes = c
		if err := resources.CheckCommonVolumes(r.Place); err != nil {
			return err
		}
		return l.h.store.Put(r)
	})
}

// company returns that of this migration, or nil.
func (l *sourceTree) company() *volumes.Common {
	if c := l.h.record(l.e).Place.CommonVolumes; c != nil && c.Own.Migration == l.id {
		return c
	}
	return nil
}

// writers lists the processes that may write the tree's files.
func (l *sourceTree) writers() []int {
	pids := l.rec.Pids()
	if c := l.company(); c != nil {
		for _, m := range c.Others {
			pids = append(pids, l.h.store.Get(m.Name).Pids()...)
		}
	}
	return pids
}
