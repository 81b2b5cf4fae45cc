package criu

import (
	"errors"
	"io"

	"golang.org/x/sys/unix"

	"drover/engine/image"
	"drover/internal/errs"
	"drover/internal/linux/osfile"
)

// resend fills the queues that were withheld from CRIU, which might have dropped them: see checkInFlight.
func (r repairs) resend(m members) error {
	for sender, packets := range r.withheld {
		for _, p := range packets {
			if err := m.with(sender, func(fd int) error { return m.send(fd, p) }); err != nil {
				return errs.New(errs.Failed, "restore: put a message back into its unix socket: %w", err)
			}
		}
	}
	return nil
}

// send sends a packet with the tree's files, without waiting.
func (m members) send(socket int, p image.Packet) error {
	var fds []int
	defer func() {
		for _, fd := range fds {
			unix.Close(fd)
		}
	}()
	for _, id := range p.Files {
		fd, err := osfile.DuplicateFrom(m.pids[m.files[id].Pid], m.files[id].FD)
		if err != nil {
			return err
		}
		fds = append(fds, fd)
	}
	var rights []byte
	if len(fds) > 0 {
		rights = unix.UnixRights(fds...)
	}
	return withLargeBuffer(socket, func() error {
		n, err := unix.SendmsgN(socket, p.Data, rights, nil, unix.MSG_DONTWAIT|unix.MSG_NOSIGNAL)
		if err == nil && n != len(p.Data) {
			return io.ErrShortWrite
		}
		return err
	})
}

// withLargeBuffer calls f while a socket's send buffer has no limit. The queue may have been full, and is packed anew.
func withLargeBuffer(socket int, f func() error) error {
	size, err1 := unix.GetsockoptInt(socket, unix.SOL_SOCKET, unix.SO_SNDBUF)
	locks, err2 := unix.GetsockoptInt(socket, unix.SOL_SOCKET, unix.SO_BUF_LOCK)
	if err := errors.Join(err1, err2); err != nil {
		return err
	}
	set := func(option, value int) error { return unix.SetsockoptInt(socket, unix.SOL_SOCKET, option, value) }
	return errors.Join(set(unix.SO_SNDBUFFORCE, 1<<29), f(), set(unix.SO_SNDBUFFORCE, size/2), set(unix.SO_BUF_LOCK, locks)) // the kernel doubles a size
}
