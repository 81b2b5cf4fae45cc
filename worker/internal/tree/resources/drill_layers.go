package resources

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"

	"drover/engine"
	"drover/internal/errs"
	"drover/internal/workload"
	"drover/worker/internal/files/mounts"
	"drover/worker/keeper"
)

// Cover puts private overlay layers over the host file systems that a drill's tree sees. Without them it would affect
// local programs: CRIU removes existing sockets that have the same names as the tree's. The layers live in the keeper's
// mount namespace and end with it. Where an overlay is impossible, the mount is read-only. cover returns the external
// mounts for the engine.
func (h *Host) Cover(ctx context.Context, k *keeper.Client, s workload.Spec) (external []string, err error) {
	paths, err := h.Sees(s)
	if err != nil {
		return nil, err
	}
	pid, err := k.Pid(ctx)
	if err != nil {
		return nil, err
	}
	dir := filepath.Join(string(h.KeeperDir(s.Name)), "layers")
	err = mounts.Inside(pid, func() error {
		if err := os.MkdirAll(dir, 0o700); err != nil {
			return err
		}
		if err := unix.Mount("tmpfs", dir, "tmpfs", unix.MS_NOSUID, "mode=700"); err != nil {
			return err
		}
		if err := coverRoot(h.KeeperDir(s.Name).Root(), filepath.Join(dir, "root")); err != nil {
			return errs.New(errs.Failed, "over its root: %w", err)
		}
		for i, path := range paths {
			at, err := layer(path, filepath.Join(dir, strconv.Itoa(i)))
			if err != nil {
				return errs.New(errs.Failed, "over %s: %w", path, err)
			}
			external = append(external, "mnt["+engine.SamePath+path+"]:"+at)
		}
		return nil
	})
	if err != nil {
		return nil, errs.New(errs.Failed, "keep a drill's changes apart from this host's files: %w", err)
	}
	return external, nil
}

// coverRoot puts a layer over the mount that the tree is restored into.
func coverRoot(root, dir string) error {
	at, err := layer(root, dir)
	if err == nil {
		err = unix.Mount(at, root, "", unix.MS_BIND, "")
	}
	if err != nil {
		return err
	}
	return unix.Mount("", root, "", unix.MS_PRIVATE, "")
}

// layer mounts a view of path below dir. Changes to the view do not reach path.
func layer(path, dir string) (at string, err error) {
	at, upper, work := filepath.Join(dir, "at"), filepath.Join(dir, "upper"), filepath.Join(dir, "work")
	if info, err := os.Stat(path); err == nil && info.IsDir() {
		if err := errors.Join(os.MkdirAll(at, 0o755), os.MkdirAll(upper, 0o755), os.MkdirAll(work, 0o755)); err != nil {
			return "", err
		}
		lower := strings.NewReplacer(`\`, `\\`, `:`, `\:`, `,`, `\,`).Replace(path)
		if unix.Mount("overlay", at, "overlay", unix.MS_NOSUID, "lowerdir="+lower+",upperdir="+upper+",workdir="+work) == nil {
			return at, errors.Join(os.Chmod(at, info.Mode()), sameOwner(at, path))
		}
	} else if err := errors.Join(os.MkdirAll(dir, 0o755), os.WriteFile(at, nil, 0o600)); err != nil {
		return "", err
	}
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
