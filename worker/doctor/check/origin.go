package check

import (
	"path/filepath"
	"slices"
	"strconv"

	"golang.org/x/sys/unix"

	workerapi "drover/worker/api"
	"drover/worker/host/mounts"
)

// Distributed lists the file system types that several hosts can mount with the same inode numbers. Generic types such
// as plain "fuse" are excluded.
var Distributed = []string{
	"nfs", "nfs4", "cifs", "smb3", "ceph", "9p", "virtiofs", "lustre", "gfs2", "ocfs2", "gpfs", "afs", "beegfs", "orangefs", "pvfs2",
	"fuse.glusterfs", "fuse.ceph", "fuse.ceph-fuse", "fuse.juicefs", "fuse.mfs", "fuse.sshfs",
}

// OriginOf identifies a file in a way that another host can compare with SameFile: by its file system, and by marks,
// which are the inode number and ctime of the file and of each parent directory. path is relative to the directory root
// and has no symbolic links. m lists the mounts that are visible from root.
func OriginOf(root string, m mounts.Table, path string) (o workerapi.Origin, ok bool) {
	at, ok := m.At(path)
	var st unix.Stat_t
	if !ok || unix.Lstat(filepath.Join(root, path), &st) != nil {
		return o, false
	}
	o = workerapi.Origin{Type: at.FSType, Source: at.Source, Inode: st.Ino}
	for {
		o.Marks = append(o.Marks, strconv.FormatUint(st.Ino, 10)+"@"+strconv.FormatInt(unix.TimespecToNsec(st.Ctim), 10))
		if path == at.Mountpoint || path == "/" {
			return o, true
		}
		path = filepath.Dir(path)
		if unix.Lstat(filepath.Join(root, path), &st) != nil {
			return o, true
		}
	}
}

// IsDistributed reports whether a file is on a file system that several hosts can mount. o may be nil.
func IsDistributed(o *workerapi.Origin) bool { return o != nil && slices.Contains(Distributed, o.Type) }

// SameFile reports whether two hosts see the very same file. vouched is true if the user says so, with a :shared
// volume.
//
// The inode numbers and at least one mark must be equal. A ctime cannot be set and has nanoseconds, so independent file
// systems share no mark. The file's own mark changes with every write, so that of a parent directory will do. A cloned
// disk keeps the same marks for a while. Therefore a local file never matches, and a remote one only if both hosts use
// the same server name. A cloned server with the same name in another network would still match.
func SameFile(a, b *workerapi.Origin, vouched bool) bool {
	if a == nil || b == nil || a.Inode != b.Inode {
		return false
	}
	if !slices.ContainsFunc(a.Marks, func(m string) bool { return slices.Contains(b.Marks, m) }) {
		return false
	}
	return vouched || a.Source == b.Source && IsDistributed(a) && IsDistributed(b)
}
