package main

import (
	"encoding/binary"
	"fmt"
	"unsafe"

	"golang.org/x/sys/unix"
)

// ring is an io_uring that is used as liburing does it: the program keeps its own position in the queues.
type ring struct {
	fd              uintptr
	params          [30]uint32 // struct io_uring_params
	queues, entries []byte
	handled         uint32
}

// Indexes into ring.params, each of an offset into ring.queues.
const (
	submissionTail  = 11
	submissionArray = 16
	completionHead  = 20
	completionTail  = 21
)

func newRing() (r *ring, err error) {
	const entriesAt, entrySize = 0x10000000, 64
	r = new(ring)
	fd, _, errno := unix.Syscall(unix.SYS_IO_URING_SETUP, 1, uintptr(unsafe.Pointer(&r.params)), 0)
	if r.fd = fd; errno != 0 {
		return nil, fmt.Errorf("make an io_uring: %w", errno)
	}
	const both = unix.PROT_READ | unix.PROT_WRITE
	if r.queues, err = unix.Mmap(int(fd), 0, int(r.params[submissionArray])+4, both, unix.MAP_SHARED); err == nil {
		r.entries, err = unix.Mmap(int(fd), entriesAt, entrySize, both, unix.MAP_SHARED)
	}
	return r, err
}

// ask sends an empty request, and fails unless the kernel is at the same position afterwards. A nil ring does nothing.
func (r *ring) ask() error {
	if r == nil {
		return nil
	}
	r.handled++
	binary.NativeEndian.PutUint32(r.queues[r.params[submissionTail]:], r.handled)
	taken, _, errno := unix.Syscall6(unix.SYS_IO_URING_ENTER, r.fd, 1, 0, 0, 0, 0)
	if at := binary.NativeEndian.Uint32(r.queues[r.params[completionTail]:]); taken != 1 || at != r.handled {
		return fmt.Errorf("the io_uring has taken %d (error %d), and is at %d instead of %d", int(taken), int(errno), at, r.handled)
	}
	binary.NativeEndian.PutUint32(r.queues[r.params[completionHead]:], r.handled)
	return nil
}
