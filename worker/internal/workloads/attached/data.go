package attached

import (
	"cmp"
	"path"
	"slices"
	"time"

	"drover/internal/errs"
	"drover/internal/linux/proc"
	"drover/internal/model/workload"
	"drover/worker/internal/files/startfiles"
	"drover/worker/internal/state/records"
)

// Many programs keep data beside their code. That moves with the start files if those come along. Otherwise the program
// would go on with the target's older data, so a move carries a sample of it, and is refused if that differs.

// startOf returns when a tree has started. started is what its record says, or zero.
func startOf(pid int, started time.Time) time.Time {
	running, _ := proc.Stat(pid) // the doctor notices a tree that has ended
	return time.Now().Add(-max(running.Age(), time.Since(cmp.Or(started, time.Now()))))
}

// addData reports the data in the directories of a workload's code, and of the other workloads that run from there.
func (f *findings) addData(v survey, files startfiles.Set, data startfiles.Data, others []records.Record) {
	for _, dir := range v.Applications {
		paths, fix := data.Sample.Below(dir).Paths(), "if it writes them, "+v.spec.AgainWith([]string{dir})
		switch {
		case len(paths) == 0:
			continue
		case files.Lists(dir):
			f.add(filesCheck, fix, "%s moves as code, only up to 4 MiB and with a longer pause if it changes; it may hold data: %s", dir, some(paths))
		default:
			f.undecided(dataCheck, "stays:"+dir, fix, "neither a move nor a restore point takes %s, which may hold data: %s", dir, some(paths))
		}
		for _, other := range runningFrom(dir, others) {
			f.tie(v.Name, other.Spec.Name, dir, "")
		}
	}
	if len(data.Logs) > 0 {
		f.add(filesCheck, "if they are to move, "+v.spec.AgainWith([]string{path.Dir(data.Logs[0])}), "these logs stay on this host: %s", some(data.Logs))
	}
}

// checkData fails if this host would keep other data than a bundle's sample. all is the bundle's plan.
func checkData(spec workload.Spec, b Bundle, all []startfiles.Difference) error {
	for _, root := range b.Files.Roots {
		obstacle := root.Stays
		if i := slices.IndexFunc(all, func(d startfiles.Difference) bool { return d.Root.Path == root.Path }); i >= 0 {
			obstacle = all[i].Obstacle
		}
		if obstacle == "" || !spec.FindVolumes {
			continue
		}
		var paths []string
		for _, d := range (startfiles.Host{}).Compare(b.Data.Below(root.Path).Roots) {
			paths = append(paths, d.Root.Path)
		}
		if len(paths) == 0 {
			continue
		}
		fix := "clear that obstacle, or choose another target"
		if root.Stays != "" {
			fix = spec.AgainWith([]string{root.Path})
		}
		return errs.New(errs.Refused, "%s would go on without what was written to %s, because %s is not replaced: %s", spec.Name, some(paths), root.Path, obstacle).
			WithNext("%s; or, for each host to keep its own, %s", fix, keepOwn(spec, root.Path))
	}
	return nil
}
