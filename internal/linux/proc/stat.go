package proc

import (
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sys/unix"
)

// Process is one process, as this host sees it.
type Process struct {
	Pid, Parent, Session int
	Group                int    // process group
	Comm                 string // its program's name, cut to 15 bytes; any byte may be in it
	State                string // one letter: R, S, D, T, t, Z, X, …
	TTY                  int    // device number of the controlling terminal, 0 if none
	Threads              int
	RSS                  int64  // bytes
	Birth                uint64 // start time in clock ticks since boot; detects pid reuse
	Stack                uint64 // the address at which its stack began; a fork has its parent's until it executes a program
	Kernel               bool   // a kernel thread
	IOWorker             bool   // a thread that the kernel has added to a process, for an io_uring

	CPU time.Duration // used in user and kernel mode
}

// Zombie reports whether the process has exited but was not reaped.
func (p Process) Zombie() bool { return p.State == "Z" || p.State == "X" }

// Stat reads a process's stat (proc_pid_stat(5), fs/proc/array.c). A missing process gives fs.ErrNotExist, or ESRCH
// while it is exiting.
func Stat(pid int) (Process, error) { return readStat(Path(pid, "stat")) }

// ThreadStat reads the stat of one thread. Unlike Stat, it does not make the kernel add up all threads.
func ThreadStat(pid, tid int) (Process, error) { return readStat(threadPath(pid, tid, "stat")) }

// HasThread reports whether the stat of any thread of a process satisfies the predicate.
func HasThread(pid int, is func(Process) bool) bool {
	tids, _ := Threads(pid)
	return slices.ContainsFunc(tids, func(tid int) bool {
		t, err := ThreadStat(pid, tid)
		return err == nil && is(t)
	})
}

func readStat(path string) (Process, error) {
	line, err := read(path, whole)
	if err != nil {
		return Process{}, err
	}
	p, ok := ParseStat(line)
	if !ok {
		return Process{}, fmt.Errorf("cannot understand %s", path)
	}
	return p, nil
}

// ParseStat parses a stat line. The name is in parentheses and may contain some, so the last one ends it.
func ParseStat(line string) (p Process, ok bool) {
	open, end := strings.IndexByte(line, '('), strings.LastIndexByte(line, ')')
	if open < 0 || end < open {
		return p, false
	}
	var f [26]string // from field 3
	rest := strings.TrimSpace(line[end+1:])
	for i := range f {
		f[i], rest, _ = strings.Cut(rest, " ")
	}
	if f[24-3] == "" {
		return p, false
	}
	number := func(field int) int64 {
		n, _ := strconv.ParseInt(f[field-3], 10, 64)
		return n
	}
	const kernelThread, ioWorker = 0x00200000, 0x10 // PF_KTHREAD and PF_IO_WORKER in linux/sched.h
	p = Process{
		Comm: line[open+1 : end], State: f[0], Parent: int(number(4)), Session: int(number(6)), TTY: int(number(7)),
		Kernel: number(9)&kernelThread != 0, Threads: int(number(20)), RSS: number(24) * int64(os.Getpagesize()),
	}
	p.Group, p.Stack = int(number(5)), uint64(number(28))
	p.IOWorker = number(9)&ioWorker != 0
	p.CPU = time.Duration(number(14)+number(15)) * tick
	p.Pid, _ = strconv.Atoi(strings.TrimSpace(line[:open]))
	var err error
	p.Birth, err = strconv.ParseUint(f[22-3], 10, 64)
	return p, p.Pid > 0 && err == nil
}

const tick = 10 * time.Millisecond // USER_HZ is 100

// Age returns how long ago the process was started.
func (p Process) Age() time.Duration {
	var up unix.Timespec
	_ = unix.ClockGettime(unix.CLOCK_BOOTTIME, &up)               // every supported kernel has this clock
	return time.Duration(up.Nano()) - time.Duration(p.Birth)*tick //nolint:gosec // ticks since the boot
}
