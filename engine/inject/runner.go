package inject

import (
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"unsafe"

	"golang.org/x/sys/unix"

	"drover/engine/conns"
	"drover/internal/errs"
	"drover/internal/linux/osfile"
)

// runner makes whole lists of system calls in a thread, which takes a twentieth of the time of thread.call. It maps a loop
// of machine code for that, and so is only for a process that CRIU is still restoring. It implements conns.Process.
type runner struct {
	t            *thread
	code, memory uint64 // the addresses of the two mappings
	ours, theirs int    // a pair of sockets, on which the loop reports the end of a list
}

// The second mapping has the data, and then the calls with the two that end a list.
const (
	callSize     = int(unsafe.Sizeof(conns.Call{}))
	runnerMemory = uint64(conns.MostData + (conns.MostCalls+2)*callSize)
)

// withRunner calls f with a runner, and removes that from the process afterwards. After an error the process must be
// killed.
func (t *thread) withRunner(pid int, f func(*runner) error) error {
	r := &runner{t: t}
	mapped := func(size, protection uint64) (uint64, error) {
		at, err := t.call(unix.SYS_MMAP, 0, size, protection, unix.MAP_PRIVATE|unix.MAP_ANONYMOUS, ^uint64(0), 0)
		return uint64(at), err
	}
	var err error
	if r.code, err = mapped(uint64(len(runnerCode)), unix.PROT_READ|unix.PROT_EXEC); err == nil {
		_, err = unix.PtracePokeText(t.tid, uintptr(r.code), runnerCode)
	}
	if err == nil {
		r.memory, err = mapped(runnerMemory, unix.PROT_READ|unix.PROT_WRITE)
	}
	if err == nil {
		err = r.connect(pid)
	}
	if err != nil {
		return fmt.Errorf("prepare a list of system calls: %w", err)
	}
	defer unix.Close(r.ours)
	if err := f(r); err != nil {
		return err
	}
	_, closed := t.call(unix.SYS_CLOSE, uint64(r.theirs))
	_, code := t.call(unix.SYS_MUNMAP, r.code, uint64(len(runnerCode)))
	_, memory := t.call(unix.SYS_MUNMAP, r.memory, runnerMemory)
	return errors.Join(closed, code, memory)
}

// connect makes the pair of sockets.
func (r *runner) connect(pid int) (err error) {
	if _, err := r.t.call(unix.SYS_SOCKETPAIR, unix.AF_UNIX, unix.SOCK_SEQPACKET, 0, r.memory); err != nil {
		return err
	}
	var pair [8]byte
	if err := r.copy(unix.ProcessVMReadv, r.memory, pair[:]); err != nil {
		return err
	}
	first := binary.NativeEndian.Uint32(pair[:])
	r.theirs = int(binary.NativeEndian.Uint32(pair[4:]))
	if r.ours, err = osfile.DuplicateFrom(pid, int(first)); err != nil {
		return err
	}
	limit := unix.NsecToTimeval(stepWithin.Nanoseconds())
	if _, err = r.t.call(unix.SYS_CLOSE, uint64(first)); err == nil {
		err = unix.SetsockoptTimeval(r.ours, unix.SOL_SOCKET, unix.SO_RCVTIMEO, &limit)
	}
	if err != nil {
		unix.Close(r.ours)
	}
	return err
}

func (r *runner) copy(how func(int, []unix.Iovec, []unix.RemoteIovec, uint) (int, error), at uint64, b []byte) error {
	if len(b) == 0 {
		return nil
	}
	n, err := how(r.t.tid, []unix.Iovec{{Base: &b[0], Len: uint64(len(b))}}, []unix.RemoteIovec{{Base: uintptr(at), Len: len(b)}}, 0)
	if err == nil && n < len(b) {
		err = unix.EFAULT
	}
	return os.NewSyscallError("copy the memory of a list of system calls", err)
}

func (r *runner) Data() uint64 { return r.memory }

func (r *runner) Channel() (ours, theirs int) { return r.ours, r.theirs }

// Run ends the list with a message and an endless wait. A breakpoint would reset the process's handler of SIGTRAP, because
// the signal is blocked.
func (r *runner) Run(calls []conns.Call, data []byte) error {
	if len(calls) > conns.MostCalls || len(data) > conns.MostData {
		return unix.E2BIG
	}
	at := r.memory + conns.MostData
	end := []conns.Call{{Number: unix.SYS_WRITE, Args: [4]uint64{uint64(r.theirs), r.memory, 1}}, {Number: unix.SYS_PPOLL}}
	registers := r.t.saved
	registers.enter(r.code, 0, []uint64{at, 0, 0, 0, 0, 0}) // the loop leaves the fifth and sixth arguments alone
	err := errors.Join(r.copy(unix.ProcessVMWritev, r.memory, data), r.copy(unix.ProcessVMWritev, at, callBytes(calls)),
		r.copy(unix.ProcessVMWritev, at+uint64(len(calls)*callSize), callBytes(end)), registers.write(r.t.tid))
	if err == nil {
		err = unix.PtraceCont(r.t.tid, 0)
	}
	if err != nil {
		return err
	}
	r.t.runs = true
	n, err := 0, error(unix.EINTR)
	for errors.Is(err, unix.EINTR) {
		n, err = unix.Read(r.ours, make([]byte, 1))
	}
	if n != 1 {
		return errs.New(errs.Failed, "thread %d has not finished a list of system calls: %v", r.t.tid, err)
	}
	if err := r.t.stopAgain(); err != nil {
		return err
	}
	return errors.Join(r.copy(unix.ProcessVMReadv, r.memory, data), r.copy(unix.ProcessVMReadv, at, callBytes(calls)))
}

func callBytes(calls []conns.Call) []byte {
	return unsafe.Slice((*byte)(unsafe.Pointer(unsafe.SliceData(calls))), len(calls)*callSize)
}
