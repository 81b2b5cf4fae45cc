package calls

import (
	"encoding/binary"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"golang.org/x/sys/unix"
)

const (
	behindCall = 0x1002
	someData   = 0x2000
	now        = Instant(100 * time.Second)
	eintr      = -int64(unix.EINTR)
)

// memory has code behind the call, and a timespec of 7 s.
func memory(code ...byte) func(uint64, []byte) int {
	return func(at uint64, into []byte) int {
		switch {
		case at == someData:
			return copy(into, binary.NativeEndian.AppendUint64(binary.NativeEndian.AppendUint64(nil, 7), 0))
		case at >= behindCall && at < behindCall+uint64(len(code)):
			return copy(into, code[at-behindCall:])
		}
		return 0
	}
}

// in returns the registers of a thread whose call has returned a result.
func in(call uint64, result int64, args ...uint64) unix.PtraceRegs {
	args = append(args, 0, 0, 0, 0)
	return unix.PtraceRegs{Orig_rax: call, Rax: uint64(result), Rip: behindCall, Rcx: behindCall, Rdi: args[0], Rsi: args[1], Rdx: args[2], R10: args[3]}
}

// rewound returns the registers of a thread that is about to repeat its call.
func rewound(call uint64, args ...uint64) unix.PtraceRegs {
	r := in(call, int64(call), args...)
	r.Rip -= callSize
	return r
}

func with(r unix.PtraceRegs, change func(*unix.PtraceRegs)) unix.PtraceRegs {
	change(&r)
	return r
}

func TestWhatBecomesOfAnInterruptedCall(t *testing.T) {
	const ret = 0xc3
	loops := memory(0xeb, 0x00, 0x0f, 0x05) // jmp; syscall
	soon := now.Add(1500 * time.Microsecond)
	for name, c := range map[string]struct {
		from, to unix.PtraceRegs // to is from if it is zero
		thread   Thread
		plan     Plan
	}{
		"a rewound read":  {from: rewound(unix.SYS_READ), to: in(unix.SYS_READ, restartSys)},
		"a rewound pause": {from: rewound(unix.SYS_PAUSE), to: in(unix.SYS_PAUSE, RestartNoHandler)},
		"a rewound fork":  {from: rewound(unix.SYS_CLONE), to: in(unix.SYS_CLONE, restartNoIntr)},
		"a rewound lock with priority inheritance": {from: rewound(unix.SYS_FUTEX, 0, 128+6), to: in(unix.SYS_FUTEX, restartNoIntr, 0, 128+6)},
		"a write that has returned its own number": {from: in(unix.SYS_WRITE, unix.SYS_WRITE)},
		"a thread that is about to make a call":    {from: with(rewound(unix.SYS_GETPID), func(r *unix.PtraceRegs) { r.Orig_rax = ^uint64(0) })},
		"a thread at the start of a handler":       {from: with(in(unix.SYS_READ, 0), func(r *unix.PtraceRegs) { r.Rip = 0x5000 })},
		"close, which has closed":                  {from: in(unix.SYS_CLOSE, eintr), thread: Thread{Watched: true}},

		"epoll_wait in a wrapper": {
			from: in(unix.SYS_EPOLL_WAIT, eintr, 3, 0, 1, 5000), to: in(unix.SYS_EPOLL_WAIT, RestartNoHandler, 3, 0, 1, 2),
			thread: Thread{Wait: Wait{Deadline: soon}, Watched: true, Memory: memory(ret)},
			plan:   Plan{Timeout: &Timeout{Deadline: soon, Register: true, Scratch: true}},
		},
		"epoll_wait in a loop that keeps the timeout in r10": {
			from: in(unix.SYS_EPOLL_WAIT, eintr, 3, 0, 1, 5000), thread: Thread{Wait: Wait{Deadline: soon}, Watched: true, Memory: loops},
		},
		"the same at an injection": {
			from: in(unix.SYS_EPOLL_WAIT, eintr, 3, 0, 1, 5000), to: in(unix.SYS_EPOLL_WAIT, RestartNoHandler, 3, 0, 1, 5000),
			thread: Thread{Wait: Wait{Deadline: soon}, Watched: true, Once: true, Memory: loops},
		},
		"epoll_wait before it has begun to wait": {
			from: in(unix.SYS_EPOLL_WAIT, eintr, 3, 0, 1, 5000), to: in(unix.SYS_EPOLL_WAIT, RestartNoHandler, 3, 0, 1, 5000), thread: Thread{Watched: true},
		},
		"an unwatched timeout, which must not start over": {from: in(unix.SYS_EPOLL_WAIT, eintr, 3, 0, 1, 5000)},
		"an unwatched wait without a timeout":             {from: in(unix.SYS_RT_SIGTIMEDWAIT, eintr), to: in(unix.SYS_RT_SIGTIMEDWAIT, RestartNoHandler)},
		"an unwatched poll of a first thread":             {from: in(unix.SYS_POLL, eintr, 0, 0, 5000)},
		"an unwatched poll of a later thread": {
			from: in(unix.SYS_POLL, eintr, 0, 0, 5000), to: in(unix.SYS_POLL, restartBlock, 0, 0, 5000), thread: Thread{KeptBlock: true},
		},
		"an unwatched sleep that has reported the time left": {
			from: in(unix.SYS_NANOSLEEP, eintr, someData, someData), thread: Thread{Memory: memory()},
			plan: Plan{Rearm: &Rearm{
				Call: unix.SYS_CLOCK_NANOSLEEP, Args: [6]uint64{unix.CLOCK_MONOTONIC, 0, 0, someData}, Deadline: now.Add(7 * time.Second), Arg: 2, Timespec: true,
			}},
		},
		"a sleep on another clock than the restart block's call": {
			from: in(unix.SYS_CLOCK_NANOSLEEP, eintr), thread: Thread{Wait: Wait{Block: Poll, BlockDeadline: soon}, Watched: true},
		},
		"a poll that an earlier stop has restarted": {
			from: in(unix.SYS_RESTART_SYSCALL, eintr, 8, 1, 5000), thread: Thread{Wait: Wait{Block: Poll, BlockDeadline: soon}, Watched: true},
			plan: Plan{Rearm: &Rearm{Call: unix.SYS_POLL, Args: [6]uint64{8, 1, 5000}, Deadline: soon, Arg: 2}},
		},
		"a futex wait until a time, about to be restarted": {
			from: rewound(unix.SYS_RESTART_SYSCALL, 8, 128+9, 0, someData), to: in(unix.SYS_FUTEX, RestartNoHandler, 8, 128+9, 0, someData),
			thread: Thread{Wait: Wait{Block: Futex}, Watched: true},
		},
	} {
		t.Run(name, func(t *testing.T) {
			if c.to == (unix.PtraceRegs{}) {
				c.to = c.from
			}
			plan := Decide(&c.from, c.thread, now)
			if diff := cmp.Diff(c.to, c.from) + cmp.Diff(c.plan, plan); diff != "" {
				t.Error(diff)
			}
		})
	}
}

