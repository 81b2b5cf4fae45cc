package resources

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"

	"drover/engine"
	"drover/internal/errs"
	"drover/internal/linux/osfile"
	"drover/internal/model/workload"
	"drover/worker/files/volumes"
	"drover/worker/host/mounts"
	"drover/worker/keeper"
)

// Cover puts private overlay layers over the host file systems that a drill's tree sees. Without them it would affect
// local programs: CRIU removes existing sockets that have the same names as the tree's. The layers live in the keeper's
// mount namespace and end with it. Where an overlay is impossible, the mount is read-only. Cover returns the external
// mounts for the engine, also those of shared volumes, which volumeKey names.
func (h *Host) Cover(ctx context.Context, k keeper.Keeper, s workload.Spec, volumeKey func(int) string) (external []string, err error) {
	paths, err := h.Sees(s)
	if err != nil {
		return nil, err
	}
	pid, err := k.Pid(ctx)
	if err != nil {
		return nil, err
	}
	err = mounts.Inside(pid, func() error {
		dir, err := h.MakeLayers(s.Name)
		if err != nil {
			return err
		}
		root := h.KeeperDir(s.Name).Root()
		if err := CoverRoot(root, filepath.Join(dir, "root"), root); err != nil {
			return errs.New(errs.Failed, "over its root: %w", err)
		}
		h.DrillAccounts.WriteInto(root)
		h.DrillLocal(root)
		h.DrillFiles.WriteInto(root)
		if err := volumes.WriteInto(root, "/", h.DrillLinks); err != nil {
			return err
		}
		for i, path := range paths {
			at, err := Layer(path, filepath.Join(dir, strconv.Itoa(i)))
			if err == nil {
				err = volumes.WriteInto(at, path, h.DrillLinks)
			}
			if err != nil {
				return errs.New(errs.Failed, "over %s: %w", path, err)
			}
			external = append(external, "mnt["+engine.SamePath+path+"]:"+at)
		}
		for i, v := range s.Volumes {
			if !v.Shared {
				continue
			}
			at, err := Layer(v.Host, filepath.Join(dir, "shared", strconv.Itoa(i)))
			if err != nil {
				return errs.New(errs.Failed, "over %s: %w", v.Host, err)
			}
			external = append(external, "mnt["+volumeKey(i)+"]:"+at)
		}
		return nil
	})
	if err != nil {
		return nil, errs.New(errs.Failed, "keep a drill's changes apart from this host's files: %w", err)
	}
	return external, nil
}

// MakeLayers mounts a tmpfs for the overlay layers of a drill (a trial restore), and returns its path. Call it in the
// mount namespace of the drill's keeper.
func (h *Host) MakeLayers(name string) (dir string, err error) {
	dir = filepath.Join(string(h.KeeperDir(name)), "layers")
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return "", err
	}
	return dir, unix.Mount("tmpfs", dir, "tmpfs", unix.MS_NOSUID, "mode=700")
}

// CoverRoot mounts an overlay of the directories lower, topmost first, over root, the mount that the tree is restored
// into. Changes to the overlay are stored below dir.
func CoverRoot(root, dir string, lower ...string) (err error) {
	var at string
	if len(lower) == 1 {
		at, err = Layer(lower[0], dir)
	} else {
		at, err = overlay(dir, lower...)
	}
	if err == nil {
		err = unix.Mount(at, root, "", unix.MS_BIND, "")
	}
	if err != nil {
		return err
	}
	return unix.Mount("", root, "", unix.MS_PRIVATE, "")
}

// overlay mounts an overlay of the directories lower, topmost first, and returns its mount point. The mount point and
// all changes are below dir, so lower is not modified.
func overlay(dir string, lower ...string) (at string, err error) {
	at, upper, work := filepath.Join(dir, "at"), filepath.Join(dir, "upper"), filepath.Join(dir, "work")
	info, err := os.Stat(lower[0])
	if err := errors.Join(err, os.MkdirAll(at, 0o755), os.MkdirAll(upper, 0o755), os.MkdirAll(work, 0o755)); err != nil {
		return "", err
	}
	// Mount options must fit into one page, which the paths of an image's layers can exceed. Paths of descriptors are
	// short.
	var short []string
	for _, path := range lower {
		f, err := os.OpenFile(path, unix.O_PATH|unix.O_DIRECTORY, 0)
		if err != nil {
			return "", err
		}
		defer f.Close()
		short = append(short, osfile.Path(f))
	}
	options := "lowerdir=" + strings.Join(short, ":") + ",upperdir=" + upper + ",workdir=" + work
	if len(lower) == 1 || unix.Mount("overlay", at, "overlay", 0, options+",metacopy=on") != nil { // a container's layer may need metacopy
		if err := unix.Mount("overlay", at, "overlay", unix.MS_NOSUID, options); err != nil {
			return "", fmt.Errorf("%w: %w", errNoOverlay, err)
		}
	}
	return at, errors.Join(os.Chmod(at, info.Mode()), sameOwner(at, lower[0]))
}

var errNoOverlay = errors.New("no overlay can be mounted")

// Layer mounts a view of path below dir. Changes to the view do not reach path.
func Layer(path, dir string) (at string, err error) {
	if info, err := os.Stat(path); err == nil && info.IsDir() {
		if at, err := overlay(dir, path); !errors.Is(err, errNoOverlay) {
			return at, err
		}
	} else if err := errors.Join(os.MkdirAll(dir, 0o755), os.WriteFile(filepath.Join(dir, "at"), nil, 0o600)); err != nil {
		return "", err
	}
	at = filepath.Join(dir, "at")
	if err := unix.Mount(path, at, "", unix.MS_BIND, ""); err != nil {
		return "", err
	}
	return at, unix.Mount("", at, "", unix.MS_BIND|unix.MS_REMOUNT|unix.MS_RDONLY, "")
}

func sameOwner(at, path string) error {
	var st unix.Stat_t
	if err := unix.Stat(path, &st); err != nil {
		return err
	}
	return os.Chown(at, int(st.Uid), int(st.Gid))
}
