package proc

import (
	"fmt"
	"strings"
)

// StacksHeading begins the result of Stacks.
const StacksHeading = "\nWhere the processes were waiting:\n"

// Stacks describes where the threads of processes wait, for a log. Of a process's threads that wait alike, it describes the
// first.
func Stacks(pids []int) string {
	var out strings.Builder
	out.WriteString(StacksHeading)
	for _, pid := range pids {
		tids, _ := Threads(pid) // it may have ended
		fmt.Fprintf(&out, "process %d with %d threads: %q\n", pid, len(tids), StatusHead(pid).Value("Name"))
		seen := map[string]bool{}
		for _, tid := range tids {
			status := ThreadStatus(pid, tid)
			stack, _ := read(threadPath(pid, tid, "stack"), whole)
			if kind := status.Value("State") + stack; !seen[kind] {
				seen[kind] = true
				call, _ := read(threadPath(pid, tid, "syscall"), whole)
				fmt.Fprintf(&out, "thread %d (%d in its namespace): %s, tracer %d, call %s\n%s",
					tid, status.Last("NSpid"), status.Value("State"), status.Int("TracerPid"), strings.TrimSpace(call), stack)
			}
		}
	}
	return out.String()
}