func TestR10IsChangedOnlyIfNoPathReadsIt(t *testing.T) {
	for name, c := range map[string]struct {
		code    string
		ignores bool
	}{
		"cmp; ja; ret; neg; ret":            {"\x48\x3d\x00\xf0\xff\xff\x77\x01\xc3\xf7\xd8\xc3", true},
		"endbr64; call":                     {"\xf3\x0f\x1e\xfa\xe8\x00\x00\x00\x00", true},
		"mov r10d, 5; syscall":              {"\x41\xba\x05\x00\x00\x00\x0f\x05", true},
		"xor r10d, r10d; syscall":           {"\x45\x31\xd2\x0f\x05", true},
		"an endless loop":                   {"\xeb\xfe", true},
		"je over ret to syscall":            {"\x74\x01\xc3\x0f\x05", false},
		"mov eax, r10d; ret":                {"\x44\x89\xd0\xc3", false},
		"lea r10, [r10+1]; ret":             {"\x4d\x8d\x52\x01\xc3", false},
		"mov r10b, 1; syscall":              {"\x41\xb2\x01\x0f\x05", false},
		"jmp rax":                           {"\xff\xe0", false},
		"a jump to memory that is not read": {"\xeb\x40", false},
	} {
		if got := ignoresFourth(behindCall, memory([]byte(c.code)...)); got != c.ignores {
			t.Errorf("%s: %t", name, got)
		}
	}
}

func TestDeadlinesDoNotOverflow(t *testing.T) {
	if far := now.Add(1<<63 - 1).Add(time.Hour); far != never || Milliseconds(far.Left(now)) != 1<<31-1 {
		t.Errorf("%d, or %d ms", far, Milliseconds(far.Left(now)))
	}
	if long := now.Add(-time.Hour); long == 0 || long.Left(now) != 0 || Instant(0).Add(time.Hour) != 0 {
		t.Errorf("an hour before the boot is %d", long)
	}
}
