package attached

import (
	"os"
	"slices"
	"strings"

	"drover/internal/linux/proc"
	"drover/internal/model/workload"
	workerapi "drover/worker/api"
	"drover/worker/files/startfiles"
	"drover/worker/records"
)

// An interpreter keeps no script open, so the doctor's search for open files misses the programs that run from a
// directory. These checks go by command lines.

// tie puts two workloads that use a directory into one set. The advice begins with first, which may be "".
func (f *findings) tie(name, other, dir, first string) {
	f.add(workerapi.CheckSet, first+"move both together, by --with", "%s and %s both use %s, which may hold data", min(name, other), max(name, other), dir).With = other
}

// addSharedVolumes ties r's workload to those that run from one of its volumes, and to those from whose volume it runs.
func (f *findings) addSharedVolumes(r records.Record, others []records.Record) {
	name := r.Spec.Name
	for _, dir := range applicationVolumes(r.Spec) {
		for _, other := range runningFrom(dir, others) {
			f.tie(name, other.Spec.Name, dir, other.Spec.AgainWith([]string{dir})+"; ")
		}
	}
	for _, other := range others {
		for _, dir := range applicationVolumes(other.Spec) {
			if !runsFrom(r, dir) {
				continue
			}
			fix := r.Spec.AgainWith([]string{dir})
			f.refuseMove(fix, "%s runs from %s, which is a volume of %s, and would arrive without it", name, dir, other.Spec.Name).With = other.Spec.Name
			if hasTree(other) {
				f.tie(name, other.Spec.Name, dir, fix+"; ")
			}
		}
	}
}

// applicationVolumes returns the volumes that are whole directories of applications.
func applicationVolumes(spec workload.Spec) []string {
	return slices.DeleteFunc(slices.Clone(spec.Carried()), func(dir string) bool { return startfiles.ApplicationDir(dir) != dir })
}

func hasTree(r records.Record) bool { return r.Alive() && r.State != workload.Fenced }

func runningFrom(dir string, all []records.Record) []records.Record {
	return slices.DeleteFunc(slices.Clone(all), func(r records.Record) bool { return !hasTree(r) || !runsFrom(r, dir) })
}

// runsFrom reports whether a tree's working directory or command line is in a directory that is no volume of its own.
func runsFrom(r records.Record, dir string) bool {
	isInside := func(at string) bool { return startfiles.Within([]string{dir}, at) }
	covers := func(v workload.Volume) bool { return startfiles.Within([]string{v.Host, v.Inside}, dir) }
	if r.Spec.Traits().OwnRoot || slices.ContainsFunc(r.Spec.Volumes, covers) {
		return false
	}
	cwd, _ := os.Readlink(proc.Path(r.Pid, "cwd")) // a tree that has ended uses nothing
	return isInside(cwd) || slices.ContainsFunc(commandOf(r.Pid), isInside)
}

func commandOf(pid int) []string {
	line, _ := proc.Head(pid, "cmdline") // a process that has ended has none
	return strings.Split(string(line), "\x00")
}

// addReplacedCode refuses a target on which a volume would replace the script of a running program. here lists the host's
// workloads.
func (f *findings) addReplacedCode(spec workload.Spec, here []records.Record) {
	dirs := applicationVolumes(spec)
	if len(dirs) == 0 {
		return
	}
	pids, _ := proc.All() // the other checks fail without /proc
	for _, pid := range pids {
		script := startfiles.ScriptOf(commandOf(pid))
		if !startfiles.Within(dirs, script) || !seesSameFile(pid, script) || slices.ContainsFunc(here, func(r records.Record) bool {
			return r.State == workload.Fenced && slices.Contains(r.Pids(), pid)
		}) {
			continue
		}
		f.refuseMove("choose another target, or end that program and save its files", "a volume of %s would replace %s, which process %d runs here",
			spec.Name, script, pid).InPoints = false
		return
	}
}

// seesSameFile reports whether a path means the same file to a process as to its host.
func seesSameFile(pid int, at string) bool {
	ours, err := os.Stat(at)
	theirs, failed := os.Stat(proc.Path(pid, "root") + at)
	return err == nil && failed == nil && os.SameFile(ours, theirs)
}
