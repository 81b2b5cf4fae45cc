package iouring

import (
	"fmt"
	"os"
	"strconv"
	"strings"
	"unsafe"

	"golang.org/x/sys/unix"

	"drover/internal/linux/thread"
)

// Name is what /proc shows for the descriptor and the mappings of a ring.
const Name = "anon_inode:[io_uring]"

// include/uapi/linux/io_uring.h
const (
	setupCQSize      = 1 << 3
	setupClamp       = 1 << 4
	setupSubmitAll   = 1 << 7
	setupCoopTaskrun = 1 << 8
	setupTaskrunFlag = 1 << 9
	setupSQE128      = 1 << 10
	setupCQE32       = 1 << 11
	setupNoSQArray   = 1 << 16

	// plainSetup has the flags of io_uring_setup that neither start a thread nor tie the ring to one.
	plainSetup = setupCQSize | setupClamp | setupSubmitAll | setupCoopTaskrun | setupTaskrunFlag | setupSQE128 | setupCQE32 | setupNoSQArray

	offsetQueues  = 0          // IORING_OFF_SQ_RING; IORING_OFF_CQ_RING maps the same memory
	offsetEntries = 0x10000000 // IORING_OFF_SQES

	entrySize = 64 // struct io_uring_sqe
)

// params is a struct io_uring_params.
type params struct {
	sqEntries, cqEntries, flags, _, _, features, _ uint32
	_                                              [3]uint32

	sq struct {
		head, tail, mask, entries, flags, dropped, array, _ uint32
		_                                                   uint64
	}
	cq struct {
		head, tail, mask, entries, overflow, cqes, flags, _ uint32
		_                                                   uint64
	}
}

func setup(p *params) (*os.File, error) {
	fd, _, e := unix.Syscall(unix.SYS_IO_URING_SETUP, uintptr(p.sqEntries), uintptr(unsafe.Pointer(p)), 0)
	if e != 0 {
		return nil, os.NewSyscallError("io_uring_setup", e)
	}
	return os.NewFile(fd, "io_uring"), nil
}

// Kernel describes the rings of a kernel. The zero Kernel has none.
type Kernel struct {
	Layout   string `json:"layout"`   // where the queues' fields are
	Features uint32 `json:"features"` // IORING_FEAT_ bits
}

// Probe describes this kernel's rings.
func Probe() (k Kernel, err error) {
	err = thread.Doomed(func() error { // a thread keeps state of each ring that it has made
		p := params{sqEntries: 1}
		ring, err := setup(&p)
		if err != nil {
			return err
		}
		k = Kernel{Layout: fmt.Sprint(p.sq, p.cq), Features: p.features}
		return ring.Close()
	})
	return k, err
}

// String returns what ParseKernel reads.
func (k Kernel) String() string { return fmt.Sprintf("%x %s", k.Features, k.Layout) }

// ParseKernel reads the result of String. No kernel takes the rings of any other text.
func ParseKernel(text string) Kernel {
	features, layout, _ := strings.Cut(text, " ")
	bits, err := strconv.ParseUint(features, 16, 32)
	if err != nil {
		return Kernel{}
	}
	return Kernel{Layout: layout, Features: uint32(bits)}
}

// Takes reports whether a program can use this kernel's rings in place of those of another.
func (k Kernel) Takes(from Kernel) bool {
	return k.Layout != "" && k.Layout == from.Layout && from.Features&^k.Features == 0
}
