package settings

import (
	"runtime"
	"slices"
	"testing"

	"golang.org/x/sys/unix"
)

func TestAThreadsMemoryPolicyIsNamed(t *testing.T) {
	runtime.LockOSThread() // the thread ends with the test
	const local = 4        // MPOL_LOCAL
	_, _, errno := unix.Syscall(unix.SYS_SET_MEMPOLICY, local, 0, 0)
	for _, ofAll := range []bool{false, true} {
		if got := memoryPolicies(unix.Gettid(), ofAll); slices.Contains(got, "NUMA policy local") != (errno == 0) {
			t.Errorf("the kernel says %v, and the policies are %q", errno, got)
		}
	}
}

func TestOnlyClampsThatWereSetCount(t *testing.T) {
	for a, want := range map[unix.SchedAttr]bool{
		{}: false, {Util_max: 1024}: false, {Policy: unix.SCHED_FIFO, Util_min: 1024, Util_max: 1024}: false,
		{Util_max: 512}: true, {Util_min: 100, Util_max: 1024}: true,
	} {
		if isClamped(&a) != want {
			t.Errorf("%+v: want %t", a, want)
		}
	}
}
