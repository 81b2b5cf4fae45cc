package criu

import (
	"bytes"
	"fmt"
	"math"
	"slices"
	"unsafe"

	"golang.org/x/sys/unix"

	"drover/engine"
	"drover/engine/image"
	"drover/engine/iouring"
	"drover/internal/errs"
	"drover/internal/linux/proc"
	"drover/internal/parallel"
)

// A process with a seccomp filter may not suspend or read the filters of others (check_ptrace_options and
// seccomp_get_filter in Linux), and a CRIU with an interceptor has a filter. drover's own filter on trees (engine/iouring)
// needs neither: it allows every call that CRIU makes inside a tree, and drover writes its image. So CRIU is told that
// the filter is suspended and that there is none to read.

// mostFilters returns the largest number of seccomp filters on any thread of a tree.
func mostFilters(t engine.Tree) int { return mostFiltersShown(t, nil) }

// mostFiltersShown skips hidden tasks, each of which has the filters of one that is shown.
func mostFiltersShown(t engine.Tree, hidden *hiddenTasks) int {
	var threads []int
	for _, pid := range slices.DeleteFunc(proc.Tree(t.Pid, t.Cgroup), hidden.hides) {
		tids, _ := proc.Threads(pid) // a process that has ended has none
		threads = append(threads, slices.DeleteFunc(tids, hidden.hides)...)
	}
	filters, _ := parallel.Map(threads, func(tid int) (int, error) { return filtersIn(proc.Status(tid)), nil })
	return slices.Max(append(filters, 0))
}

// filtersIn returns the number of filters in a thread's status (proc_pid_status(5)). It returns math.MaxInt for strict
// mode, or if the kernel does not report the number.
func filtersIn(status proc.Fields) int {
	if status.Int("Seccomp") == 0 {
		return 0
	}
	if n := status.Int("Seccomp_filters"); n > 0 {
		return n
	}
	return math.MaxInt
}

// hideFilters installs a seccomp filter on the calling thread, which a CRIU started from it inherits. The filter fakes
// two ptrace results: suspending seccomp succeeds (ptrace_suspend_seccomp in compel/src/lib/ptrace.c), and a thread has
// no filter to read (collect_filter in criu/seccomp.c).
func hideFilters() error {
	const load, equal, end = unix.BPF_LD | unix.BPF_W | unix.BPF_ABS, unix.BPF_JMP | unix.BPF_JEQ | unix.BPF_K, unix.BPF_RET | unix.BPF_K
	const has = unix.BPF_JMP | unix.BPF_JSET | unix.BPF_K
	const request, data = 16, 16 + 3*8 // the lower halves of args[0] and args[3]
	filter := []unix.SockFilter{
		{Code: load, K: 0}, // nr
		{Code: equal, K: unix.SYS_PTRACE, Jf: 7},
		{Code: load, K: request},
		{Code: equal, K: unix.PTRACE_SECCOMP_GET_FILTER, Jt: 4},
		{Code: equal, K: unix.PTRACE_SETOPTIONS, Jf: 4},
		{Code: load, K: data},
		{Code: has, K: unix.PTRACE_O_SUSPEND_SECCOMP, Jf: 2}, // its other options vary, and CRIU also sets them separately
		{Code: end, K: unix.SECCOMP_RET_ERRNO},
		{Code: end, K: unix.SECCOMP_RET_ERRNO | uint32(unix.ENOENT)},
		{Code: end, K: unix.SECCOMP_RET_ALLOW},
	}
	prog := unix.SockFprog{Len: uint16(len(filter)), Filter: &filter[0]}
	if _, _, e := unix.Syscall(unix.SYS_SECCOMP, unix.SECCOMP_SET_MODE_FILTER, unix.SECCOMP_FILTER_FLAG_SPEC_ALLOW, uintptr(unsafe.Pointer(&prog))); e != 0 {
		return fmt.Errorf("answer CRIU's questions about seccomp filters: %w", e)
	}
	return nil
}

// onlyOwnFilter fails if the frozen tree has added a seccomp filter since CRIU was started. CRIU would run code in the
// tree without suspending that filter.
func onlyOwnFilter(t engine.Tree, hidden *hiddenTasks) error {
	if mostFiltersShown(t, hidden) <= 1 {
		return nil
	}
	return errs.New(errs.Failed, "dump pid %d: it set a seccomp filter while it was about to be dumped: %w", t.Pid, engine.ErrMoment).
		WithNext("try again: the dump then begins with the filter known")
}

// describeFilter writes the image of drover's filter into a finished dump.
func describeFilter(dir string) error {
	filter := iouring.Filter()
	return image.AddFilter(dir, bytes.Clone(bytesOf(&filter[0], len(filter))))
}
