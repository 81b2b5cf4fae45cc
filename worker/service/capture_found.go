package service

import (
	"context"
	"slices"
	"strings"
	"time"

	"drover/internal/errs"
	"drover/internal/model/workload"
	"drover/worker/records"
)

// A found directory is one that a program uses although nobody has named it as a volume, such as /var/lib/mysql.
// Checkpoints and restore points include a tree's found directories, and their manifests list them as volumes. The
// running tree's record does not, so the directories still belong to the host.

// withFound returns r with its tree's currently discovered directories. Do not store the result. With inCommon, they
// may include one in which another running workload has a volume.
func (svc *Service) withFound(ctx context.Context, r records.Record, inCommon bool) (records.Record, error) {
	if r.Spec.IsContainer() {
		return svc.withNamedVolumes(ctx, r)
	}
	if svc.host.cfg.Find == nil || !r.Spec.FindVolumes {
		return r, nil
	}
	var here []workload.Status
	for _, other := range svc.host.here.Store.Others(r.Spec.Name) {
		st := workload.Status{Name: other.Spec.Name, Spec: other.Spec, State: other.State}
		if inCommon {
			st.Pid = other.Pid
			st.Cgroup = other.Place.Cgroup
		}
		here = append(here, st)
	}
	w := workload.Status{Name: r.Spec.Name, Spec: r.Spec, Pid: r.Pid, Cgroup: r.Place.Cgroup}
	changed, err := svc.host.local.Changed(ctx, w)
	if err != nil {
		return r, err
	}
	dirs, err := svc.host.cfg.Find(ctx, w, here, changed)
	if err == nil {
		err = r.AddFound(dirs)
	}
	return r, err
}

// withNamedVolumes is withFound for a container, whose manager knows its directories.
func (svc *Service) withNamedVolumes(ctx context.Context, r records.Record) (records.Record, error) {
	report, err := svc.host.driver(r.Spec).Inspector.Examine(ctx, workload.Status{Name: r.Spec.Name, Spec: r.Spec, Pid: r.Pid, Cgroup: r.Place.Cgroup})
	if err != nil {
		return r, errs.New(errs.Failed, "list its volumes: %w", err) // no checkpoint is taken without them
	}
	dirs := r.Spec.Found()
	for _, dir := range report.Volumes {
		if !slices.ContainsFunc(r.Spec.Volumes, func(v workload.Volume) bool { return v.Host == dir }) {
			dirs = append(dirs, dir)
		}
	}
	err = r.AddFound(dirs)
	return r, errs.WrapAs(errs.Failed, err, "list its volumes")
}

// The search for a protected tree's directories is repeated after searchShare times its last duration, or after
// searchWithin if that is sooner.
const (
	searchShare  = 100
	searchWithin = 10 * time.Second
)

// checkFound rejects the restore point just taken if the tree has started using more directories. The next taker
// includes them.
func (t *Taker) checkFound(ctx context.Context) error {
	begun := time.Now()
	had := t.Record
	if begun.Before(t.nextSearch) || had.Spec.IsContainer() { // its driver notices more volumes
		return nil
	}
	now, err := t.svc.withFound(ctx, had, true)
	if err != nil {
		return err
	}
	t.nextSearch = begun.Add(min(searchShare*time.Since(begun), searchWithin))
	if more := now.Spec.Found()[len(had.Spec.Found()):]; len(more) > 0 {
		return errs.New(errs.Conflict, "it has begun to use %s: the point is taken again", strings.Join(more, ", "))
	}
	return nil
}
