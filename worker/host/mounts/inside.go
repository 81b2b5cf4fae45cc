package mounts

import (
	"runtime"
	"strconv"

	"golang.org/x/sys/unix"

	"drover/internal/errs"
)

// Inside runs f in the mount namespace of a process, on a thread that ends with f. Paths then begin at that namespace's
// root; descriptors that f opens stay usable. f must not start goroutines that count on the namespace. A child that was
// started with Pdeathsig may die of the thread's end.
func Inside(pid int, f func() error) error {
	done := make(chan error, 1)
	go func() { // the thread stays locked, so that it ends with its goroutine
		runtime.LockOSThread()
		if unix.Gettid() == unix.Getpid() { // /proc/self shows the main thread: occupy it, and use another thread
			defer runtime.UnlockOSThread()
			done <- Inside(pid, f)
			return
		}
		err := enter(pid)
		if err == nil {
			err = f()
		}
		done <- err
	}()
	return <-done
}

func enter(pid int) error {
	ns, err := unix.Open("/proc/"+strconv.Itoa(pid)+"/ns/mnt", unix.O_RDONLY|unix.O_CLOEXEC, 0)
	if err == nil {
		defer unix.Close(ns)
		if err = unix.Unshare(unix.CLONE_FS); err == nil {
			err = unix.Setns(ns, unix.CLONE_NEWNS)
		}
	}
	return errs.WrapAs(errs.Failed, err, "enter the mount namespace of process %d", pid)
}
