package sight

import (
	"errors"
	"slices"
	"strconv"

	"github.com/moby/sys/mountinfo"
	"golang.org/x/sys/unix"

	"drover/internal/errs"
	"drover/internal/workload"
	"drover/worker/mounts"
)

// unseen are kinds of file systems that no tree gets from its host: the kernel's windows, of which a tree has its own or none, and those that mean
// something only to who has mounted them.
var unseen = []string{
	"autofs", "binfmt_misc", "bpf", "cgroup", "cgroup2", "configfs", "debugfs", "devpts", "devtmpfs", "efivarfs", "fuse.gvfsd-fuse", "fuse.portal", "fusectl",
	"hugetlbfs", "mqueue", "nfsd", "nsfs", "proc", "pstore", "rpc_pipefs", "securityfs", "selinuxfs", "sysfs", "tracefs",
}

// Mounts lists where the host has mounted what a tree sees, from the outside in. apart are directories of which nothing that is mounted there is shown.
func Mounts(s workload.Spec, apart ...string) ([]string, error) {
	if !s.SeesMounts() {
		return nil, nil
	}
	host, err := mounts.Own()
	if err != nil {
		return nil, err
	}
	return visible(s, host, apart), nil
}

func visible(s workload.Spec, host mounts.Table, apart []string) (paths []string) {
	apart = slices.Concat([]string{"/proc", "/sys", "/dev", "/etc/hosts"}, apart, s.OwnDirs())
	for _, v := range s.Named() {
		apart = append(apart, v.Inside)
	}
	for _, m := range host.Under("/") {
		if !slices.Contains(unseen, m.FSType) && !slices.ContainsFunc(apart, func(dir string) bool { return mounts.Below(dir, m.Mountpoint) }) {
			paths = append(paths, m.Mountpoint)
		}
	}
	return paths
}

// Held are file systems of this host that are about to be mounted for a tree.
type Held struct {
	paths []string
	dirs  []int
}

// Hold takes hold of what is mounted at the paths. What has gone meanwhile is left out.
func Hold(paths []string) (h Held, err error) {
	for _, path := range paths {
		dir, err := mounts.Bare(path)
		if errors.Is(err, unix.ENOENT) || errors.Is(err, unix.EACCES) || errors.Is(err, unix.ENOTCONN) || errors.Is(err, unix.ESTALE) {
			continue
		}
		if err == nil {
			h.paths, h.dirs = append(h.paths, path), append(h.dirs, dir)
			err = unix.MountSetattr(dir, "", unix.AT_EMPTY_PATH, &unix.MountAttr{Propagation: unix.MS_PRIVATE})
		}
		if err != nil {
			h.Close()
			return Held{}, errs.New(errs.Failed, "take hold of what is mounted at %s: %w", path, err)
		}
	}
	return h, nil
}

// Close lets go of them. What is mounted stays so.
func (h Held) Close() {
	for _, dir := range h.dirs {
		unix.Close(dir)
	}
}

// ReadOnly has a tree read them and not write.
func (h Held) ReadOnly() error {
	for i, dir := range h.dirs {
		if err := unix.MountSetattr(dir, "", unix.AT_EMPTY_PATH, &unix.MountAttr{Attr_set: unix.MOUNT_ATTR_RDONLY}); err != nil {
			return errs.New(errs.Failed, "make %s read-only for a tree: %w", h.paths[i], err)
		}
	}
	return nil
}

// Mount mounts them where the calling thread's paths lead. A mount that is in seen stays, and nothing is mounted over one. Where a directory is missing
// nothing is mounted.
func (h Held) Mount(seen mounts.Table) error {
	for i, path := range h.paths {
		if slices.ContainsFunc(seen, func(m *mountinfo.Info) bool { return mounts.Below(path, m.Mountpoint) }) {
			continue
		}
		at, err := unix.Openat2(unix.AT_FDCWD, path, &unix.OpenHow{Flags: unix.O_PATH | unix.O_CLOEXEC | unix.O_NOFOLLOW, Resolve: unix.RESOLVE_NO_SYMLINKS})
		if err == nil {
			err = unix.MoveMount(h.dirs[i], "", at, "", unix.MOVE_MOUNT_F_EMPTY_PATH|unix.MOVE_MOUNT_T_EMPTY_PATH)
			unix.Close(at)
		}
		if err != nil && !errors.Is(err, unix.ENOENT) && !errors.Is(err, unix.ENOTDIR) && !errors.Is(err, unix.ELOOP) {
			return errs.New(errs.Failed, "mount the host's %s for the tree: %w", path, err)
		}
	}
	return nil
}

// MountFor mounts them for a tree that is there already and does not run yet. pid is its first process.
func (h Held) MountFor(pid int) error {
	if len(h.paths) == 0 {
		return nil
	}
	seen, err := mounts.Of(strconv.Itoa(pid))
	if err != nil {
		return err
	}
	return mounts.Inside(pid, func() error { return h.Mount(seen) })
}
