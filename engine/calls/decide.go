//go:build amd64 || arm64

package calls

import (
	"encoding/binary"
	"time"

	"golang.org/x/sys/unix"
)

// Commands of futex(2), without their flags.
const (
	futexWait, futexWaitBitset = 0, 9
	futexCommand               = 0x7f
)

// futexLocks are the futex commands for locks with priority inheritance. No signal interrupts them.
var futexLocks = []uint64{6, 11, 13}

// decision is a system call that has just ended, in terms that all architectures share. Its methods change the number,
// the result and the fourth argument. Each architecture's Decide reads it from the registers and writes it back.
type decision struct {
	number uint64
	args   [6]uint64
	result int64
	behind uint64 // the address behind the call's instruction

	t    Thread
	now  Instant
	plan Plan
}

// finishConnect lets an interrupted connect succeed if its restored socket has a peer, and reports whether it did. The
// restore has connected such a socket, so a second connect would fail with EISCONN.
func (d *decision) finishConnect() bool {
	if d.number != unix.SYS_CONNECT || d.t.HasPeer == nil || !d.t.HasPeer(int(int32(d.args[0]))) {
		return false
	}
	d.result = 0
	return true
}

// shortenRestarted takes the length of the stop off the timeout of a call that the kernel restarts.
func (d *decision) shortenRestarted() {
	if d.finishConnect() {
		return
	}
	timeout := Timeout{Deadline: d.t.Deadline, Address: d.args[4], Scratch: true}
	switch d.number {
	case sysSelect:
		timeout.Micro = true
	case unix.SYS_PSELECT6:
	case unix.SYS_PPOLL:
		timeout.Address = d.args[2]
	case unix.SYS_IO_PGETEVENTS:
		timeout.Scratch = false
	case unix.SYS_READ, unix.SYS_READV:
		timeout = Timeout{Deadline: d.t.Deadline, FD: int(int32(d.args[0])), Terminal: true}
	default:
		return
	}
	if (timeout.Address != 0 || timeout.Terminal) && timeout.Deadline != 0 {
		d.plan.Timeout = &timeout
	}
}

// continueFailed restarts a call that has failed with EINTR although no handler has run. The calls listed here have had
// no effect when they fail this way, so they are safe to repeat.
func (d *decision) continueFailed() {
	if d.finishConnect() {
		return
	}
	switch d.number {
	case unix.SYS_NANOSLEEP, unix.SYS_CLOCK_NANOSLEEP, sysPoll, unix.SYS_FUTEX, unix.SYS_RESTART_SYSCALL:
		d.continueBlock()
	case sysEpollWait, unix.SYS_EPOLL_PWAIT:
		d.continueEpoll()
	case unix.SYS_SEMOP:
		d.result = RestartNoHandler
	case unix.SYS_IO_URING_ENTER: // it fails only if it has submitted nothing
		const hasTimeout = 1 << 3 // IORING_ENTER_EXT_ARG
		if d.args[3]&hasTimeout == 0 || d.t.Once {
			d.result = RestartNoHandler
		}
	case unix.SYS_RT_SIGTIMEDWAIT:
		d.restart(Timeout{Address: d.args[2]})
	case unix.SYS_EPOLL_PWAIT2, unix.SYS_SEMTIMEDOP:
		d.restart(Timeout{Address: d.args[3]})
	case unix.SYS_IO_GETEVENTS:
		d.restart(Timeout{Address: d.args[4]})
	case unix.SYS_READ, unix.SYS_READV, unix.SYS_RECVFROM, unix.SYS_RECVMSG, unix.SYS_RECVMMSG, unix.SYS_ACCEPT, unix.SYS_ACCEPT4:
		d.restart(Timeout{FD: int(int32(d.args[0])), Option: unix.SO_RCVTIMEO})
	case unix.SYS_WRITE, unix.SYS_WRITEV, unix.SYS_SENDTO, unix.SYS_SENDMSG, unix.SYS_SENDMMSG, unix.SYS_SENDFILE, unix.SYS_CONNECT:
		d.restart(Timeout{FD: int(int32(d.args[0])), Option: unix.SO_SNDTIMEO})
	}
}

// restart restarts a call that reads its timeout from memory or from a socket, if it has one.
func (d *decision) restart(timeout Timeout) {
	endless := timeout.Address == 0 && timeout.Option == 0
	if endless || d.t.Watched || d.t.Once {
		d.result = RestartNoHandler
	}
	if timeout.Deadline = d.t.Deadline; !endless && timeout.Deadline != 0 {
		d.plan.Timeout = &timeout
	}
}

// continueEpoll restarts a call whose timeout is in a register. Nobody can put that back when the call returns, so it
// is changed only if the program does not read it again.
func (d *decision) continueEpoll() {
	switch {
	case int32(d.args[3]) <= 0, d.t.Watched && d.t.Deadline == 0:
	case d.t.Deadline != 0 && ignoresFourth(d.behind, d.t.Memory):
		d.args[3] = min(Milliseconds(d.t.Deadline.Left(d.now)), uint64(uint32(d.args[3])))
		d.plan.Timeout = &Timeout{Deadline: d.t.Deadline, Register: true, Scratch: true}
	case !d.t.Once:
		return
	}
	d.result = RestartNoHandler
}

// continueBlock continues a call that the kernel would restart through the restart block.
func (d *decision) continueBlock() {
	block, call := d.t.Block, d.number
	if call != unix.SYS_RESTART_SYSCALL {
		block = map[uint64]Block{unix.SYS_NANOSLEEP: Sleep, unix.SYS_CLOCK_NANOSLEEP: Sleep, sysPoll: Poll, unix.SYS_FUTEX: Futex}[call]
	}
	rearm := Rearm{Args: d.args}
	if block == d.t.Block {
		rearm.Deadline = d.t.BlockDeadline
	}
	asBefore := false // its timeout is absolute, or it has none
	switch block {
	case Sleep:
		rearm.Call, rearm.Args, rearm.Arg, rearm.Timespec = unix.SYS_CLOCK_NANOSLEEP, [6]uint64{uint64(d.t.Clock), 0, 0, d.t.Remainder}, 2, true
		if !d.t.Watched {
			d.fromRemainder(&rearm)
		}
	case Poll:
		rearm.Call, rearm.Arg, asBefore = sysPoll, 2, int32(d.args[2]) <= 0
	case Futex:
		command := d.args[1] & futexCommand
		if command != futexWait && command != futexWaitBitset {
			return
		}
		rearm.Call, rearm.Arg, rearm.Timespec, asBefore = unix.SYS_FUTEX, 3, true, command == futexWaitBitset || d.args[3] == 0
	}
	switch {
	case asBefore:
		d.number = rearm.Call
		d.result = RestartNoHandler
	case d.t.KeptBlock:
		d.result = restartBlock
	case rearm.Deadline != 0:
		d.plan.Rearm = &rearm
	}
}

// fromRemainder takes the deadline of a sleep from the time left that the kernel has reported, if the program asked.
func (d *decision) fromRemainder(rearm *Rearm) {
	clock, at := uint64(unix.CLOCK_MONOTONIC), d.args[1]
	if d.number == unix.SYS_CLOCK_NANOSLEEP {
		clock, at = d.args[0], d.args[3]
	}
	var left [16]byte
	if at != 0 && d.t.Memory(at, left[:]) == len(left) {
		seconds := min(binary.NativeEndian.Uint64(left[:]), uint64(never/1e9))
		rearm.Args[0], rearm.Args[3] = clock, at
		rearm.Deadline = d.now.Add(time.Duration(seconds*1e9 + binary.NativeEndian.Uint64(left[8:])))
	}
}
