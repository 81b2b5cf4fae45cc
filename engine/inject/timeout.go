package inject

import (
	"encoding/binary"
	"errors"
	"time"

	"golang.org/x/sys/unix"

	"drover/engine/calls"
	"drover/internal/linux/osfile"
	"drover/internal/linux/proc"
)

// timeSize is the size of a timespec and of a timeval.
const timeSize = 16

// encodeTime returns a timespec if unit is a nanosecond, and a timeval if it is a microsecond. It rounds up.
func encodeTime(d, unit time.Duration) []byte {
	d += unit - 1
	return binary.NativeEndian.AppendUint64(binary.NativeEndian.AppendUint64(nil, uint64(d/time.Second)), uint64(d%time.Second/unit))
}

// setTimeout sets a timeout of process pid to the time left. undo puts the earlier one back, and is never nil.
func (t *thread) setTimeout(pid int, timeout calls.Timeout) (undo func() error, err error) {
	left := timeout.Deadline.Left(calls.Now())
	switch {
	case timeout.Option != 0:
		return setSocketTimeout(pid, timeout, left)
	case timeout.Terminal:
		return setTerminalTimeout(pid, timeout.FD, left)
	case timeout.Register:
		if !t.stillInCall() {
			return nothing, nil
		}
		t.saved.setFourth(calls.Milliseconds(left))
		return nothing, t.saved.write(t.tid)
	}
	unit := time.Nanosecond
	if timeout.Micro {
		unit = time.Microsecond
	}
	before := make([]byte, timeSize)
	if t.readMemory(timeout.Address, before) != timeSize {
		return nothing, nil // the program has unmapped it
	}
	return func() error { return t.writeMemory(timeout.Address, before) }, t.writeMemory(timeout.Address, encodeTime(left, unit))
}

func nothing() error { return nil }

func setSocketTimeout(pid int, timeout calls.Timeout, left time.Duration) (undo func() error, err error) {
	fd, err := osfile.DuplicateFrom(pid, timeout.FD)
	if err != nil {
		return nothing, err
	}
	before, err := unix.GetsockoptTimeval(fd, unix.SOL_SOCKET, timeout.Option)
	if err != nil {
		return nothing, unix.Close(fd) // the timeout is a device's own
	}
	short := unix.NsecToTimeval(max(1, left.Nanoseconds())) // zero would mean no timeout
	return func() error {
		return errors.Join(unix.SetsockoptTimeval(fd, unix.SOL_SOCKET, timeout.Option, before), unix.Close(fd))
	}, unix.SetsockoptTimeval(fd, unix.SOL_SOCKET, timeout.Option, &short)
}

func setTerminalTimeout(pid, number int, left time.Duration) (undo func() error, err error) {
	const unit = 100 * time.Millisecond
	fd, err := osfile.DuplicateFrom(pid, number)
	if err != nil {
		return nothing, err
	}
	before, err := unix.IoctlGetTermios(fd, unix.TCGETS)
	if err != nil || before.Cc[unix.VMIN] != 0 {
		return nothing, unix.Close(fd) // the timeout is another one
	}
	short := *before
	short.Cc[unix.VTIME] = uint8(min((left+unit-1)/unit, time.Duration(before.Cc[unix.VTIME])))
	return func() error {
		return errors.Join(unix.IoctlSetTermios(fd, unix.TCSETS, before), unix.Close(fd))
	}, unix.IoctlSetTermios(fd, unix.TCSETS, &short)
}

// readMemory reads the process's memory and returns how much it has got. Unlike ptrace it waits for a page that the
// filler has yet to supply.
func (t *thread) readMemory(address uint64, into []byte) int {
	local, remote := vectors(address, into)
	n, err := unix.ProcessVMReadv(t.tid, local, remote, 0)
	if err != nil {
		return 0
	}
	return n
}

// writeMemory writes to the process's memory, also to a constant in a private mapping.
func (t *thread) writeMemory(address uint64, b []byte) error {
	local, remote := vectors(address, b)
	if n, err := unix.ProcessVMWritev(t.tid, local, remote, 0); err == nil && n == len(b) {
		return nil
	}
	mem, err := unix.Open(proc.Path(t.tid, "mem"), unix.O_WRONLY|unix.O_CLOEXEC, 0)
	if err != nil {
		return err
	}
	defer unix.Close(mem)
	_, err = unix.Pwrite(mem, b, int64(address))
	return err
}

func vectors(address uint64, b []byte) ([]unix.Iovec, []unix.RemoteIovec) {
	local := unix.Iovec{Base: &b[0]}
	local.SetLen(len(b))
	return []unix.Iovec{local}, []unix.RemoteIovec{{Base: uintptr(address), Len: len(b)}}
}
