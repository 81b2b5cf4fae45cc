package tasks

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"sync"

	"golang.org/x/sys/unix"

	"drover/engine/image"
	"drover/internal/linux/proc"
)

// path identifies a name of a file while that is open: the addresses of its mount and its directory entry.
type path struct{ mount, name uint64 }

// fileSystems are those whose regular files have no state but their content.
var fileSystems = []int64{
	unix.EXT4_SUPER_MAGIC, unix.XFS_SUPER_MAGIC, unix.BTRFS_SUPER_MAGIC, unix.F2FS_SUPER_MAGIC, unix.TMPFS_MAGIC, unix.OVERLAYFS_SUPER_MAGIC,
	unix.SQUASHFS_MAGIC, unix.EROFS_SUPER_MAGIC_V1, 0x2fc12fc1, // the last is ZFS
}

// names finds the names under which a restore can open files again. It is safe for concurrent use.
type names struct {
	external []string // CRIU's keys of the files that it is to leave out
	found    sync.Map // a *image.RegularFile or nil, by path
}

// find returns the file at a link in a process's directory of /proc, or nil unless it is a regular file whose name leads to
// it. The result has no flags and no position, and must not be changed.
func (n *names) find(pid int, p path, link string) *image.RegularFile {
	file, known := n.found.Load(p)
	if !known {
		file, _ = n.found.LoadOrStore(p, n.lookUp(pid, link))
	}
	return file.(*image.RegularFile)
}

func (n *names) lookUp(pid int, link string) *image.RegularFile {
	const wanted = unix.STATX_BASIC_STATS | unix.STATX_MNT_ID
	var system unix.Statfs_t
	var open, named unix.Statx_t
	name, err := os.Readlink(link)
	if err != nil || !strings.HasPrefix(name, "/") || unix.Statfs(link, &system) != nil || !slices.Contains(fileSystems, system.Type) ||
		unix.Statx(unix.AT_FDCWD, link, 0, wanted, &open) != nil || open.Mode&unix.S_IFMT != unix.S_IFREG ||
		unix.Statx(unix.AT_FDCWD, proc.Path(pid, "root")+name, unix.AT_SYMLINK_NOFOLLOW|unix.AT_NO_AUTOMOUNT, wanted, &named) != nil {
		return nil
	}
	if named.Mnt_id != open.Mnt_id || named.Ino != open.Ino || named.Dev_minor != open.Dev_minor ||
		slices.Contains(n.external, fmt.Sprintf("file[%x:%x]", open.Mnt_id, open.Ino)) {
		return nil
	}
	return &image.RegularFile{Name: name, Mode: uint32(open.Mode), Mount: uint32(open.Mnt_id), Size: int64(open.Size)}
}
