package inject

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"runtime"
	"slices"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"

	"drover/engine/calls"
)

// SaveRegisters returns what CRIU would lose of the registers of stopped threads. It also makes the threads safe for
// CRIU's code. The kernel tells only their tracer, so the queries are injected into that, and write below its stack
// pointer. The tracer must be a child of the caller, and threads are the ids in its pid namespace.
//
// SaveRegisters fails with calls.ErrUnsaved if a thread has state that cannot be put back. It is needed only where
// calls.LosesRegisters is set.
func (i *Injector) SaveRegisters(ctx context.Context, tracer int, threads []int) (all map[int]calls.Registers, err error) {
	file, err := jsonFile(threads)
	if err != nil {
		return nil, err
	}
	defer file.Close()
	err = i.askForFile(ctx, request{Pid: tracer, SaveRegisters: true}, int(file.Fd()), &all)
	return all, err
}

// PutRegisters gives threads back what SaveRegisters has returned, through the same tracer.
func (i *Injector) PutRegisters(ctx context.Context, tracer int, all map[int]calls.Registers) error {
	file, err := jsonFile(all)
	if err != nil {
		return err
	}
	defer file.Close()
	_, _, err = i.ask(ctx, request{Pid: tracer, PutRegisters: true}, int(file.Fd()))
	return err
}

func saveRegisters(ctx context.Context, tracer, file int) (map[int]calls.Registers, error) {
	var threads []int
	if err := readJSON(file, &threads); err != nil {
		return nil, err
	}
	all := map[int]calls.Registers{}
	return all, inTracer(ctx, tracer, func(t *thread) error {
		for _, tid := range threads {
			r, err := readLost(t.tracee(tid))
			if err != nil && !errors.Is(err, unix.ESRCH) { // a zombie has no registers
				return fmt.Errorf("thread %d: %w", tid, err)
			}
			if r.VectorLength != 0 || r.Tagging != 0 || r.General != nil {
				all[tid] = r
			}
		}
		return nil
	})
}

func putRegisters(ctx context.Context, tracer, file int) error {
	var all map[int]calls.Registers
	if err := readJSON(file, &all); err != nil {
		return err
	}
	return inTracer(ctx, tracer, func(t *thread) error {
		for tid, r := range all {
			if err := writeLost(t.tracee(tid), r, false); err != nil {
				return fmt.Errorf("thread %d: %w", tid, err)
			}
		}
		return nil
	})
}

// putAllRegisters gives the threads of a frozen tree what CRIU has lost of their registers.
func putAllRegisters(all []*sleeper, r calls.Resumption) (failed error) {
	stopped := map[int]bool{}
	for _, s := range all {
		stopped[s.tid] = true
	}
	for tid, lost := range r.Registers {
		err := ErrStuck
		if stopped[tid] {
			err = writeLost(ownTracee(tid), lost, r.Restored != nil)
		}
		if failed == nil && err != nil {
			failed = fmt.Errorf("put back the registers of thread %d: %w", tid, err)
		}
	}
	return failed
}

// inTracer runs f in a process with one thread, whose pid cannot be reused meanwhile.
func inTracer(ctx context.Context, pid int, f func(*thread) error) error {
	pidfd, err := unix.PidfdOpen(pid, 0)
	if err != nil {
		return err
	}
	defer unix.Close(pidfd)
	return inThread(ctx, pid, pidfd, f, new(time.Duration))
}

// tracee makes PTRACE_GETREGSET or PTRACE_SETREGSET for one stopped thread, and returns how many bytes the kernel has
// written or read.
type tracee func(request, set int, data []byte) (int, error)

// ownTracee returns a thread that the calling thread traces.
func ownTracee(tid int) tracee {
	return func(request, set int, data []byte) (int, error) {
		vector := unix.Iovec{Base: &data[0]}
		vector.SetLen(len(data))
		err := ptrace(request, tid, uintptr(set), uintptr(unsafe.Pointer(&vector)))
		runtime.KeepAlive(data)
		return int(vector.Len), err
	}
}

// tracee returns a thread that t traces.
func (t *thread) tracee(tid int) tracee {
	return func(request, set int, data []byte) (int, error) {
		const vectorSize = 16 // struct iovec, which the data follows
		at := (t.saved.freeStack() - vectorSize - uint64(len(data))) &^ 15
		b := binary.NativeEndian.AppendUint64(binary.NativeEndian.AppendUint64(nil, at+vectorSize), uint64(len(data)))
		b = slices.Concat(b, data)
		if err := t.writeMemory(at, b); err != nil {
			return 0, err
		}
		if _, err := t.call(unix.SYS_PTRACE, uint64(request), uint64(tid), uint64(set), at); err != nil {
			return 0, err
		}
		if t.readMemory(at, b) != len(b) {
			return 0, unix.EFAULT
		}
		copy(data, b[vectorSize:])
		return int(binary.NativeEndian.Uint64(b[8:])), nil
	}
}
