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

// rebuilder is a reservation's engine. CRIU mounts volumes by path, so anyone who can write to a parent directory could
// substitute another one. rebuilder therefore verifies the mounts before the tree runs. It also adds the host mounts
// that are not in the images.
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

// sees lists the host mounts that are visible to a tree of that spec, excluding those in drover's own directories.
func (h *Host) sees(s workload.Spec) ([]string, error) {
	return sight.Mounts(s, h.cfg.dirs...)
}

// hasVolumes fails if another directory is mounted in place of one of the tree's volumes. It skips volumes that the
// tree itself has unmounted or mounted over.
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
