package inject

import (
	"bytes"
	"cmp"
	"os"
	"strconv"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"
)

// pidCounter is ns_last_pid of this process's pid namespace. The next task gets the first free id above it.
type pidCounter struct {
	*os.File
	fd   uintptr // File.Fd would enter Go's scheduler
	cpus *spinners
}

// lockWithin bounds the wait for the counter's lock, which any user can take.
const lockWithin = 200 * time.Millisecond

// openPidCounter opens the counter, and locks it until Close. Another restore might otherwise read it while it is low,
// and put that value back for good.
func openPidCounter(cpus *spinners) (pidCounter, error) {
	f, err := os.OpenFile("/proc/sys/kernel/ns_last_pid", os.O_RDWR, 0)
	if err != nil {
		return pidCounter{}, err
	}
	c := pidCounter{f, f.Fd(), cpus}
	cpus.awaitStart()
	for begun := time.Now(); unix.Flock(int(c.fd), unix.LOCK_EX|unix.LOCK_NB) != nil && time.Since(begun) < lockWithin; {
		nap()
	}
	return c, nil
}

// The counter is polled this often without a pause, and then at an interval.
const busyPolls, pollInterval = 500, 50 * time.Microsecond

// assign resumes a traced thread that is stopped at the entry to a clone, so that the new task gets the id want, unless
// another program gets past the spinners. The thread must be in a hurry. assign does not wait for its next stop.
//
// The counter is put back as soon as the kernel has assigned an id. The rest of a clone waits for tens of milliseconds
// while any process changes its cgroup, and other programs would take the ids that follow want meanwhile.
//
// It uses raw system calls, because Go's scheduler might otherwise start a thread that takes the id.
func (c pidCounter) assign(tid, want int) error {
	low, before, now := []byte(strconv.Itoa(want-1)+"\n"), make([]byte, 16), make([]byte, 16)
	defer hurry(0)()
	c.cpus.occupy()
	defer c.cpus.release()
	before, failed := c.call(unix.SYS_PREAD64, before)
	if failed == 0 {
		_, failed = c.call(unix.SYS_PWRITE64, low)
	}
	if failed != 0 {
		return failed
	}
	_, _, failed = unix.RawSyscall6(unix.SYS_PTRACE, unix.PTRACE_SYSCALL, uintptr(tid), 0, 0, 0, 0)
	for polls := 0; failed == 0; polls++ {
		if text, _ := c.call(unix.SYS_PREAD64, now); !bytes.Equal(text, low) || hasEvent(tid) {
			break
		}
		if polls < busyPolls {
			_, _, _ = unix.RawSyscall(unix.SYS_SCHED_YIELD, 0, 0, 0)
		} else {
			_, _, _ = unix.RawSyscall(unix.SYS_NANOSLEEP, uintptr(unsafe.Pointer(&unix.Timespec{Nsec: int64(pollInterval)})), 0, 0)
		}
	}
	if _, notBack := c.call(unix.SYS_PWRITE64, before); failed != 0 || notBack != 0 {
		return cmp.Or(failed, notBack)
	}
	return nil
}

// call reads or writes the counter, and returns the part of text that it has used.
func (c pidCounter) call(nr uintptr, text []byte) ([]byte, unix.Errno) {
	n, _, failed := unix.RawSyscall6(nr, c.fd, uintptr(unsafe.Pointer(&text[0])), uintptr(len(text)), 0, 0, 0)
	if failed != 0 {
		return nil, failed
	}
	return text[:n], 0
}

// hasEvent reports whether a traced thread has stopped or ended, and leaves that event to the next wait.
func hasEvent(tid int) bool {
	var info unix.Siginfo
	const options = unix.WEXITED | unix.WSTOPPED | unix.WNOHANG | unix.WNOWAIT | unix.WALL
	_, _, failed := unix.RawSyscall6(unix.SYS_WAITID, unix.P_PID, uintptr(tid), uintptr(unsafe.Pointer(&info)), options, 0, 0)
	return failed != 0 || info.Signo != 0
}

// hurried is the priority of hurry. It is above that of inRealTime, in which another injector may start threads.
var hurried = unix.SchedAttr{Size: unix.SizeofSchedAttr, Policy: unix.SCHED_RR, Priority: 2, Flags: unix.SCHED_FLAG_RESET_ON_FORK}

// hurry gives a thread a real-time priority, so that other programs have little time to take an id. tid 0 is the calling
// thread. Without the permission it stays as it is. back undoes it.
func hurry(tid int) (back func()) {
	set := func(to *unix.SchedAttr) unix.Errno {
		_, _, failed := unix.RawSyscall(unix.SYS_SCHED_SETATTR, uintptr(tid), uintptr(unsafe.Pointer(to)), 0)
		return failed
	}
	was, err := unix.SchedGetAttr(tid, 0)
	if err != nil || set(&hurried) != 0 {
		return func() {}
	}
	return func() { _ = set(was) } // it may have been killed
}
