package files

import (
	"os"
	"slices"
	"strconv"
	"strings"

	"github.com/moby/sys/mountinfo"
	"golang.org/x/sys/unix"

	"drover/internal/linux/proc"
	"drover/worker/host/mounts"
)

// TmpfsKind holds what is needed to recreate a tmpfs.
type TmpfsKind struct {
	Source  string `json:"source"`
	Options string `json:"options,omitempty"`
}

// TmpfsMount is a tmpfs of a tree.
type TmpfsMount struct {
	TmpfsKind
	Inside string    // where the tree has it
	FSID   unix.Fsid // unique, even among earlier mounts
}

// OpenedTmpfs is a TmpfsMount with its open directory, excluding submounts.
type OpenedTmpfs struct {
	TmpfsMount
	Dir *os.File
}

// OwnTmpfs opens the file systems in memory that are a tree's own. root is the tree's first process, pids are all of them.
// also lists mount points of the host that count as the tree's. The caller closes the directories.
func OwnTmpfs(root int, pids []int, also ...string) (all []OpenedTmpfs, err error) {
	if !sameMounts(root, pids) {
		return nil, nil
	}
	table, err := mounts.Of(strconv.Itoa(root))
	if err != nil {
		return nil, err
	}
	host, err := mounts.Own()
	if err != nil {
		return nil, err
	}
	for _, at := range also {
		if m, ok := host.At(at); ok && m.Mountpoint == at {
			host = slices.DeleteFunc(slices.Clone(host), func(o *mountinfo.Info) bool { return o.Major == m.Major && o.Minor == m.Minor })
		}
	}
	found := plain(table, host)
	if len(found) == 0 {
		return nil, nil
	}
	err = mounts.Inside(root, func() error {
		for _, i := range found {
			if o, ok := open(i); ok {
				all = append(all, o)
			}
		}
		return nil
	})
	return all, err
}

// TmpfsUsed returns the bytes used by a tree's own tmpfs mounts. root is its first process.
func TmpfsUsed(root int) (bytes int64) {
	table, err := mounts.Of(strconv.Itoa(root))
	host, errHost := mounts.Own()
	if err != nil || errHost != nil {
		return 0 // it has ended
	}
	for _, i := range plain(table, host) {
		var fs unix.Statfs_t
		if unix.Statfs(proc.Path(root, "root"+i.Mountpoint), &fs) == nil && fs.Type == unix.TMPFS_MAGIC {
			bytes += used(fs)
		}
	}
	return bytes
}

// used returns the bytes in use. It is 0 for a tmpfs without a size limit, for which the kernel reports none.
func used(fs unix.Statfs_t) int64 { return int64(fs.Blocks-fs.Bfree) * fs.Bsize }

// sameMounts reports whether all processes see the mounts that the first one sees.
func sameMounts(root int, pids []int) bool {
	first := proc.Namespace(root, "mnt")
	return first != "" && proc.InNamespace(pids, "mnt", first)
}

// open opens a mounted tmpfs. It fails if the mount point leads to another file system, because the mount was replaced
// or the path is relative to another root.
func open(i *mountinfo.Info) (o OpenedTmpfs, ok bool) {
	fd, err := mounts.Bare(i.Mountpoint)
	if err != nil {
		return o, false
	}
	o.Dir = os.NewFile(uintptr(fd), i.Mountpoint)
	var st unix.Stat_t
	var fs unix.Statfs_t
	device := unix.Mkdev(uint32(i.Major), uint32(i.Minor))
	if unix.Fstat(fd, &st) != nil || unix.Fstatfs(fd, &fs) != nil || st.Dev != device {
		o.Dir.Close()
		return o, false
	}
	options, _ := known(i.VFSOptions)
	o.TmpfsMount = TmpfsMount{TmpfsKind: TmpfsKind{i.Source, options}, Inside: i.Mountpoint, FSID: fs.Fsid}
	return o, true
}

// plain lists the ordinary tmpfs mounts: each shows a whole tmpfs that is mounted once, is neither shared with other
// namespaces nor hidden, and has only known options. It omits those that the host has too.
func plain(t, host mounts.Table) (found []*mountinfo.Info) {
	for _, i := range t {
		if i.FSType != "tmpfs" || i.Root != "/" || i.Optional != "" {
			continue
		}
		if i.Mountpoint == "/" || strings.ContainsAny(i.Mountpoint, "[]:\\") { // CRIU's options cannot name such a path
			continue
		}
		if _, ok := known(i.VFSOptions); !ok {
			continue
		}
		if top, ok := t.At(i.Mountpoint); !ok || top != i {
			continue
		}
		same := func(o *mountinfo.Info) bool { return o.Major == i.Major && o.Minor == i.Minor }
		if slices.ContainsFunc(host, same) {
			continue
		}
		if !slices.ContainsFunc(t, func(o *mountinfo.Info) bool {
			part := o.Root != "/" && !strings.HasSuffix(o.Root, "//deleted") // a bind mount of a part, such as /etc/hosts, which CRIU recreates from the whole
			return o != i && (o.Mountpoint == i.Mountpoint || same(o) && !part)
		}) {
			found = append(found, i)
		}
	}
	return found
}

// known converts a tmpfs's options from mountinfo into options that recreate it. ok is false if one is unknown.
func known(shown string) (options string, ok bool) {
	var all []string
	for o := range strings.SplitSeq(shown, ",") {
		switch key, value, _ := strings.Cut(o, "="); key {
		case "", "rw", "seclabel":
		case "size", "nr_inodes", "mode", "uid", "gid":
			if value == "" || strings.Trim(value, "0123456789k") != "" {
				return "", false
			}
			all = append(all, o)
		case "inode32", "inode64", "noswap":
			all = append(all, o)
		default:
			return "", false
		}
	}
	return strings.Join(all, ","), true
}
