package doctor

import (
	"context"
	"os"
	"slices"
	"strings"

	"drover/internal/linux/bpf"
	"drover/internal/linux/proc"
	"drover/internal/linux/socktab"
	"drover/worker/doctor/check"
	"drover/worker/files/volumes"
	"drover/worker/host/mounts"
)

// foreignUsers is like usersOf, but also finds users with no open file in the directory: processes with a socket bound
// there, and programs known to open files there briefly.
func foreignUsers(ctx context.Context, dirs []string, which func(pid int) bool) ([][]use, error) {
	if !anyMember(dirs) {
		return make([][]use, len(dirs)), nil
	}
	host, err := mounts.Own()
	if err != nil {
		return nil, err
	}
	var pids []int
	found, err := usersOfVolumes(ctx, host, dirs, func(pid int) bool {
		if !which(pid) {
			return false
		}
		pids = append(pids, pid)
		return true
	})
	if err != nil {
		return nil, err
	}
	bound := map[string]map[string]string{} // by network namespace
	for _, pid := range pids {
		ns := proc.Namespace(pid, "net")
		if ns != "" && bound[ns] == nil {
			bound[ns] = socketsIn(pid, dirs)
		}
		comm, sockets := check.CommOf(pid), heldOf(pid, bound[ns])
		for i, dir := range dirs {
			listens := slices.ContainsFunc(sockets, func(s string) bool { return mounts.Below(dir, s) })
			if (listens || volumes.Visits(comm, dir)) && seesOurs(pid, dir) {
				found[i] = append(found[i], use{check.Owner{Pid: pid, Comm: comm, What: dir}, true})
			}
		}
	}
	return found, ctx.Err()
}

// socketsIn maps "socket:[inode]" to the path of each unix socket that is bound in one of dirs, in a process's network
// namespace. It returns nil if the process has exited.
func socketsIn(pid int, dirs []string) map[string]string {
	bound, err := socktab.BoundUnix(pid)
	if err != nil {
		return nil
	}
	found := map[string]string{}
	for _, s := range bound {
		if !strings.HasPrefix(s.Name, "/") {
			continue
		}
		path := mounts.Resolve(s.Name)
		if slices.ContainsFunc(dirs, func(dir string) bool { return mounts.Below(dir, path) }) {
			found[check.SocketName(s.Inode)] = path
		}
	}
	return found
}

// heldOf returns the paths of the sockets, out of a result of socketsIn, that a process has open.
func heldOf(pid int, sockets map[string]string) (paths []string) {
	if len(sockets) == 0 {
		return nil
	}
	for d := range bpf.NotConnections(pid) {
		if path := sockets[d.Object()]; path != "" {
			paths = append(paths, path)
		}
	}
	return paths
}

// seesOurs reports whether a path leads to the same directory for a process as for the worker.
func seesOurs(pid int, dir string) bool {
	ours, err1 := os.Stat(dir)
	its, err2 := os.Stat(proc.Path(pid, "root") + dir)
	return err1 == nil && err2 == nil && os.SameFile(ours, its)
}
