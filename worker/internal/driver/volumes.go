package driver

import (
	"context"
	"errors"
	"path/filepath"
	"strconv"

	"golang.org/x/sys/unix"

	"drover/engine"
	"drover/internal/errs"
	"drover/worker/internal/files"
	"drover/worker/internal/files/volumes"
	"drover/worker/internal/host/mounts"
)

// volumeChecker is an engine that verifies a restored tree's volumes before it runs. CRIU finds them by path, so anyone
// who can write to a parent directory could substitute another one.
type volumeChecker struct {
	engine.Engine
	volumes []volumes.Volume
}

// Restore implements engine.Engine.
func (c volumeChecker) Restore(ctx context.Context, req engine.RestoreRequest) (engine.Hold, error) {
	hold, err := c.Engine.Restore(ctx, req)
	if err != nil {
		return nil, err
	}
	if err := HasVolumes(hold.Pid(), c.volumes); err != nil {
		return nil, errors.Join(err, hold.Abort(context.WithoutCancel(ctx)))
	}
	return hold, nil
}

// HasVolumes fails if another directory is mounted in place of one of the tree's volumes. It skips volumes that the
// tree itself has unmounted or mounted over.
func HasVolumes(pid int, all []volumes.Volume) error {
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
		if v.Shared || here != 1 && (!v.Found || v.File) {
			continue
		}
		open, is := files.OpenIn, v.Is
		if v.File {
			open, is = files.OpenFileIn, v.IsMounted
		}
		dir, err := open(root, v.Inside)
		if err != nil {
			return errs.New(errs.Failed, "look at volume %s of the tree that was rebuilt: %w", v.Inside, err)
		}
		err = is(dir)
		unix.Close(dir)
		if err != nil {
			return err
		}
	}
	return nil
}
