package inject

import (
	"encoding/binary"
	"errors"
	"fmt"
	"unsafe"

	"golang.org/x/sys/unix"

	"drover/engine/image"
)

// words returns the registers in the order of image.Context.
func (r *registers) words() *[27]uint64 { return (*[27]uint64)(unsafe.Pointer(&r.PtraceRegs)) }

// list returns the address in a tasks.Script at which the thread waits.
func (r *registers) list() uint64 { return r.Rbx }

// park makes the thread wait in a call. Should that ever return, the thread has no stack.
func (r *registers) park(entry, call uint64) {
	r.enter(entry, call, nil)
	r.Rsp = 0
}

func (t *thread) vectors(request int, area []byte) error {
	vector := unix.Iovec{Base: &area[0], Len: uint64(len(area))}
	return ptrace(request, t.tid, unix.NT_X86_XSTATE, uintptr(unsafe.Pointer(&vector)))
}

// context reads a stopped thread as CRIU would (compel_get_task_regs, and fixup_thread_rseq in criu/cr-dump.c).
func (t *thread) context() (c image.Context, err error) {
	const restartSys, restartNoHandler, restartBlock = -512, -514, -516
	var conf struct {
		image.Rseq
		flags, _ uint32
	}
	c.Vectors = make([]byte, image.XSaveHere().Used)
	err = errors.Join(t.saved.read(t.tid), t.vectors(unix.PTRACE_GETREGSET, c.Vectors),
		ptrace(ptraceGetSigMask, t.tid, sigSetSize, uintptr(unsafe.Pointer(&c.Blocked))),
		ptrace(ptraceGetRseq, t.tid, unsafe.Sizeof(conf), uintptr(unsafe.Pointer(&conf))))
	r := t.saved
	switch result := r.result(); {
	case err != nil:
	case !r.native():
		err = ErrForeign
	case !r.mayBeInCall():
		r.Rip, err = t.outsideSequence(conf.Address)
	case result <= restartSys && result >= restartNoHandler:
		r.Rax, r.Rip = r.Orig_rax, r.Rip-entrySize
	case result == restartBlock:
		r.setResult(-int64(unix.EINTR), 0)
	}
	c.Registers, c.Rseq = *r.words(), conf.Rseq
	return c, err
}

// outsideSequence returns the address at which a thread goes on: that of its abort handler if it is in a restartable sequence.
func (t *thread) outsideSequence(rseq uint64) (uint64, error) {
	var at, version, start, length, abort uint64 // see inSequence
	if rseq == 0 || t.peek(rseq+8, &at) && at == 0 {
		return t.saved.at(), nil
	}
	if !t.peek(at, &version) || !t.peek(at+8, &start) || !t.peek(at+16, &length) || !t.peek(at+24, &abort) || version != 0 { // or it has flags
		return 0, fmt.Errorf("its restartable sequence at %#x is of an unknown kind", at)
	}
	if t.saved.at()-start < length {
		return abort, nil
	}
	return t.saved.at(), nil
}

// setVectors gives a thread the vector registers of a context. Without protection keys there, it keeps its own.
func (t *thread) setVectors(from, scratch []byte) error {
	const keysBit = 9
	here := image.XSaveHere()
	keys, header := here.Components[keysBit], scratch[image.LegacySize:]
	keeps := keys.Size > 0 && binary.LittleEndian.Uint64(from[image.LegacySize:])&(1<<keysBit) == 0
	if !keeps {
		copy(scratch, from)
		return t.vectors(unix.PTRACE_SETREGSET, scratch)
	}
	if err := t.vectors(unix.PTRACE_GETREGSET, scratch[:here.Used]); err != nil {
		return err
	}
	copy(scratch, from[:keys.Offset])
	binary.LittleEndian.PutUint64(header, binary.LittleEndian.Uint64(header)|1<<keysBit)
	return t.vectors(unix.PTRACE_SETREGSET, scratch)
}

// keepKeyRights reads the thread's rights to protection keys, with its other extended registers. putBack writes them.
func (t *thread) keepKeyRights() (putBack func() error, err error) {
	const keysBit = 9
	if image.XSaveHere().Components[keysBit].Size == 0 {
		return func() error { return nil }, nil
	}
	area := make([]byte, image.XSaveHere().Size)
	return func() error { return t.vectors(unix.PTRACE_SETREGSET, area) }, t.vectors(unix.PTRACE_GETREGSET, area)
}
