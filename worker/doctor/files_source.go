package doctor

import (
	"os"
	"path"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"drover/internal/linux/filelock"
	"drover/internal/linux/mqueue"
	"drover/internal/linux/osfile"
	"drover/internal/linux/proc"
	"drover/internal/linux/sqlite"
	workerapi "drover/worker/api"
	"drover/worker/doctor/check"
	"drover/worker/driver/unit"
	"drover/worker/host/mounts"
	"drover/worker/network/sockets"
)

// filesSource collects the files that a tree has open or mapped on its current host.
type filesSource struct {
	tree           *check.Tree
	isSharedMemory func(unix.Stat_t) bool // see newFilesSource
	opener         *filelock.Opener       // opens the tree's files without breaking its leases

	files     map[string]workerapi.File // the files that a target must have, by path
	links     map[string]link           // how to reach each entry of files through /proc
	buildIDs  map[check.Inode]string    // the cache of buildID
	databases []database

	hostMounts, treeMounts mounts.Table     // nil unless the tree sees its host's mounts
	uncovered              map[onMount]bool // the files that SuspectCovered has already examined

	deleted    []deletedFile        // in use, with no name left
	unlinked   []deletedFile        // opened under a name that was removed, while another hard link remains
	deletedIno map[check.Inode]bool // the inodes in deleted and unlinked

	copiesStuck    bool  // an earlier move has brought programs along, and they cannot move again
	largestProgram int64 // the size in bytes of the largest deleted program
}

// newFilesSource returns an empty filesSource for a tree. isSharedMemory recognises files, such as those in /dev/shm, that move
// as the tree's shared memory, so that a target need not have them.
func newFilesSource(tree *check.Tree, isSharedMemory func(unix.Stat_t) bool) *filesSource {
	return &filesSource{
		tree: tree, isSharedMemory: isSharedMemory, opener: filelock.Sparing(tree.Pids),
		files: map[string]workerapi.File{}, links: map[string]link{}, buildIDs: map[check.Inode]string{},
		uncovered: map[onMount]bool{}, deletedIno: map[check.Inode]bool{},
	}
}

// Finish writes the collected files and their mounts to the inventory. Call it after all processes have been walked.
func (src *filesSource) Finish() error {
	if err := src.markPrograms(); err != nil {
		return err
	}
	inv := &src.tree.Inv
	for _, f := range src.files {
		if !src.closed(f) {
			inv.Files = append(inv.Files, f)
		}
	}
	inv.Mounts = src.usedMounts()
	slices.SortFunc(inv.Files, func(a, b workerapi.File) int { return strings.Compare(a.Path, b.Path) })
	return nil
}

// NoteDescriptor records an open file, directory or FIFO. link is the descriptor's path in /proc, and flags are the
// flags of open(2).
func (src *filesSource) NoteDescriptor(p *check.Process, link, path string, st unix.Stat_t, flags int) {
	if check.IsWritable(flags) && st.Mode&unix.S_IFMT == unix.S_IFREG && isSQLite(src.opener, link, st.Size) {
		src.databases = append(src.databases, database{p.Owns(path), sqlite.OpensWith(flags)})
	}
	src.Note(p, link, path, st, fileOpening{Writes: check.IsWritable(flags), Appends: flags&unix.O_APPEND != 0})
}

// fileOpening describes how a process has opened a file.
type fileOpening struct {
	Mapped  bool
	Writes  bool // this descriptor or mapping allows writing
	Appends bool // it was opened with O_APPEND
}

// Note records a file that a process has open or mapped. name leads to it through /proc, and path is its path as the
// process sees it.
func (src *filesSource) Note(p *check.Process, name, path string, st unix.Stat_t, how fileOpening) {
	if unnamed(path) || src.isHostCache(path, st, how) {
		return
	}
	if src.isCopy(path, st) {
		src.tree.Inv.Copies = true
		return
	}
	src.SuspectCovered(p, name, path)
	if gone, ok := strings.CutSuffix(path, check.DeletedMark); ok && !src.exists(p, path, st) {
		src.noteDeleted(p, name, gone, st)
		return
	}
	if !src.comesAlong(name, path) && !src.isSharedMemory(st) {
		src.keep(name, path, st, how)
	}
}

// keep adds a file to those that a target must have, or merges another use into its entry.
func (src *filesSource) keep(name, path string, st unix.Stat_t, how fileOpening) {
	f, known := src.files[path]
	if !known && len(src.files) >= check.MaxFiles {
		src.tree.Inv.Truncated = true
		return
	}
	f.Path, f.Mode = path, st.Mode
	if st.Mode&unix.S_IFMT == unix.S_IFREG {
		f.Size = st.Size
	}
	if how.Writes {
		f.Grows = how.Appends && (f.Grows || !f.Append)
	}
	f.Mapped, f.Append = f.Mapped || how.Mapped, f.Append || how.Writes
	if how.Mapped {
		f.BuildID = src.buildID(name, st)
	}
	src.files[path], src.links[path] = f, link{name, check.Inode{Dev: st.Dev, Ino: st.Ino}, known}
}

