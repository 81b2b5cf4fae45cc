package iouring

import (
	"context"
	"errors"
	"fmt"
	"os"
	"sync/atomic"
	"unsafe"

	"golang.org/x/sys/unix"

	"drover/internal/linux/thread"
)

// Copy is a new ring in this process, which is to replace one of another. It is not safe for concurrent use.
type Copy struct {
	setup   Setup
	file    *os.File
	params  params
	queues  []byte
	entries []byte
	handled uint32
}

// NewCopy makes a ring that has handled no request. The caller closes it.
func NewCopy(s Setup) (*Copy, error) {
	if here, err := Probe(); err != nil || !here.Takes(s.Kernel) {
		return nil, errors.Join(errors.New("this kernel's io_uring differs from the one that the program has used"), err)
	}
	c := &Copy{setup: s, params: params{sqEntries: s.SQEntries, cqEntries: s.CQEntries, flags: s.Flags&plainSetup | setupCQSize}}
	err := thread.Doomed(func() error { return chargeTo(s.User) }, func() (err error) {
		c.file, err = setup(&c.params)
		return err
	})
	if err != nil {
		return nil, err
	}
	if err := c.mapMemory(); err != nil {
		return nil, errors.Join(err, c.Close())
	}
	return c, nil
}

// chargeTo makes the calling thread's next ring count against a user's RLIMIT_MEMLOCK, and so the buffers that a program
// may register with it.
func chargeTo(user int) error {
	if user < 0 {
		return nil
	}
	const unchanged = ^uintptr(0)
	if _, _, e := unix.RawSyscall(unix.SYS_SETRESUID, uintptr(user), unchanged, unchanged); e != 0 { // only this thread
		return os.NewSyscallError("setresuid", e)
	}
	header, sets := unix.CapUserHeader{Version: unix.LINUX_CAPABILITY_VERSION_3}, [2]unix.CapUserData{}
	if err := unix.Capget(&header, &sets[0]); err != nil {
		return os.NewSyscallError("capget", err)
	}
	sets[0].Effective &^= 1 << unix.CAP_IPC_LOCK
	return os.NewSyscallError("capset", unix.Capset(&header, &sets[0]))
}

func (c *Copy) mapMemory() (err error) {
	completion, entry := uint32(16), uint32(entrySize) // struct io_uring_cqe
	if c.params.flags&setupCQE32 != 0 {
		completion *= 2
	}
	if c.params.flags&setupSQE128 != 0 {
		entry *= 2
	}
	queues := c.params.cq.cqes + c.params.cqEntries*completion
	if c.params.flags&setupNoSQArray == 0 {
		queues = c.params.sq.array + 4*c.params.sqEntries
	}
	mapped := func(offset int64, size uint32) ([]byte, error) {
		return unix.Mmap(int(c.file.Fd()), offset, int(size), unix.PROT_READ|unix.PROT_WRITE, unix.MAP_SHARED)
	}
	if c.queues, err = mapped(offsetQueues, queues); err == nil {
		c.entries, err = mapped(offsetEntries, c.params.sqEntries*entry)
	}
	return os.NewSyscallError("mmap", err)
}

// Leads reports whether the copy can be wound to a ring's position with no more requests than a new one.
func (c *Copy) Leads(r Ring) bool { return c.setup == r.Setup && r.Handled-c.handled <= r.Handled }

// Wind submits empty requests until the copy has handled that many.
func (c *Copy) Wind(ctx context.Context, handled uint32) error {
	position := func(offset uint32) *atomic.Uint32 { return (*atomic.Uint32)(unsafe.Pointer(&c.queues[offset])) }
	submitted, read := position(c.params.sq.tail), position(c.params.cq.head)
	fd := c.file.Fd()
	return thread.Doomed(func() error { // a thread keeps state of each ring that it has used
		for c.handled != handled && ctx.Err() == nil {
			n := min(handled-c.handled, c.params.sqEntries)
			submitted.Store(c.handled + n) // an entry of zeros is an IORING_OP_NOP
			done, _, e := unix.Syscall6(unix.SYS_IO_URING_ENTER, fd, uintptr(n), 0, 0, 0, 0)
			if e != 0 {
				return os.NewSyscallError("io_uring_enter", e)
			}
			c.handled += uint32(done)
			read.Store(c.handled)
		}
		if completed := position(c.params.cq.tail).Load(); completed != c.handled {
			return fmt.Errorf("an io_uring has completed %d of %d empty requests", completed, c.handled)
		}
		return ctx.Err()
	})
}

// Become winds the copy to a ring's position, and gives it that ring's memory. It cannot be wound afterwards.
func (c *Copy) Become(ctx context.Context, r Ring) error {
	if err := c.Wind(ctx, r.Handled); err != nil {
		return err
	}
	copy(c.queues, r.Queues)
	copy(c.entries, r.Entries)
	return nil
}

// FD returns its descriptor.
func (c *Copy) FD() int { return int(c.file.Fd()) }

// Close releases this process's references to the ring.
func (c *Copy) Close() error {
	for _, memory := range [][]byte{c.queues, c.entries} {
		_ = unix.Munmap(memory) // it may not have been mapped
	}
	return c.file.Close()
}
