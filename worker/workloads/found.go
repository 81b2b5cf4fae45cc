package workloads

import (
	"context"
	"slices"

	"drover/internal/errs"
	"drover/internal/migration"
	"drover/worker/tree"
	"drover/worker/volumes"
)

// A directory that the doctor discovered is a volume on the source for one migration, and on the target permanently. It
// is not mounted: the tree sees it at its host path.

var _ tree.Extensible = (*lent)(nil)

// AddFound implements tree.Extensible.
func (l *lent) AddFound(ctx context.Context, dirs []string) error {
	if slices.Equal(l.rec.Spec.Found(), dirs) {
		return nil
	}
	done, err := l.e.take(ctx)
	if err != nil {
		return err
	}
	defer done()
	r := l.h.record(l.e)
	if r.Migration != l.id || r.Role != migration.Source {
		return errs.New(errs.Conflict, "migration %s has no tree of workload %s any more", l.id, l.e.name)
	}
	if err := r.addFound(dirs); err != nil {
		return err
	}
	if err := l.h.put(l.e, r); err != nil {
		return err
	}
	l.rec = r
	return nil
}

// addFound sets the discovered volumes to dirs. dirs must start with those that r already has, whose files exist on no
// other host.
func (r *record) addFound(dirs []string) error {
	kept := r.Spec.Found()
	if len(dirs) < len(kept) || !slices.Equal(dirs[:len(kept)], kept) {
		return errs.New(errs.Conflict, "workload %s has the directories %v, and is to move with %v", r.Spec.Name, kept, dirs).WithNext("try again")
	}
	spec := r.Spec.WithFound(dirs)
	if err := spec.CheckFound(); err != nil {
		return err
	}
	for _, v := range spec.Volumes[len(r.Spec.Volumes):] {
		r.Place.Volumes = append(slices.Clip(r.Place.Volumes), volumes.Volume{Volume: v})
		r.Added++
	}
	r.Spec = spec
	return nil
}

// dropAdded undoes addFound: the tree stays, and the next move searches anew.
func (r *record) dropAdded() {
	found := r.Spec.Found()
	r.Spec = r.Spec.WithFound(found[:len(found)-r.Added])
	r.Place.Volumes, r.Added = r.Place.Volumes[:len(r.Place.Volumes)-r.Added], 0
}

// mounted returns the volumes that are mounted for the tree. Each has the index that it has among all.
func (p place) mounted() []volumes.Volume {
	if i := slices.IndexFunc(p.Volumes, func(v volumes.Volume) bool { return v.Found }); i >= 0 {
		return p.Volumes[:i]
	}
	return p.Volumes
}
