package keeper

import (
	"fmt"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"

	"drover/internal/errs"
	"drover/worker/host/mounts"
)

// buildMounts sets up the tree's mounts in the caller's new mount namespace: the root, the host mounts named in the
// plan, the volumes, /proc and /dev. There is no sysfs, because CRIU would need the same devices on the target.
func buildMounts(p plan) error {
	if err := unix.Mount("", "/", "", unix.MS_REC|unix.MS_PRIVATE, ""); err != nil {
		return fmt.Errorf("make the mounts private: %w", err)
	}
	// Open the host's directories while they are still visible.
	mounted := append([]Mount{{Host: p.Output, Inside: OutputInside}}, p.Volumes...)
	handles := make([]int, len(mounted))
	for i, m := range mounted {
		fd, err := unix.OpenTree(unix.AT_FDCWD, m.Host, unix.OPEN_TREE_CLONE|unix.OPEN_TREE_CLOEXEC)
		if err != nil {
			return errs.New(errs.NotFound, "volume directory %s cannot be mounted: %w", m.Host, err).WithNext("it must exist on this host")
		}
		handles[i] = fd
	}
	host, err := mounts.HoldHostMounts(p.Mounts)
	if err != nil {
		return err
	}
	defer host.Close()
	if err := changeRoot(p.Root); err != nil {
		return err
	}
	if err := host.Mount(nil); err != nil {
		return err
	}
	if err := mountOwn(p.Spec.OwnDirs()); err != nil {
		return err
	}
	if err := mountSystem(); err != nil {
		return err
	}
	for i, m := range mounted {
		if err := makeMountPoint(m.Inside, handles[i]); err != nil {
			return fmt.Errorf("make the mount point of volume %s: %w", m.Inside, err)
		}
		if err := unix.MoveMount(handles[i], "", unix.AT_FDCWD, m.Inside, unix.MOVE_MOUNT_F_EMPTY_PATH); err != nil {
			return fmt.Errorf("mount volume %s at %s: %w", m.Host, m.Inside, err)
		}
	}
	for i, m := range mounted { // last, because a volume may hold the mount point of another
		if m.ReadOnly {
			if err := unix.MountSetattr(handles[i], "", unix.AT_EMPTY_PATH, &unix.MountAttr{Attr_set: unix.MOUNT_ATTR_RDONLY}); err != nil {
				return fmt.Errorf("make volume %s read-only: %w", m.Inside, err)
			}
		}
		unix.Close(handles[i])
	}
	return nil
}

// makeMountPoint makes a directory or a file at which a mount can be attached, unless it is there.
func makeMountPoint(at string, mount int) error {
	var st unix.Stat_t
	if unix.Fstat(mount, &st) != nil || st.Mode&unix.S_IFMT == unix.S_IFDIR {
		return os.MkdirAll(at, 0o755)
	}
	if err := os.MkdirAll(filepath.Dir(at), 0o755); err != nil {
		return err
	}
	return errs.Except(unix.Mknod(at, unix.S_IFREG, 0), unix.EEXIST)
}

// changeRoot pivots into the mount point root. With the same directory for both arguments, pivot_root(2) stacks the old
// root on the new one, from where it is detached.
func changeRoot(root string) error {
	if err := os.Chdir(root); err != nil {
		return fmt.Errorf("enter the root: %w", err)
	}
	if err := unix.PivotRoot(".", "."); err != nil {
		return fmt.Errorf("pivot into the root: %w", err)
	}
	if err := unix.Unmount(".", unix.MNT_DETACH); err != nil {
		return fmt.Errorf("leave the host's root: %w", err)
	}
	return os.Chdir("/")
}

// systemMounts are made afresh in every tree.
var systemMounts = []struct {
	source, at, kind string
	flags            uintptr
	data             string
}{
	{"proc", "/proc", "proc", unix.MS_NOSUID | unix.MS_NODEV | unix.MS_NOEXEC, ""},
	{"tmpfs", "/dev", "tmpfs", unix.MS_NOSUID | unix.MS_STRICTATIME, "mode=755,size=64k"},
	{"devpts", "/dev/pts", "devpts", unix.MS_NOSUID | unix.MS_NOEXEC, "newinstance,ptmxmode=0666,mode=620"},
	{"tmpfs", "/dev/shm", "tmpfs", unix.MS_NOSUID | unix.MS_NODEV, "mode=1777"},
}

