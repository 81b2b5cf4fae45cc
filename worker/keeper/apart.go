package keeper

import (
	"runtime"
	"unsafe"

	"golang.org/x/sys/unix"

	"drover/internal/linux/oldkernel"
)

// withoutSignals calls start on a thread whose children, and theirs, can signal only each other. A drill's copy of an
// adopted tree sees its host's processes, and may remember pids that belong to others here. Before Linux 6.12, or
// without Landlock, they are not confined.
func withoutSignals(start func() error) error {
	if oldkernel.Lacks(6, 12) {
		return start()
	}
	started := make(chan error, 1)
	go func() { // the thread stays locked, so that it ends with its goroutine
		runtime.LockOSThread()
		if unix.Gettid() == unix.Getpid() { // the main thread cannot exit: occupy it, and use another thread
			defer runtime.UnlockOSThread()
			started <- withoutSignals(start)
			return
		}
		rules := unix.LandlockRulesetAttr{Scoped: unix.LANDLOCK_SCOPE_SIGNAL}
		if fd, _, e := unix.Syscall(unix.SYS_LANDLOCK_CREATE_RULESET, uintptr(unsafe.Pointer(&rules)), unsafe.Sizeof(rules), 0); e == 0 {
			_, _, _ = unix.Syscall(unix.SYS_LANDLOCK_RESTRICT_SELF, fd, 0, 0)
			unix.Close(int(fd))
		}
		started <- start()
	}()
	return <-started
}
