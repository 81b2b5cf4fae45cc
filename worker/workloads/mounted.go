package workloads

import (
	"context"
	"errors"
	"path/filepath"
	"strconv"

	"golang.org/x/sys/unix"

	"drover/engine"
	"drover/internal/errs"
	"drover/internal/workload"
	"drover/worker/keeper"
	"drover/worker/mounts"
	"drover/worker/sight"
	"drover/worker/volumes"
)

// rebuilder is the engine of a shell. CRIU mounts the volumes by their paths, and whoever may write a directory above one could have it mount
// another: so the tree is looked at before it can run. It also gets those mounts of this host that no image has.
type rebuilder struct {
	*keeper.Client
	h       *Host
	spec    workload.Spec
	volumes []volumes.Volume
	place   place
}

func (h *Host) rebuilder(k *keeper.Client, r record) rebuilder {
	return rebuilder{Client: k, h: h, spec: r.Spec, volumes: r.Place.Volumes, place: r.Place}
}

// Restore implements engine.Engine.
func (r rebuilder) Restore(ctx context.Context, req engine.RestoreRequest) (engine.Hold, error) {
	paths, err := r.h.sees(r.spec)
	if err != nil {
		return nil, err
	}
	host, err := sight.Hold(paths)
	if err != nil {
		return nil, err
	}
	defer host.Close()
	if r.h.isDrill() {
		if err := host.ReadOnly(); err != nil {
			return nil, err
		}
	}
	hold, err := r.Client.Restore(ctx, r.withPrograms(req))
	if err != nil {
		return nil, err
	}
	if err := errors.Join(host.MountFor(hold.Pid()), hasVolumes(hold.Pid(), r.volumes)); err != nil {
		return nil, errors.Join(err, hold.Abort(context.WithoutCancel(ctx)))
	}
	return hold, nil
}

// sees lists this host's mounts that a tree of that spec sees. Drover's own directories are as a tree without them has them.
func (h *Host) sees(s workload.Spec) ([]string, error) {
	return sight.Mounts(s, h.cfg.dirs...)
}

// hasVolumes refuses a tree in whose mounts another directory stands for one of its volumes. What the tree has mounted over a volume, or
// unmounted, is its own.
func hasVolumes(pid int, all []volumes.Volume) error {
	if len(all) == 0 {
		return nil
	}
	seen, err := mounts.Of(strconv.Itoa(pid))
	if err != nil {
		return errs.New(errs.Failed, "look at the mounts of the tree that was rebuilt: %w", err)
	}
	root, err := unix.Open("/proc/"+strconv.Itoa(pid)+"/root", unix.O_PATH|unix.O_DIRECTORY|unix.O_CLOEXEC, 0)
	if err != nil {
		return errs.New(errs.Failed, "look at the root of the tree that was rebuilt: %w", err)
	}
	defer unix.Close(root)
	for _, v := range all {
		here := 0
		for _, m := range seen {
			if m.Mountpoint == filepath.Clean(v.Inside) {
				here++
			}
		}
		if v.Shared || here != 1 && !v.Found {
			continue
		}
		dir, err := openIn(root, v.Inside)
		if err != nil {
			return errs.New(errs.Failed, "look at volume %s of the tree that was rebuilt: %w", v.Inside, err)
		}
		err = v.Is(dir)
		unix.Close(dir)
		if err != nil {
			return err
		}
	}
	return nil
}