// devices are all the nodes a tree sees, by their numbers in the kernel's admin-guide/devices.txt.
var devices = []struct {
	name         string
	major, minor uint32
}{
	{"null", 1, 3}, {"zero", 1, 5}, {"full", 1, 7}, {"random", 1, 8}, {"urandom", 1, 9}, {"tty", 5, 0},
}

var deviceLinks = map[string]string{
	"ptmx": "pts/ptmx", "fd": "/proc/self/fd", "stdin": "/proc/self/fd/0", "stdout": "/proc/self/fd/1", "stderr": "/proc/self/fd/2",
}

// mountOwn mounts a private, empty tmpfs on each of dirs.
func mountOwn(dirs []string) error {
	for _, dir := range dirs {
		mode := "mode=755"
		if dir == "/tmp" {
			mode = "mode=1777"
		}
		if err := os.MkdirAll(dir, 0o755); err != nil {
			return fmt.Errorf("make %s in the root: %w", dir, err)
		}
		if err := unix.Mount("tmpfs", dir, "tmpfs", unix.MS_NOSUID|unix.MS_NODEV, mode); err != nil {
			return fmt.Errorf("mount the service's own %s: %w", dir, err)
		}
	}
	return nil
}

func mountSystem() error {
	for _, m := range systemMounts {
		if err := os.MkdirAll(m.at, 0o755); err != nil {
			return fmt.Errorf("make %s in the root: %w", m.at, err)
		}
		if err := unix.Mount(m.source, m.at, m.kind, m.flags, m.data); err != nil {
			return fmt.Errorf("mount %s: %w", m.at, err)
		}
	}
	for _, d := range devices {
		at := filepath.Join("/dev", d.name)
		if err := unix.Mknod(at, unix.S_IFCHR|0o666, int(unix.Mkdev(d.major, d.minor))); err != nil {
			return fmt.Errorf("make %s: %w", at, err)
		}
	}
	for name, to := range deviceLinks {
		if err := os.Symlink(to, filepath.Join("/dev", name)); err != nil {
			return fmt.Errorf("make /dev/%s: %w", name, err)
		}
	}
	return nil
}

// openStreams opens stdin, stdout and stderr. Output is appended, so that it continues at the end of the copied file
// after a move.
func openStreams() error {
	for fd, s := range []struct {
		path  string
		flags int
	}{
		{"/dev/null", unix.O_RDONLY},
		{filepath.Join(OutputInside, "stdout"), unix.O_WRONLY | unix.O_APPEND | unix.O_CREAT},
		{filepath.Join(OutputInside, "stderr"), unix.O_WRONLY | unix.O_APPEND | unix.O_CREAT},
	} {
		opened, err := unix.Open(s.path, s.flags|unix.O_NOCTTY|unix.O_CLOEXEC, 0o600)
		if err != nil {
			return fmt.Errorf("open %s: %w", s.path, err)
		}
		if err := unix.Dup3(opened, fd, 0); err != nil {
			return fmt.Errorf("make %s stream %d: %w", s.path, fd, err)
		}
		unix.Close(opened)
	}
	return nil
}

// mountRoot mounts the tree's root in the keeper's own mount namespace. The root must be a mount, and a private one:
// CRIU restores into it by pivot_root.
func mountRoot(dir Dir, rootfs string) error {
	// The host's unmounts propagate here, but mounts made here do not reach the host.
	if err := unix.Mount("", "/", "", unix.MS_REC|unix.MS_SLAVE, ""); err != nil {
		return fmt.Errorf("stop mount propagation to the host: %w", err)
	}
	if err := os.MkdirAll(dir.Root(), 0o700); err != nil {
		return fmt.Errorf("make the root's mount point: %w", err)
	}
	info, err := os.Stat(rootfs)
	if err != nil || !info.IsDir() {
		return errs.New(errs.NotFound, "root file system %s is not a directory on this host", rootfs).WithNext("put it there, or choose another --rootfs")
	}
	if err := unix.Mount(rootfs, dir.Root(), "", unix.MS_BIND, ""); err != nil {
		return fmt.Errorf("mount the root %s: %w", rootfs, err)
	}
	if err := unix.Mount("", dir.Root(), "", unix.MS_PRIVATE, ""); err != nil {
		return fmt.Errorf("make the root's mount private: %w", err)
	}
	return nil
}
