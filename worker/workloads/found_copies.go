package workloads

import (
	"context"
	"os"
	"slices"
	"strings"
	"time"

	"drover/engine"
	"drover/engine/image"
	"drover/internal/errs"
	"drover/internal/workload"
	"drover/worker/keeper"
	"drover/worker/mounts"
)

// Checkpoints and restore points include a tree's discovered directories, and their manifests list them as volumes. The
// running tree's record does not, so the directories still belong to the host.

// withFound returns r with its tree's currently discovered directories. Do not store the result.
func (h *Host) withFound(ctx context.Context, r record) (record, error) {
	if h.cfg.Find == nil || !r.Spec.FindVolumes {
		return r, nil
	}
	var here []workload.Status
	h.any(r.Spec.Name, func(other record) bool {
		here = append(here, workload.Status{Name: other.Spec.Name, Spec: other.Spec, State: other.State})
		return false
	})
	dirs, err := h.cfg.Find(ctx, workload.Status{Name: r.Spec.Name, Spec: r.Spec, Pid: r.Pid, Cgroup: r.Place.Cgroup}, here)
	if err == nil {
		err = r.addFound(dirs)
	}
	return r, err
}

// The search for a protected tree's directories is repeated after searchShare times its last duration, or after
// searchWithin if that is sooner.
const (
	searchShare  = 100
	searchWithin = 10 * time.Second
)

// hasAllFound rejects the restore point just taken if the tree has started using more directories. The next taker
// includes them.
func (t *taker) hasAllFound(ctx context.Context) error {
	begun, had := time.Now(), t.tree.rec
	if begun.Before(t.nextSearch) {
		return nil
	}
	now, err := t.h.withFound(ctx, had)
	if err != nil {
		return err
	}
	t.nextSearch = begun.Add(min(searchShare*time.Since(begun), searchWithin))
	if more := now.Spec.Found()[len(had.Spec.Found()):]; len(more) > 0 {
		return errs.New(errs.Conflict, "it has begun to use %s: the point is taken again", strings.Join(more, ", "))
	}
	return nil
}

// mayReplace refuses to replace a directory that others use with a discovered volume, which no user asked for.
func (h *Host) mayReplace(ctx context.Context, v workload.Volume) error {
	if !v.Found || h.cfg.Vacant == nil {
		return nil
	}
	return h.cfg.Vacant(ctx, v.Host)
}

// mountFound makes a drill mount the copies of discovered directories like named volumes. The tree had no mounts there,
// and would otherwise write to this host's directories.
func (h *Host) mountFound(s workload.Spec, m manifest, images *os.File) error {
	if len(m.unmounted) == 0 {
		return nil
	}
	if !m.Point {
		return errs.New(errs.Refused, "the checkpoint has its host's %s: a drill would write there", m.unmounted[0]).
			WithNext("drill a restore point")
	}
	seen, err := h.sees(s)
	if err != nil {
		return err
	}
	var added []image.AddedMount
	for _, at := range seen { // parent mounts, which the images lack if nothing was open in them
		if slices.ContainsFunc(m.unmounted, func(dir string) bool { return mounts.Below(at, dir) }) {
			added = append(added, image.AddedMount{At: at, Key: engine.SamePath + at})
		}
	}
	for i, v := range s.Volumes {
		if slices.Contains(m.unmounted, v.Inside) {
			added = append(added, image.AddedMount{At: v.Inside, Key: volumeKey(i)})
		}
	}
	return image.AddMounts(through(images), keeper.OutputInside, added)
}
