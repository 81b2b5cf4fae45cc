package doctor

import (
	"slices"
	"strconv"

	"drover/internal/linux/proc"
)

// CRIU dumps processes that share their descriptors, but none that share one of these without being threads.
var sharedParts = []struct {
	part proc.Part
	*hindrance
}{
	{proc.Memory, &hindrance{"processes", "is no thread, and has its whole memory (CLONE_VM) in common with process ",
		"try again when one of the two has ended, or move it with --mode cold"}},
	{proc.Directories, &hindrance{"processes", "is no thread, and has its working directory and umask (CLONE_FS) in common with process ",
		"try again when one of the two has ended, or move it with --mode cold"}},
}

// suspectSharing looks for two processes that have in common what only threads may.
func (l *inspection) suspectSharing() {
	for _, s := range sharedParts {
		a, b, found := sharing(l.procs, s.part)
		if !found || l.suspected[inVfork] > 0 { // that is the better reason
			continue
		}
		l.suspect(s.hindrance, b.has(strconv.Itoa(a.inside)), recurs(func() bool {
			_, _, found := sharing(l.now(), s.part)
			return found
		}))
	}
}

// sharing returns two processes that have a part in common, the ancestor first.
func sharing(procs []process, part proc.Part) (a, b process, found bool) {
	procs = slices.DeleteFunc(slices.Clone(procs), func(p process) bool { return p.state == "Z" || p.kernel }) // they have no parts
	slices.SortStableFunc(procs, func(a, b process) int { order, _ := proc.Compare(a.pid, b.pid, part); return order })
	for i := 1; i < len(procs); i++ {
		a, b = procs[i-1], procs[i]
		if order, known := proc.Compare(a.pid, b.pid, part); known && order == 0 && isProcess(a.pid) && isProcess(b.pid) {
			return a, b, true
		}
	}
	return a, b, false
}
