package programs

import (
	"os"
	"path"
	"regexp"
	"slices"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"drover/engine/image"
	"drover/internal/linux/bpf"
	"drover/internal/linux/proc"
	"drover/internal/model/workload"
	"drover/worker/host/mounts"
)

// MostBytes is the size limit for a file that is copied with a tree.
const MostBytes = 4 << 30

var (
	codeNames = regexp.MustCompile(`\.(so(\.[0-9.]+)?|node|dll|jar|war|jsa|sh|py|pl|rb|php)$|/lib/modules$`)
	codeDirs  = regexp.MustCompile(`^/(usr/(local/)?)?(s?bin|lib(32|64|exec)?|share)/`)
)

// Is reports whether a file that a tree only reads is a program or part of one, and not data that others may write.
func Is(file string, mode uint32, size int64) bool {
	return mode&unix.S_IFMT == unix.S_IFREG && size > 0 && size <= MostBytes &&
		(mode&0o111 != 0 || codeNames.MatchString(file) || codeDirs.MatchString(file) || isCopy(file))
}

// Tree is a running tree.
type Tree struct {
	Spec workload.Spec
	Pid  int   // its first process
	Pids []int // all of them
	// Began is when the tree was started, if that was on another host. Only Stale needs it.
	Began time.Time
}

// OneNamespace reports whether all processes share their mounts. Programs are copied only for such trees.
func (t Tree) OneNamespace() bool {
	return proc.InNamespace(t.Pids, "mnt", proc.Namespace(t.Pid, "mnt"))
}

// Bound returns the names of the copies that are mounted for a tree, by the paths that they cover.
func Bound(table mounts.Table) map[string]string {
	names := map[string]string{}
	for _, m := range table {
		if isCopy(m.Root) {
			names[m.Mountpoint] = path.Base(m.Root)
		}
	}
	return names
}

// Detached is the path that the kernel shows for a file that is no longer mounted. That happens to a copy when the host
// replaces or removes the file that it covers.
const Detached = "/"

// Nameless is a program that a tree uses and that no path leads to.
type Nameless struct {
	Path          string // its former path, or Detached
	Device, Inode uint64
	links         []string // in /proc
	written       bool
}

// Use lists what a tree has open or mapped, except files that their paths still lead to.
type Use struct {
	Nameless map[string]*Nameless // by image.ExternalFile
	InStore  []string             // names of copies that it has open in the store
}

// Use looks at the tree's processes. Those that end meanwhile are left out.
func (t Tree) Use() Use {
	u := Use{Nameless: map[string]*Nameless{}}
	for _, pid := range t.Pids {
		_ = proc.EachMapping(pid, func(m proc.Mapping) {
			if m.Inode != 0 {
				u.note(t.Spec, proc.Path(pid, "map_files/"+m.Span()), m.Path)
			}
		})
		for d := range bpf.NotConnections(pid) {
			if file := d.Target(); file != "" {
				u.note(t.Spec, d.Path(), file)
			}
		}
	}
	for id, n := range u.Nameless {
		if n.written {
			delete(u.Nameless, id)
		}
	}
	slices.Sort(u.InStore)
	u.InStore = slices.Compact(u.InStore)
	return u
}

// note records the file of one descriptor or mapping, if it is a copy in the store or a program without a path. link is
// its link in /proc, and file is the link's target.
func (u *Use) note(s workload.Spec, link, file string) {
	file, deleted := strings.CutSuffix(file, " (deleted)")
	if name, ok := strings.CutPrefix(file, Inside+"/"); ok && !deleted {
		u.InStore = append(u.InStore, strings.Clone(name))
		return
	}
	inVolume := func(v workload.Volume) bool { return mounts.Below(v.Inside, file) }
	if !deleted && file != Detached || slices.ContainsFunc(s.Volumes, inVolume) {
		return
	}
	var st unix.Statx_t
	var how unix.Stat_t // the link's own mode says how the file was opened
	if unix.Statx(unix.AT_FDCWD, link, 0, unix.STATX_BASIC_STATS|unix.STATX_MNT_ID, &st) != nil ||
		st.Mode&unix.S_IFMT != unix.S_IFREG || unix.Lstat(link, &how) != nil {
		return
	}
	if file != Detached && (!Is(file, uint32(st.Mode), int64(st.Size)) || inMemory(link)) {
		return
	}
	id := image.ExternalFile(st.Mnt_id, st.Ino)
	n := u.Nameless[id]
	if n == nil {
		n = &Nameless{Path: strings.Clone(file), Device: unix.Mkdev(st.Dev_major, st.Dev_minor), Inode: st.Ino}
		u.Nameless[id] = n
	}
	n.links, n.written = append(n.links, link), n.written || how.Mode&unix.S_IWUSR != 0
}

// inMemory reports whether a file is on a tmpfs or hugetlbfs, and so moves as the tree's memory. It also returns true
// if statfs fails.
func inMemory(link string) bool {
	var fs unix.Statfs_t
	return unix.Statfs(link, &fs) != nil || fs.Type == unix.TMPFS_MAGIC || fs.Type == unix.HUGETLBFS_MAGIC
}

// hold opens the file by O_PATH; nil if no process has it any more.
func (n *Nameless) hold() *os.File {
	for _, link := range n.links {
		fd, err := unix.Open(link, unix.O_PATH|unix.O_CLOEXEC, 0)
		if err != nil {
			continue
		}
		var st unix.Stat_t
		if unix.Fstat(fd, &st) == nil && st.Dev == n.Device && st.Ino == n.Inode {
			return os.NewFile(uintptr(fd), n.Path)
		}
		unix.Close(fd)
	}
	return nil
}
