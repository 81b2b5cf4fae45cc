package main

import (
	"fmt"
	"math/rand/v2"
	"os"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"
)

var timers = []kind{
	{"periodic timerfd that has expired", func(d *rand.Rand) {
		timerfd(unix.CLOCK_MONOTONIC, 0, 1, oneOf(d, time.Millisecond, 10*time.Millisecond))
	}},
	{"slow periodic timerfd that has expired", func(*rand.Rand) { timerfd(unix.CLOCK_MONOTONIC, 0, 1, 24*time.Hour) }},
	{"timerfd that has expired", func(*rand.Rand) { timerfd(unix.CLOCK_BOOTTIME, 0, 1, 0) }},
	{"timerfd", func(d *rand.Rand) {
		timerfd(oneOf(d, unix.CLOCK_MONOTONIC, unix.CLOCK_REALTIME), 0, 24*time.Hour, time.Hour)
	}},
	{"absolute timerfd", func(*rand.Rand) { timerfd(unix.CLOCK_MONOTONIC, unix.TFD_TIMER_ABSTIME, 24*time.Hour, 0) }},
	{"timerfd for a time of day", func(d *rand.Rand) {
		timerfd(unix.CLOCK_REALTIME, unix.TFD_TIMER_ABSTIME|oneOf(d, 0, unix.TFD_TIMER_CANCEL_ON_SET), 24*time.Hour, 0)
	}},
	{"absolute timerfd that was disarmed", func(*rand.Rand) { timerfd(unix.CLOCK_MONOTONIC, unix.TFD_TIMER_ABSTIME, 0, 0) }},
	{"POSIX timer", func(d *rand.Rand) {
		id := new(int32)
		call(unix.SYS_TIMER_CREATE, uintptr(oneOf(d, unix.CLOCK_MONOTONIC, unix.CLOCK_REALTIME)), 0, pinned(id))
		call(unix.SYS_TIMER_SETTIME, uintptr(*id), 0, pinned(&unix.ItimerSpec{Value: unix.Timespec{Sec: 86400}}))
	}},
}

func timerfd(clock, flags int, in, every time.Duration) {
	var now unix.Timespec
	if flags&unix.TFD_TIMER_ABSTIME != 0 && in != 0 {
		must(unix.ClockGettime(int32(clock), &now))
	}
	spec := unix.ItimerSpec{Value: unix.NsecToTimespec(now.Nano() + int64(in)), Interval: unix.NsecToTimespec(int64(every))}
	must(unix.TimerfdSettime(got(unix.TimerfdCreate(clock, unix.TFD_NONBLOCK)), flags, &spec, nil))
}

// kept holds what system calls were pointed to.
var kept []any

// pinned returns the address of a value, which then lies on the heap for good.
func pinned[T any](v *T) uintptr {
	kept = append(kept, v)
	return uintptr(unsafe.Pointer(v))
}

var memory = []kind{
	advised("not inherited", unix.MADV_DONTFORK), advised("not in a core dump", unix.MADV_DONTDUMP),
	advised("wiped by a fork", unix.MADV_WIPEONFORK), advised("in huge pages", unix.MADV_HUGEPAGE),
	advised("not in huge pages", unix.MADV_NOHUGEPAGE), advised("read at random", unix.MADV_RANDOM),
	advised("read in sequence", unix.MADV_SEQUENTIAL),
	{"locked memory", func(d *rand.Rand) { must(unix.Mlock(anonymous(d, unix.MAP_PRIVATE))) }},
	{"guarded memory", func(d *rand.Rand) { must(unix.Mprotect(anonymous(d, unix.MAP_PRIVATE)[4096:8192], unix.PROT_NONE)) }},
	{"memory without reservation", func(d *rand.Rand) { anonymous(d, unix.MAP_PRIVATE|unix.MAP_NORESERVE) }},
	{"shared memory", func(d *rand.Rand) { anonymous(d, unix.MAP_SHARED) }},
}

func anonymous(d *rand.Rand, flags int) []byte {
	m := got(unix.Mmap(-1, 0, 4096*(3+d.IntN(5)), unix.PROT_READ|unix.PROT_WRITE, unix.MAP_ANONYMOUS|flags))
	m[0] = 1
	return m
}

func advised(how string, advice int) kind {
	return kind{"memory " + how, func(d *rand.Rand) { must(unix.Madvise(anonymous(d, unix.MAP_PRIVATE), advice)) }}
}

var process = []kind{
	{"limits", func(d *rand.Rand) {
		for _, limit := range []int{unix.RLIMIT_CORE, unix.RLIMIT_MSGQUEUE, unix.RLIMIT_LOCKS} {
			var l unix.Rlimit
			must(unix.Getrlimit(limit, &l))
			l.Cur = min(l.Max, d.Uint64N(10000))
			must(unix.Setrlimit(limit, &l))
		}
	}},
	{"umask", func(d *rand.Rand) { unix.Umask(d.IntN(0o100)) }},
	{"groups", func(d *rand.Rand) { must(unix.Setgroups([]int{d.IntN(100), 100 + d.IntN(100)})) }},
	{"capabilities", func(*rand.Rand) { must(unix.Prctl(unix.PR_CAPBSET_DROP, unix.CAP_MKNOD, 0, 0, 0)) }},
	{"no new privileges", func(*rand.Rand) { must(unix.Prctl(unix.PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0)) }},
	{"no huge pages", func(*rand.Rand) { must(unix.Prctl(unix.PR_SET_THP_DISABLE, 1, 0, 0, 0)) }},
	{"timer slack", func(d *rand.Rand) { must(unix.Prctl(unix.PR_SET_TIMERSLACK, uintptr(1+d.IntN(1e6)), 0, 0, 0)) }},
	{"personality", func(*rand.Rand) { call(unix.SYS_PERSONALITY, 0x0040000) }}, // ADDR_NO_RANDOMIZE
	{"priority", func(d *rand.Rand) { must(unix.Setpriority(unix.PRIO_PROCESS, 0, 1+d.IntN(5))) }},
	{"OOM score", func(d *rand.Rand) { must(os.WriteFile("/proc/self/oom_score_adj", fmt.Append(nil, 1+d.IntN(900)), 0)) }},
	{"contents of a core dump", func(d *rand.Rand) { must(os.WriteFile("/proc/self/coredump_filter", fmt.Append(nil, d.IntN(16)), 0)) }},
	{"pending signal", func(*rand.Rand) {
		must(unix.PthreadSigmask(unix.SIG_BLOCK, &unix.Sigset_t{Val: [16]uint64{1 << (unix.SIGUSR1 - 1)}}, nil))
		must(unix.Tgkill(os.Getpid(), unix.Gettid(), unix.SIGUSR1))
	}},
}
