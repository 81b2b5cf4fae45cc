package mounts

import (
	"errors"
	"slices"
	"strconv"

	"github.com/moby/sys/mountinfo"
	"golang.org/x/sys/unix"

	"drover/internal/errs"
	"drover/internal/model/workload"
)

// hiddenTypes lists the file system types that trees do not get from the host: kernel interfaces, of which a tree has its
// own or none, and mounts that matter only to their creator.
var hiddenTypes = []string{
	"autofs", "binfmt_misc", "bpf", "cgroup", "cgroup2", "configfs", "debugfs", "devpts", "devtmpfs", "efivarfs", "fuse.gvfsd-fuse", "fuse.portal", "fusectl",
	"hugetlbfs", "mqueue", "nfsd", "nsfs", "proc", "pstore", "rpc_pipefs", "securityfs", "selinuxfs", "sysfs", "tracefs",
}

// transientDirs are the directories below which other programs make mount points for a time. Removing one would take the mount
// from a tree that had it, which could then not be dumped.
var transientDirs = []string{
	"/run/containerd", "/run/containers", "/run/credentials", "/run/docker", "/var/lib/containers/storage/overlay",
	"/var/lib/containers/storage/overlay-containers", "/var/lib/docker/containers", "/var/lib/docker/overlay2", "/var/lib/kubelet/pods",
}

// HostMounts lists the host mount points that a tree sees, outermost first. apart names directories whose mounts are
// omitted.
func HostMounts(s workload.Spec, apart ...string) ([]string, error) {
	if !s.SeesMounts() {
		return nil, nil
	}
	host, err := Own()
	if err != nil {
		return nil, err
	}
	return visible(s, host, apart), nil
}

func visible(s workload.Spec, host Table, apart []string) (paths []string) {
	apart = slices.Concat([]string{"/proc", "/sys", "/dev", "/etc/hosts"}, transientDirs, apart, s.OwnDirs())
	for _, v := range s.Named() {
		apart = append(apart, v.Inside)
	}
	for _, m := range host.Under("/") {
		if !slices.Contains(hiddenTypes, m.FSType) && !slices.ContainsFunc(apart, func(dir string) bool { return Below(dir, m.Mountpoint) }) {
			paths = append(paths, m.Mountpoint)
		}
	}
	return paths
}

// HeldHostMounts are file systems of this host that are about to be mounted for a tree.
type HeldHostMounts struct {
	paths []string
	dirs  []int
}

// HoldHostMounts opens the mounts at paths, skipping any that have disappeared.
func HoldHostMounts(paths []string) (h HeldHostMounts, err error) {
	for _, path := range paths {
		dir, err := Bare(path)
		if errors.Is(err, unix.ENOENT) || errors.Is(err, unix.EACCES) || errors.Is(err, unix.ENOTCONN) || errors.Is(err, unix.ESTALE) {
			continue
		}
		if err == nil {
			h.paths, h.dirs = append(h.paths, path), append(h.dirs, dir)
			err = unix.MountSetattr(dir, "", unix.AT_EMPTY_PATH, &unix.MountAttr{Propagation: unix.MS_PRIVATE})
		}
		if err != nil {
			h.Close()
			return HeldHostMounts{}, errs.New(errs.Failed, "take hold of what is mounted at %s: %w", path, err)
		}
	}
	return h, nil
}

// Close closes the handles. Mounts already made stay.
func (h HeldHostMounts) Close() {
	for _, dir := range h.dirs {
		unix.Close(dir)
	}
}

// ReadOnly makes the held mounts read-only.
func (h HeldHostMounts) ReadOnly() error {
	for i, dir := range h.dirs {
		if err := unix.MountSetattr(dir, "", unix.AT_EMPTY_PATH, &unix.MountAttr{Attr_set: unix.MOUNT_ATTR_RDONLY}); err != nil {
			return errs.New(errs.Failed, "make %s read-only for a service: %w", h.paths[i], err)
		}
	}
	return nil
}

// Mount attaches the held mounts in the calling thread's namespace. It skips any that would cover a mount in seen, or
// whose directory is missing.
func (h HeldHostMounts) Mount(seen Table) error {
	for i, path := range h.paths {
		if slices.ContainsFunc(seen, func(m *mountinfo.Info) bool { return Below(path, m.Mountpoint) }) {
			continue
		}
		at, err := unix.Openat2(unix.AT_FDCWD, path, &unix.OpenHow{Flags: unix.O_PATH | unix.O_CLOEXEC | unix.O_NOFOLLOW, Resolve: unix.RESOLVE_NO_SYMLINKS})
		if err == nil {
			err = unix.MoveMount(h.dirs[i], "", at, "", unix.MOVE_MOUNT_F_EMPTY_PATH|unix.MOVE_MOUNT_T_EMPTY_PATH)
			unix.Close(at)
		}
		if err != nil && !errors.Is(err, unix.ENOENT) && !errors.Is(err, unix.ENOTDIR) && !errors.Is(err, unix.ELOOP) {
			return errs.New(errs.Failed, "mount the host's %s for the service: %w", path, err)
		}
	}
	return nil
}

// MountFor attaches the held mounts for a restored tree that does not run yet. pid is its first process.
func (h HeldHostMounts) MountFor(pid int) error {
	if len(h.paths) == 0 {
		return nil
	}
	seen, err := Of(strconv.Itoa(pid))
	if err != nil {
		return err
	}
	return Inside(pid, func() error { return h.Mount(seen) })
}
