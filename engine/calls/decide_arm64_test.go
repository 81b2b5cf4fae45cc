package calls

import (
	"encoding/binary"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"golang.org/x/sys/unix"
)

const (
	behindCall = 0x1004
	someData   = 0x2000
	stack      = 0x7000
	now        = Instant(100 * time.Second)
	eintr      = -int64(unix.EINTR)
	ret        = 0xd65f03c0
)

// memory has the call's instruction, and code behind it.
func memory(behind ...uint32) func(uint64, []byte) int {
	code, _ := binary.Append(nil, binary.LittleEndian, append([]uint32{callCode}, behind...))
	return func(at uint64, into []byte) int {
		if at -= behindCall - callSize; at < uint64(len(code)) {
			return copy(into, code[at:])
		}
		return 0
	}
}

// rewound returns the registers of a thread that is about to make a call.
func rewound(call uint64, args ...uint64) unix.PtraceRegs {
	r := unix.PtraceRegs{Pc: behindCall - callSize, Sp: stack}
	copy(r.Regs[:], args)
	r.Regs[8] = call
	return r
}

// failed returns the registers of a thread whose call has returned EINTR.
func failed(call uint64, args ...uint64) unix.PtraceRegs {
	r, result := rewound(call, args...), eintr
	r.Pc, r.Regs[0] = behindCall, uint64(result)
	return r
}

// noted returns a watched thread whose call, with the first argument 3, has ended with a result.
func noted(call uint64, result int64, w Wait, change ...func(*Thread)) Thread {
	w.Call = Interrupted{call, 3, result, behindCall, stack}
	t := Thread{Wait: w, Watched: true, Memory: memory(ret)}
	for _, f := range change {
		f(&t)
	}
	return t
}

func TestWhatBecomesOfAnInterruptedCall(t *testing.T) {
	soon := now.Add(1500 * time.Microsecond)
	untouched := func(t *Thread) { t.Untouched = true }
	inHandler := failed(unix.SYS_EPOLL_PWAIT, 3)
	inHandler.Sp -= 0x1000
	for name, c := range map[string]struct {
		from, to unix.PtraceRegs // to is from if it is zero
		thread   Thread
		plan     Plan
	}{
		"a read":                                                      {from: rewound(unix.SYS_READ, 3), thread: noted(unix.SYS_READ, restartSys, Wait{}), plan: Plan{Reenter: restartSys}},
		"a read that the kernel still knows of":                       {from: rewound(unix.SYS_READ, 3), thread: noted(unix.SYS_READ, restartSys, Wait{}, untouched)},
		"a read of another file than was noted":                       {from: rewound(unix.SYS_READ, 4), thread: noted(unix.SYS_READ, restartSys, Wait{})},
		"a thread that is about to make a call":                       {from: rewound(unix.SYS_CLOSE, 3), thread: Thread{Watched: true}},
		"a handler that makes the same call":                          {from: inHandler, thread: noted(unix.SYS_EPOLL_PWAIT, eintr, Wait{})},
		"close, which has closed":                                     {from: failed(unix.SYS_CLOSE), thread: noted(unix.SYS_CLOSE, eintr, Wait{})},
		"an unwatched epoll_pwait, which has lost its first argument": {from: failed(unix.SYS_EPOLL_PWAIT), thread: Thread{Once: true}},

		"epoll_pwait in a wrapper": {
			from: failed(unix.SYS_EPOLL_PWAIT, 3, 0, 1, 5000), to: rewound(unix.SYS_EPOLL_PWAIT, 3, 0, 1, 2),
			thread: noted(unix.SYS_EPOLL_PWAIT, eintr, Wait{Deadline: soon}, untouched),
			plan:   Plan{Timeout: &Timeout{Deadline: soon, Register: true, Scratch: true}, Reenter: RestartNoHandler},
		},
		"epoll_pwait in a loop that keeps the timeout in x3": {
			from:   failed(unix.SYS_EPOLL_PWAIT, 3, 0, 1, 5000),
			thread: noted(unix.SYS_EPOLL_PWAIT, eintr, Wait{Deadline: soon}, func(t *Thread) { t.Memory = memory(0x17ffffff) }),
		},
		"a sleep that has kept its restart block": {
			from: rewound(unix.SYS_NANOSLEEP, 3), to: rewound(unix.SYS_RESTART_SYSCALL, 3),
			thread: noted(unix.SYS_NANOSLEEP, restartBlock, Wait{}, func(t *Thread) { t.KeptBlock = true }), plan: Plan{Reenter: restartBlock},
		},
		"a restored futex wait": {
			from: rewound(unix.SYS_FUTEX, 3, 128, 0, someData), to: failed(unix.SYS_FUTEX, 3, 128, 0, someData),
			thread: noted(unix.SYS_FUTEX, restartBlock, Wait{Block: Futex, BlockDeadline: soon}),
			plan:   Plan{Rearm: &Rearm{Call: unix.SYS_FUTEX, Args: [6]uint64{3, 128, 0, someData}, Deadline: soon, Arg: 3, Timespec: true, First: 3}},
		},
		"a futex wait until a time, about to be restarted": {
			from: rewound(unix.SYS_RESTART_SYSCALL, 8, 128+9, 0, someData), to: rewound(unix.SYS_FUTEX, 8, 128+9, 0, someData),
			thread: Thread{Wait: Wait{Block: Futex}, Watched: true, Memory: memory()}, plan: Plan{Reenter: RestartNoHandler},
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

func TestX3IsChangedOnlyIfNoPathReadsIt(t *testing.T) {
	for name, c := range map[string]struct {
		code    []uint32
		ignores bool
	}{
		"cmn; b.hi; ret; neg; ret":            {[]uint32{0xb140041f, 0x54000048, ret, 0x4b0003e0, ret}, true},
		"autiasp; ret":                        {[]uint32{0xd50323bf, ret}, true},
		"mov w3, #5; svc":                     {[]uint32{0x528000a3, callCode}, true},
		"mov x30, x13; ret":                   {[]uint32{0xaa0d03fe, ret}, true},
		"bl to a function that returns; ret":  {[]uint32{0x94000002, ret, ret}, true},
		"casa w0, w1, [x2]; ret":              {[]uint32{0x88e07c41, ret}, true},
		"ldadd w3, w0, [x1]; ret":             {[]uint32{0xb8230020, ret}, false},
		"an endless loop":                     {[]uint32{0x14000000}, true},
		"bl to a function that reads x3; ret": {[]uint32{0x94000002, ret, 0xaa0303e0, ret}, false},
		"cbz over ret to svc":                 {[]uint32{0xb4000040, ret, callCode}, false},
		"b.eq to ret; svc":                    {[]uint32{0x54000040, callCode, ret}, false},
		"add x3, x3, #1; ret":                 {[]uint32{0x91000463, ret}, false},
		"add x0, x1, w3, sxtw; ret":           {[]uint32{0x8b23c020, ret}, false},
		"ldr x0, [x1, x3]; ret":               {[]uint32{0xf8636820, ret}, false},
		"str w3, [sp]; ret":                   {[]uint32{0xb90003e3, ret}, false},
		"movk x3, #1; svc":                    {[]uint32{0xf2800023, callCode}, false},
		"br x16":                              {[]uint32{0xd61f0200}, false},
		"a jump to memory that is not read":   {[]uint32{0x14000040}, false},
	} {
		if got := ignoresFourth(behindCall, memory(c.code...)); got != c.ignores {
			t.Errorf("%s: %t", name, got)
		}
	}
}
