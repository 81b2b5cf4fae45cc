package doctor

import (
	"context"
	"os"
	"path"
	"slices"
	"strconv"
	"time"

	"drover/internal/errs"
	"drover/internal/linux/proc"
	"drover/internal/model/workload"
	"drover/worker/internal/files/discover"
	"drover/worker/internal/files/volumes"
	"drover/worker/internal/host/mounts"
)

// inFamily reports whether a path of the tree moves with a volume that is a single file beside it.
func inFamily(v workload.Volume, file string) bool {
	return v.Host == v.Inside && path.Dir(file) == path.Dir(v.Inside) && volumes.InFamily(v.Inside, file) && volumes.IsFile(v.Host)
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
		if pid, written := discover.PidIn(file); wrote(pid, written) && which(pid) {
			found[i] = append(found[i], use{owner{pid, commOf(pid), file}, false})
		}
	}
	return found, err
}

// wrote reports whether a process lived at a time.
func wrote(pid int, at time.Time) bool {
	const slack = 2 * time.Second
	p, err := proc.Stat(pid)
	return err == nil && !p.Zombie() && p.Age()+slack > time.Since(at)
}

// singleFiles lists the volumes that are single files, and refuses those that could not be mounted as they are now.
func (l *inspection) singleFiles(f *findings) {
	root := l.procs[0].pid
	for _, v := range l.spec.Volumes {
		if v.Shared || !volumes.IsFile(v.Host) {
			continue
		}
		l.inv.SingleFiles = append(l.inv.SingleFiles, v.Host)
		switch {
		case l.seen.seated:
			seen, _ := mounts.Of(strconv.Itoa(root)) // a tree that has ended has none
			if m, ok := seen.At(v.Inside); ok && m.Mountpoint == v.Inside {
				f.no("volumes", "have the unit name the directory that it is in, in ReadWritePaths= and the like",
					"the sandbox has a mount for the file %s, which another host cannot make before the file is there", v.Host)
				f.onlyLive()
			}
		case l.spec.Traits().Sandboxed && !v.Found:
			ours, err1 := os.Stat(v.Host)
			if its, err2 := os.Stat(proc.Path(root, "root") + v.Inside); err1 != nil || err2 != nil || !os.SameFile(ours, its) {
				f.no("volumes", "drover restart "+l.spec.Name, "%s was replaced on this host, and the workload still has the earlier file at %s", v.Host, v.Inside)
				f.onlyLive()
			}
		}
	}
}

// anyMember reports whether this host has any file of these volumes.
func anyMember(paths []string) bool {
	return slices.ContainsFunc(paths, func(volume string) bool { return anyExists(volumes.Members(volume)) })
}