// closed reports whether a file that the tree was only reading has been closed since. The target need not match such a
// file, for example /etc/hostname.
func (src *filesSource) closed(f workerapi.File) bool {
	at := src.links[f.Path]
	if f.Mapped || f.Append || at.more {
		return false
	}
	var st unix.Stat_t
	return unix.Stat(at.name, &st) != nil || check.Inode{Dev: st.Dev, Ino: st.Ino} != at.id
}

// unnamed reports whether a path is one of the kernel's for memory that never had a name.
func unnamed(path string) bool {
	for _, p := range []string{"/memfd:", "/dev/zero", "/anon_hugepage", "/[aio]", "/drm", "/i915"} {
		if strings.HasPrefix(path, p) {
			return true
		}
	}
	return false
}

// exists reports whether path really names the file, since a real name may end in " (deleted)".
func (src *filesSource) exists(p *check.Process, path string, st unix.Stat_t) bool {
	var now unix.Stat_t
	return unix.Stat(proc.Path(p.Pid, "root")+path, &now) == nil && now.Ino == st.Ino && now.Dev == st.Dev
}

// comesAlong reports whether the target need not have a file: it is on a volume that is copied, CRIU dumps it with one
// of the tree's own mounts, or the kernel provides it.
func (src *filesSource) comesAlong(link, path string) bool {
	if src.tree.Container != nil {
		return src.tree.HostPath(path) == ""
	}
	if v, ok := check.VolumeOf(src.tree.Spec, path); ok {
		return !v.Shared
	}
	if src.tree.Sandbox.Carries(path) {
		return true
	}
	var fs unix.Statfs_t
	if unix.Statfs(link, &fs) != nil {
		return true // gone
	}
	switch uint32(fs.Type) {
	case unix.PROC_SUPER_MAGIC, unix.SYSFS_MAGIC, unix.DEVPTS_SUPER_MAGIC, unix.CGROUP2_SUPER_MAGIC, unix.CGROUP_SUPER_MAGIC,
		unix.NSFS_MAGIC, mqueue.Magic, unix.DEBUGFS_MAGIC, unix.TRACEFS_MAGIC, unix.SECURITYFS_MAGIC, unix.BPF_FS_MAGIC:
		return true
	case unix.TMPFS_MAGIC:
		return src.tree.HasOwnMounts() && !onRoot(link, src.tree.Procs[0].Pid) && !src.onHost(link)
	}
	// A started tree's output is mounted below its /dev and carried.
	return src.tree.Spec.Traits().Sandboxed && strings.HasPrefix(path, "/dev/")
}

// onRoot reports whether a file is on the file system of the tree's root, which drover mounts and does not carry.
func onRoot(link string, root int) bool {
	var a, b unix.Stat_t
	return unix.Stat(link, &a) == nil && unix.Stat(proc.Path(root, "root"), &b) == nil && a.Dev == b.Dev
}

// NoteWorkingDirectory records a process's working directory, which the target must have too.
func (src *filesSource) NoteWorkingDirectory(p *check.Process) {
	link := proc.Path(p.Pid, "cwd")
	path, err := os.Readlink(link)
	var st unix.Stat_t
	if err == nil && unix.Stat(link, &st) == nil {
		src.Note(p, link, path, st, fileOpening{})
	}
}

// isHostCache reports whether a file that the tree only reads is the cache of a service, which the target need not
// have.
func (src *filesSource) isHostCache(path string, st unix.Stat_t, how fileOpening) bool {
	s, is := sockets.OfCache(src.tree.Spec, path)
	if is = is && !how.Writes && st.Mode&unix.S_IFMT == unix.S_IFREG; is {
		unit.NoteUse(src.tree, s)
	}
	return is
}

// NoteUnixSocket records the path to which a unix socket is bound, if any. A restore binds the socket again, so the
// target must have its directory.
func (src *filesSource) NoteUnixSocket(name string) {
	if !strings.HasPrefix(name, "/") {
		return
	}
	dir := inRootOf(src.tree.Procs[0].Pid, path.Dir(name)) // /var/run/postgresql is in the volume /run/postgresql
	at := proc.Path(src.tree.Procs[0].Pid, "root") + dir
	var st unix.Stat_t
	if unix.Stat(at, &st) != nil || src.comesAlong(at, dir) {
		return
	}
	if _, known := src.files[dir]; !known && len(src.files) < check.MaxFiles {
		src.files[dir] = workerapi.File{Path: dir, Mode: st.Mode}
	}
	src.links[dir] = link{name: at, id: check.Inode{Dev: st.Dev, Ino: st.Ino}, more: true}
	if len(src.tree.Inv.Sockets) < check.MaxFiles {
		src.tree.Inv.Sockets = append(src.tree.Inv.Sockets, name)
	}
}

// inRootOf returns a path without symbolic links, which it follows as a process would. A path that leads nowhere stays
// as it is.
func inRootOf(pid int, name string) string {
	root, err := unix.Open(proc.Path(pid, "root"), unix.O_PATH|unix.O_CLOEXEC, 0)
	if err != nil {
		return name
	}
	defer unix.Close(root)
	fd, err := unix.Openat2(root, name, &unix.OpenHow{Flags: unix.O_PATH | unix.O_CLOEXEC, Resolve: unix.RESOLVE_IN_ROOT})
	if err != nil {
		return name
	}
	defer unix.Close(fd)
	if to, err := os.Readlink(osfile.FDPath(fd)); err == nil {
		return to
	}
	return name
}
