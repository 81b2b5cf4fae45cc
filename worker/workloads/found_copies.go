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

// Checkpoints and restore points hold the directories that are found for a tree. Their manifests list them as volumes.
// The record of the tree that runs on does not: the directories stay the host's.

// withFound returns r with the directories that are found for its tree now. The result is not to be stored.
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

// A protected tree's directories are searched for again after searchShare times as long as the last search took, or after
// searchWithin.
const (
	searchShare  = 100
	searchWithin = 10 * time.Second
)

// hasAllFound refuses the point that was just taken if the tree has begun to use further directories. The next taker
// has them.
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

// mayReplace refuses to set aside a directory that others use for a volume that was found: no user has asked for that.
func (h *Host) mayReplace(ctx context.Context, v workload.Volume) error {
	if !v.Found || h.cfg.Vacant == nil {
		return nil
	}
	return h.cfg.Vacant(ctx, v.Host)
}

// mountFound has a drill's restore mount the copies of the directories that were found, as it does those of named
// volumes. The tree had no mounts there, and would write to this host's directories.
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
	for _, at := range seen { // they have the mount points, and the images lack those in which nothing was open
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
