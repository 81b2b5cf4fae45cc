package doctor

import (
	"path/filepath"
	"slices"

	"golang.org/x/sys/unix"

	"drover/internal/linux/bpf"
	"drover/internal/linux/proc"
	"drover/internal/model/workload"
	workerapi "drover/worker/api"
	"drover/worker/doctor/check"
	"drover/worker/files/volumes"
	"drover/worker/host/mounts"
)

// sharersOf returns the other workloads with which a directory could move in a set; see volumes.Common. They have a
// volume there, or will detect one because they write there. uses are those of the directory.
func sharersOf(name, dir string, here []workload.Status, m mounts.Table, uses []use) (all []workload.Status) {
	plain := func(dir string) bool { return mounts.Resolve(dir) == filepath.Clean(dir) && !volumes.IsFile(dir) }
	for _, w := range here {
		// A volume that overlaps dir prevents a joint move if it is :shared, is mounted inside dir, is a file or behind a
		// symbolic link, or overlaps dir only through a mount.
		blocks := func(v workload.Volume) bool {
			one := w.Spec
			one.Volumes = []workload.Volume{v}
			mountedIn := v.Inside != v.Host && mounts.Below(dir, filepath.Join("/", w.Spec.Rootfs, v.Inside))
			return volumes.Meets(m, one, dir) && (v.Shared || mountedIn || !plain(v.Host) || !volumes.Nested(filepath.Clean(v.Host), filepath.Clean(dir)))
		}
		if w.Name == name || !mayMove(w) || !plain(dir) || slices.ContainsFunc(w.Spec.Volumes, blocks) {
			continue
		}
		if volumes.Meets(m, w.Spec, dir) || detects(w, dir, uses) {
			all = append(all, w)
		}
	}
	return all
}

// detects reports whether a workload will detect a directory, or one in it, because it writes there.
func detects(w workload.Status, dir string, uses []use) bool {
	if len(uses) == 0 || !discoversVolumes(w.Spec) || !workload.MayHoldData(dir) {
		return false
	}
	foreign := check.Outside(w)
	return slices.ContainsFunc(uses, func(u use) bool { return u.writes && u.What != dir && !foreign(u.Pid) }) // a socket is no sign
}

// mayMove reports whether a workload has a tree that is this host's.
func mayMove(w workload.Status) bool {
	return w.Pid != 0 && w.Cgroup != "" && check.Alive(w.State) && w.State != workload.Fenced
}

// withoutSharers removes the sharers from a list of workloads, and their processes from a list of uses.
func withoutSharers(sharers, here []workload.Status, uses []use) ([]workload.Status, []use) {
	for _, w := range sharers {
		here = slices.DeleteFunc(slices.Clone(here), func(o workload.Status) bool { return o.Name == w.Name })
		foreign := check.Outside(w)
		uses = slices.DeleteFunc(uses, func(u use) bool { return !foreign(u.Pid) })
	}
	return here, uses
}

// commonFIFO returns a named pipe that both these processes and a workload have open, or "".
func commonFIFO(pids []int, w workload.Status) string {
	fifos := func(pids []int) map[check.Inode]string {
		all := map[check.Inode]string{}
		for d := range bpf.NotConnections(pids...) {
			var st unix.Stat_t
			if d.Object() == "" && unix.Fstatat(d.Dir, d.Name, &st, 0) == nil && st.Mode&unix.S_IFMT == unix.S_IFIFO {
				all[check.Inode{Dev: st.Dev, Ino: st.Ino}] = d.Target()
			}
		}
		return all
	}
	theirs := fifos(proc.InCgroup(w.Cgroup))
	for id, path := range fifos(pids) {
		if theirs[id] != "" {
			return path
		}
	}
	return ""
}

// checkCommonVolumes requires that workloads with a volume in common move together. It removes those workloads and
// their processes from all, so that later checks do not report them as conflicts.
func checkCommonVolumes(tree *check.Tree, all []volumeFacts, here []workload.Status) error {
	m, err := mounts.Own()
	if err != nil {
		return err
	}
	for i, v := range all {
		sharers := sharersOf(tree.Spec.Name, v.dir, here, m, v.users)
		var rest []workload.Status
		rest, all[i].users = withoutSharers(sharers, here, v.users)
		all[i].others = neighbours(tree.Spec.Name, v.dir, rest, m)
		for _, w := range sharers {
			// The warning puts both workloads into one set. With lifts the refusal if both do move.
			f := &check.Findings{Host: tree.Inv.Host}
			f.Warn(workerapi.CheckSet, "move both to the same host", "%s and %s have a volume in common", min(tree.Spec.Name, w.Name), max(tree.Spec.Name, w.Name))
			f.Refuse("volumes", "move it together with "+w.Name+", by --with", "the directory of volume %s also has a volume of service %s", v.dir, w.Name)
			for i := range f.List {
				f.List[i].With = w.Name
			}
			if fifo := commonFIFO(tree.Pids(), w); fifo != "" {
				f.Refuse("pipes", "close it in one of them before the move", "service %s has the FIFO %s open too, whose data would arrive twice", w.Name, fifo)
			}
			for _, finding := range f.List {
				if !slices.Contains(tree.Findings.List, finding) {
					tree.Findings.List = append(tree.Findings.List, finding)
				}
			}
		}
	}
	return nil
}
