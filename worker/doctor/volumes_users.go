package doctor

import (
	"context"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/moby/sys/mountinfo"

	"drover/internal/errs"
	"drover/internal/linux/bpf"
	"drover/internal/linux/proc"
	"drover/worker/doctor/check"
	"drover/worker/files/volumes"
	"drover/worker/host/mounts"
)

// use is a process's use of a file below a directory. What is the file's path as the process sees it.
type use struct {
	check.Owner
	writes bool // open for writing, or mapped shared and writable
}

// usersOf finds the processes that have a file open or mapped, or their cwd or root, below each directory. It lists
// each process once per directory, preferring a file that it writes. It considers only the pids that which accepts.
func usersOf(ctx context.Context, dirs []mounts.Place, which func(pid int) bool) ([][]use, error) {
	found := make([][]use, len(dirs))
	if len(dirs) == 0 {
		return found, nil
	}
	pids, err := proc.All()
	if err != nil {
		return nil, err
	}
	views := map[string]*view{}
	for _, pid := range pids {
		if err := ctx.Err(); err != nil {
			return nil, err
		}
		if !which(pid) {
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

// view maps the paths of one mount namespace to the searched directories, which may be mounted elsewhere there.
type view struct {
	mounts  mounts.Table
	dirs    []mounts.Place
	known   map[string]int // path → index in dirs, or nowhere
	reaches bool           // one of its mounts shows a part of a directory
}

const nowhere = -1

// viewOf returns the view of a process's mount namespace, nil if the process is gone. Links in /proc show paths as this
// thread would see them; those of another namespace begin at the root of that.
func viewOf(pid int, dirs []mounts.Place, views map[string]*view) *view {
	ns := proc.Namespace(pid, "mnt")
	if v, ok := views[ns]; ok {
		return v
	}
	from := strconv.Itoa(pid)
	if ns == proc.Namespace(proc.ThisThread, "mnt") {
		from = "thread-self" // a process may be in a chroot
	}
	m, err := mounts.Of(from)
	if err != nil || ns == "" || len(m) == 0 {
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
		if at, found := v.mounts.Place(strings.TrimSuffix(path, check.DeletedMark)); found {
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
		if w := writes(); w || found[i].Comm == "" {
			found[i] = use{check.Owner{Pid: pid, Comm: check.CommOf(pid), What: path}, w}
		}
	}
	never := func() bool { return false }
	for _, name := range []string{"cwd", "root"} {
		path, _ := os.Readlink(proc.Path(pid, name))
		note(path, never)
	}
	for d := range bpf.NotConnections(pid) {
		note(d.Target(), func() bool { return check.IsWritable(proc.FDInfo(pid, d.FD).OpenFlags()) })
	}
	_ = proc.EachMapping(pid, func(m proc.Mapping) { note(m.Path, m.WritesFile) }) // one that has ended uses nothing
	return found
}

// usersOfVolumes is usersOf for volumes at these paths, which may be single files.
func usersOfVolumes(ctx context.Context, host mounts.Table, paths []string, which func(pid int) bool) ([][]use, error) {
	var places []mounts.Place
	var of []int
	for i, volume := range paths {
		for _, member := range volumes.Members(mounts.Resolve(volume)) {
			at, ok := host.Place(member)
			if !ok {
				return nil, errs.New(errs.Failed, "the mount that %s is on is not among this host's mounts", member)
			}
			places, of = append(places, at), append(of, i)
		}
	}
	uses, err := usersOf(ctx, places, which)
	found := make([][]use, len(paths))
	for i := range uses {
		found[of[i]] = append(found[of[i]], uses[i]...)
	}
	for i, file := range paths { // a process uses its pid file, also while that is closed
		if pid, written := volumes.PidIn(file); wrote(pid, written) && which(pid) {
			found[i] = append(found[i], use{check.Owner{Pid: pid, Comm: check.CommOf(pid), What: file}, false})
		}
	}
	return found, err
}

// wrote reports whether a living process was already running at a given time, and so may have written a pid file then.
func wrote(pid int, at time.Time) bool {
	const slack = 2 * time.Second
	p, err := proc.Stat(pid)
	return err == nil && !p.Zombie() && p.Age()+slack > time.Since(at)
}

// anyMember reports whether this host has any file of these volumes.
func anyMember(paths []string) bool {
	exists := func(path string) bool {
		_, err := os.Lstat(path)
		return !os.IsNotExist(err)
	}
	return slices.ContainsFunc(paths, func(volume string) bool { return slices.ContainsFunc(volumes.Members(volume), exists) })
}
