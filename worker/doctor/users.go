package doctor

import (
	"context"
	"os"
	"slices"
	"strconv"
	"strings"

	"github.com/moby/sys/mountinfo"
	"golang.org/x/sys/unix"

	"drover/worker/mappings"
	"drover/worker/mounts"
)

// use is something below a directory that a process has: owner.what is its path, as the process sees it.
type use struct {
	owner
	writes bool // open for writing, or mapped shared and writable
}

// usersOf finds the processes that have a file open or mapped, or their cwd or root, below each directory. It lists
// each process once per directory, preferring a file that it writes. It considers only the pids that which accepts.
func usersOf(ctx context.Context, dirs []mounts.Place, which func(pid int) bool) ([][]use, error) {
	found := make([][]use, len(dirs))
	if len(dirs) == 0 {
		return found, nil
	}
	entries, err := os.ReadDir("/proc")
	if err != nil {
		return nil, err
	}
	views := map[uint64]*view{}
	for _, e := range entries {
		if err := ctx.Err(); err != nil {
			return nil, err
		}
		pid, err := strconv.Atoi(e.Name())
		if err != nil || !which(pid) {
			continue
		}
		v := viewOf(pid, dirs, views)
		if v == nil || !v.reaches {
			continue // it has ended, or has no path to the directories
		}
		for i, u := range v.uses(pid) {
			found[i] = append(found[i], u)
		}
	}
	return found, nil
}

// view finds directories among the paths of a mount namespace.
type view struct {
	mounts  mounts.Table
	dirs    []mounts.Place
	known   map[string]int // path → index in dirs, or nowhere
	reaches bool           // one of its mounts shows a part of a directory
}

const nowhere = -1

// viewOf returns the view of a process's mount namespace, nil if the process is gone. Links in /proc show paths as this
// thread would see them; those of another namespace begin at the root of that.
func viewOf(pid int, dirs []mounts.Place, views map[uint64]*view) *view {
	ns := namespace(strconv.Itoa(pid), "mnt")
	if v, ok := views[ns]; ok {
		return v
	}
	from := strconv.Itoa(pid)
	if ns == namespace("thread-self", "mnt") {
		from = "thread-self" // a process may be in a chroot
	}
	m, err := mounts.Of(from)
	if err != nil || ns == 0 || len(m) == 0 {
		return nil
	}
	reaches := slices.ContainsFunc(m, func(i *mountinfo.Info) bool {
		at, ok := m.Place(i.Mountpoint)
		return ok && slices.ContainsFunc(dirs, at.Overlaps)
	})
	views[ns] = &view{mounts: m, dirs: dirs, known: map[string]int{}, reaches: reaches}
	return views[ns]
}

// find returns the index of the directory that a path lies in.
func (v *view) find(path string) int {
	i, ok := v.known[path]
	if !ok {
		i = nowhere
		if at, found := v.mounts.Place(strings.TrimSuffix(path, deletedMark)); found {
			i = slices.IndexFunc(v.dirs, func(d mounts.Place) bool { return d.Holds(at) })
		}
		v.known[path] = i
	}
	return i
}

// uses returns what a process uses below each directory.
func (v *view) uses(pid int) map[int]use {
	found := map[int]use{}
	note := func(path string, writes func() bool) {
		if !strings.HasPrefix(path, "/") {
			return
		}
		i := v.find(path)
		if old, known := found[i]; i == nowhere || known && old.writes {
			return
		}
		if w := writes(); w || found[i].comm == "" {
			found[i] = use{owner{pid, commOf(pid), path}, w}
		}
	}
	never := func() bool { return false }
	for _, name := range []string{"cwd", "root"} {
		path, _ := os.Readlink(proc(pid, name))
		note(path, never)
	}
	eachDescriptor(pid, func(fd, path string) {
		note(path, func() bool { return isWritable(flagsIn(fdinfo(pid, fd))) })
	})
	_ = mappings.Each(pid, func(m mappings.Mapping) { note(m.Path, m.WritesFile) }) // one that has ended uses nothing
	return found
}

// eachDescriptor calls f with the number of each descriptor of a process, and with what it leads to. A host may have
// millions, so each costs one system call, which looks up one name.
func eachDescriptor(pid int, f func(fd, path string)) {
	dir, err := os.Open(proc(pid, "fd"))
	if err != nil {
		return // it has ended
	}
	defer dir.Close()
	names, _ := dir.Readdirnames(-1)
	var path [unix.PathMax]byte
	at := int(dir.Fd())
	for _, fd := range names {
		if n, err := unix.Readlinkat(at, fd, path[:]); err == nil {
			f(fd, string(path[:n]))
		}
	}
}

// flagsIn returns the flags of open(2) in a descriptor's fdinfo.
func flagsIn(info string) int {
	flags, _ := strconv.ParseUint(strings.Join(field(info, "flags"), ""), 8, 32)
	return int(flags)
}

func isWritable(flags int) bool { return flags&unix.O_ACCMODE != unix.O_RDONLY }
