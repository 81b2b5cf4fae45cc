package doctor

import (
	"slices"
	"strconv"

	"drover/internal/linux/proc"
	"drover/worker/doctor/check"
)

// sharedParts lists what CRIU lets only threads share, each with its blocker. Separate processes may share their
// descriptor table, but none of these.
var sharedParts = []struct {
	part proc.Part
	*check.Blocker
}{
	{proc.Memory, &check.Blocker{
		Check:  "processes",
		Detail: "is no thread, and has its whole memory (CLONE_VM) in common with process ",
		Fix:    "try again when one of the two has ended, or move it with --mode cold",
	}},
	{proc.Directories, &check.Blocker{
		Check:  "processes",
		Detail: "is no thread, and has its working directory and umask (CLONE_FS) in common with process ",
		Fix:    "try again when one of the two has ended, or move it with --mode cold",
	}},
}

// suspectSharing adds a suspect if two processes share one of sharedParts.
func suspectSharing(tree *check.Tree) {
	for _, s := range sharedParts {
		a, b, found := processSharing(tree.Procs, s.part)
		if !found || tree.Suspects.Count(inVfork) > 0 { // that is the better reason
			continue
		}
		tree.Suspects.Add(s.Blocker, b.Owns(strconv.Itoa(a.InnerPid)), check.Recurs(func() bool {
			_, _, found := processSharing(tree.CurrentProcs(), s.part)
			return found
		}))
	}
}

// processSharing returns two processes that have a part in common, the ancestor first.
func processSharing(procs []check.Process, part proc.Part) (a, b check.Process, found bool) {
	procs = slices.DeleteFunc(slices.Clone(procs), func(p check.Process) bool { return p.State == "Z" || p.Kernel }) // they have no parts
	slices.SortStableFunc(procs, func(a, b check.Process) int { order, _ := proc.Compare(a.Pid, b.Pid, part); return order })
	for i := 1; i < len(procs); i++ {
		a, b = procs[i-1], procs[i]
		if order, known := proc.Compare(a.Pid, b.Pid, part); known && order == 0 && check.IsLiving(a.Pid) && check.IsLiving(b.Pid) {
			return a, b, true
		}
	}
	return a, b, false
}
