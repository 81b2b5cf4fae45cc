package doctor

import (
	"slices"

	"drover/engine/taskstate"
	"drover/internal/errs"
	workerapi "drover/worker/api"
	"drover/worker/doctor/check"
)

// inspectTaskState looks for the state that CRIU neither saves nor refuses. It adds a suspect for what no restore can set,
// and records what a target needs for the rest.
func inspectTaskState(tree *check.Tree) error {
	if err := taskstate.Available(); err != nil {
		tree.Findings.Undecided("processes", "unread:task-state", "boot a kernel with BTF that lets the worker load BPF programs, or move it with --mode cold",
			"this host cannot tell whether it has protection keys, a Landlock sandbox or other state that CRIU would lose: %s", err)
		return nil
	}
	root, byPid := tree.Procs[0].Pid, map[int]*check.Process{}
	var pids []int
	for i, p := range tree.Procs {
		pids, byPid[p.Pid] = append(pids, p.Pid), &tree.Procs[i]
	}
	found, err := taskstate.Read(taskstate.Tree{Root: root, Pids: pids})
	if err != nil {
		return errs.Wrap(err, "read the state of its tasks")
	}
	blockers := map[*taskstate.Cause]*check.Blocker{}
	for _, r := range found.Refusals {
		if blockers[r.Cause] == nil {
			blockers[r.Cause] = &check.Blocker{Check: "processes", Detail: r.Detail, Fix: r.Fix}
		}
		tree.Suspects.Add(blockers[r.Cause], byPid[r.Pid].Owns(""), func() bool {
			now, _ := taskstate.Read(taskstate.Tree{Root: root, Pids: []int{r.Pid}}) // the dump reads it again
			return slices.Contains(now.Refusals, r)
		})
	}
	tree.Inv.Needs = append(tree.Inv.Needs, needsOf(found.Processes)...)
	return nil
}

// needsOf returns the entries of Inventory.Needs for the processes of a tree.
func needsOf(all []taskstate.Process) (needs []string) {
	add := func(need string, is bool) {
		if is && !slices.Contains(needs, need) {
			needs = append(needs, need)
		}
	}
	add(workerapi.TaskState, len(taskstate.Special(all)) > 0)
	for _, p := range all {
		add(workerapi.WriteExecDenied, p.DenyWriteExec != 0)
		add(workerapi.Merged, p.Merges)
		add(workerapi.Sealed, slices.ContainsFunc(p.Mappings, func(m taskstate.Mapping) bool { return m.Sealed }))
		add(workerapi.LimitedSpeculation, slices.ContainsFunc(p.Threads, taskstate.Thread.LimitsSpeculation))
	}
	return needs
}

// CheckSpeculation refuses a target that cannot protect a tree which has turned speculation off.
func (dst *processesTarget) CheckSpeculation(f *check.Findings, inv workerapi.Inventory) {
	if slices.Contains(inv.Needs, workerapi.LimitedSpeculation) && dst.alwaysSpeculates {
		f.Refuse("cpu", "boot this host without mitigations=off, or use --mode cold",
			"the service has turned speculation off (PR_SET_SPECULATION_CTRL), which the kernel here does not offer")
	}
}
