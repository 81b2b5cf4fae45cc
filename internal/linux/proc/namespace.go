package proc

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"time"

	"golang.org/x/sys/unix"
)

// Namespace returns the name of a process's namespace of a kind, such as "net:[4026531840]"; "" if it has ended.
func Namespace(pid int, kind string) string {
	name, _ := os.Readlink(Path(pid, "ns/"+kind))
	return name
}

// InNamespace reports whether all processes that still live are in the namespace of that kind and name.
func InNamespace(pids []int, kind, name string) bool {
	return !slices.ContainsFunc(pids, func(pid int) bool {
		other := Namespace(pid, kind)
		return other != "" && other != name
	})
}

// ClockOffset returns what a process's time namespace adds to the clock "monotonic" or "boottime"
// (time_namespaces(7)).
func ClockOffset(pid int, clock string) time.Duration {
	text, _ := read(Path(pid, "timens_offsets"), whole)
	_, line, _ := strings.Cut(text, clock)
	var s, ns int64
	_, _ = fmt.Sscan(line, &s, &ns) // a kernel without time namespaces adds nothing
	return time.Duration(s)*time.Second + time.Duration(ns)
}

// SharesMemory reports whether two processes have one address space, as they have during vfork(2).
func SharesMemory(a, b int) bool {
	order, known := Compare(a, b, Memory)
	return known && order == 0
}

// RunsMemfd reports whether the program of a process is a memfd.
func RunsMemfd(pid int) bool {
	program, _ := os.Readlink(Path(pid, "exe")) // a zombie has none
	return strings.HasPrefix(program, "/memfd:")
}

// Part is a kernel resource that processes can share, as kcmp(2) numbers them.
type Part uintptr

// The types of kcmp(2).
const (
	Memory      Part = 1
	Files       Part = 2 // the table of descriptors
	Directories Part = 3 // the root, the working directory and the umask
	UndoList    Part = 6 // what SEM_UNDO has to undo
)

// Compare orders two threads by the identity of a kernel resource, with kcmp(2). order is 0 if they share the resource
// or both lack it. known is false if the comparison fails, for example because a thread has exited.
func Compare(a, b int, part Part) (order int, known bool) {
	result, _, errno := unix.Syscall6(unix.SYS_KCMP, uintptr(a), uintptr(b), uintptr(part), 0, 0, 0)
	if errno != 0 || result > 2 {
		return 0, false
	}
	return []int{0, -1, 1}[result], true
}

// Cgroup returns the cgroup v2 path of a process that is named as in /proc, relative to the mount point. It returns ""
// if the process is in none.
func Cgroup(process string) (string, error) {
	text, err := read("/proc/"+process+"/cgroup", whole)
	for line := range strings.Lines(text) {
		if path, ok := strings.CutPrefix(line, "0::"); ok {
			// A cgroup that was removed under a zombie is shown with this suffix.
			return strings.TrimSuffix(strings.TrimSpace(path), " (deleted)"), nil
		}
	}
	return "", err
}

// CgroupsV1 lists a process's cgroups in the hierarchies of cgroup v1 that have controllers, as "controllers:path".
func CgroupsV1(pid int) (all []string) {
	text, _ := read(Path(pid, "cgroup"), whole)
	for line := range strings.SplitSeq(text, "\n") {
		if _, group, ok := strings.Cut(line, ":"); ok && !strings.HasPrefix(group, ":") && !strings.HasPrefix(group, "name=") {
			all = append(all, group)
		}
	}
	return all
}
