package driver

import (
	"path/filepath"
	"strconv"

	"golang.org/x/sys/unix"

	"drover/engine"
	"drover/internal/errs"
	"drover/worker/files"
	"drover/worker/files/volumes"
	"drover/worker/hooks"
	"drover/worker/host/mounts"
)

// checkVolumes returns the hook that verifies a restored tree's volumes before it runs. CRIU finds them by path, so anyone
// who can write to a parent directory could substitute another one.
func checkVolumes(all []volumes.Volume) hooks.Restore {
	return hooks.Restore{
		Name:  hooks.CheckVolumes,
		After: func(_ engine.RestoreRequest, hold engine.Hold) error { return HasVolumes(hold.Pid(), all) },
	}
}

// HasVolumes fails if another directory is mounted in place of one of the tree's volumes. It skips volumes that the
// tree itself has unmounted or mounted over.
func HasVolumes(pid int, all []volumes.Volume) error {
	if len(all) == 0 {
		return nil
	}
	mounted, err := mounts.Of(strconv.Itoa(pid))
	if err != nil {
		return errs.New(errs.Failed, "look at the mounts of the service that was rebuilt: %w", err)
	}
	root, err := unix.Open("/proc/"+strconv.Itoa(pid)+"/root", unix.O_PATH|unix.O_DIRECTORY|unix.O_CLOEXEC, 0)
	if err != nil {
		return errs.New(errs.Failed, "look at the root of the service that was rebuilt: %w", err)
	}
	defer unix.Close(root)
	for _, v := range all {
		here := 0
		for _, m := range mounted {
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
			return errs.New(errs.Failed, "look at volume %s of the service that was rebuilt: %w", v.Inside, err)
		}
		err = is(dir)
		unix.Close(dir)
		if err != nil {
			return err
		}
	}
	return nil
}
