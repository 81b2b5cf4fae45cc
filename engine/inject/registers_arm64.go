package inject

import (
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"sync"

	"golang.org/x/sys/unix"

	"drover/engine/calls"
)

// vectorHeader is struct user_sve_header, which begins the register sets of SVE and SME.
type vectorHeader struct {
	Size, MaxSize     uint32
	Length, MaxLength uint16
	Flags, _          uint16
}

const (
	headerSize = 16
	neonSize   = 528 // struct user_fpsimd_state
	// Flags of a vectorHeader.
	holdsVectors, inheritsLength = 1, unix.PR_SVE_VL_INHERIT >> 16
)

// processor says which extensions the kernel offers.
var processor = sync.OnceValue(func() (has struct{ sve, sme bool }) {
	const hwcap, hwcap2, sve, sme = 16, 26, 1 << 22, 1 << 23
	all, _ := unix.Auxv() // every Go program has one
	for _, pair := range all {
		has.sve = has.sve || pair[0] == hwcap && pair[1]&sve != 0
		has.sme = has.sme || pair[0] == hwcap2 && pair[1]&sme != 0
	}
	return has
})

func (t tracee) set(set int, data []byte) error {
	_, err := t(unix.PTRACE_SETREGSET, set, data)
	return err
}

func readHeader(t tracee, set int) (h vectorHeader, err error) {
	b := make([]byte, headerSize)
	if _, err = t(unix.PTRACE_GETREGSET, set, b); err == nil {
		_, err = binary.Decode(b, binary.NativeEndian, &h)
	}
	return h, err
}

// readVectors returns a thread's SVE registers, or nil if a system call would discard nothing.
func readVectors(t tracee) ([]byte, error) {
	_, vectors, err := readSVE(t)
	return vectors, err
}

// readSVE is readVectors, and also returns the header. That is zero on a processor without SVE.
func readSVE(t tracee) (h vectorHeader, vectors []byte, err error) {
	if processor().sme {
		streaming, err := readHeader(t, unix.NT_ARM_SSVE)
		if err != nil {
			return h, nil, err
		}
		if streaming.Flags&holdsVectors != 0 {
			return h, nil, fmt.Errorf("%w: it is in the streaming mode of SME", calls.ErrUnsaved)
		}
	}
	if !processor().sve {
		return h, nil, nil
	}
	if h, err = readHeader(t, unix.NT_ARM_SVE); err != nil || h.Flags&holdsVectors == 0 {
		return h, nil, err
	}
	vectors = make([]byte, (h.Size+15)&^15)
	_, err = t(unix.PTRACE_GETREGSET, unix.NT_ARM_SVE, vectors)
	return h, vectors, err
}

// writeVectors puts back what readVectors has returned. The thread must make no further call for the tracer.
func writeVectors(t tracee, vectors []byte) error {
	if len(vectors) == 0 {
		return nil
	}
	return t.set(unix.NT_ARM_SVE, vectors)
}

// readLost returns what CRIU would lose of a thread. It clears the thread's branchType, with which CRIU's first
// instruction would raise SIGILL. That spares the target of one branch its check.
func readLost(t tracee) (lost calls.Registers, err error) {
	var r registers
	if err := r.readFrom(t); err != nil || !r.native() {
		return lost, err
	}
	if r.Pstate&branchType != 0 {
		r.Pstate &^= branchType
		if err := r.writeTo(t); err != nil {
			return lost, err
		}
	}
	if lost.Tagging, err = readTagging(t); err != nil {
		return lost, err
	}
	if err := noMatrix(t); err != nil {
		return lost, err
	}
	h, vectors, err := readSVE(t)
	lost.VectorLength, lost.InheritsLength, lost.Vectors = h.Length, h.Flags&inheritsLength != 0, vectors
	if vectors != nil || hasRestartCode(&r) {
		lost.General = r.bytes()
	}
	return lost, err
}

// hasRestartCode reports whether the kernel would take x0 for a restart code. CRIU lets a restored process go at the
// end of a system call of its own, with the process's registers in place. The kernel then rewinds the program by one
// instruction, and overwrites x0.
func hasRestartCode(r *registers) bool { return calls.Restarts(int64(int32(r.Regs[0]))) }

// readTagging returns a thread's setting for tagged addresses. It refuses one that checks memory tags.
func readTagging(t tracee) (uint64, error) {
	b := make([]byte, 8)
	if _, err := t(unix.PTRACE_GETREGSET, unix.NT_ARM_TAGGED_ADDR_CTRL, b); err != nil && !errors.Is(err, unix.EINVAL) { // else the kernel has none
		return 0, err
	}
	tagging := binary.NativeEndian.Uint64(b)
	if tagging&unix.PR_MTE_TCF_MASK != 0 {
		return 0, fmt.Errorf("%w: it checks memory tags (MTE)", calls.ErrUnsaved)
	}
	return tagging, nil
}

// noMatrix refuses a thread that has SME's array ZA enabled. System calls keep that, but CRIU's images lack it.
func noMatrix(t tracee) error {
	if !processor().sme {
		return nil
	}
	h, err := readHeader(t, unix.NT_ARM_ZA)
	if err == nil && h.Size > headerSize {
		return fmt.Errorf("%w: it has a matrix of SME", calls.ErrUnsaved)
	}
	return err
}

// writeLost puts back what readLost has returned. A restored thread also gets its settings. Any other thread is left
// alone if it has run since.
func writeLost(t tracee, lost calls.Registers, restored bool) error {
	if restored {
		if err := writeSettings(t, lost); err != nil {
			return err
		}
	}
	if lost.General == nil {
		return nil
	}
	var was, now registers
	copy(was.bytes(), lost.General)
	if err := now.readFrom(t); err != nil {
		return err
	}
	if restored && hasRestartCode(&was) && now.Regs[0] != was.Regs[0] {
		now.Regs[0], now.Pc = was.Regs[0], now.Pc+entrySize
		if err := now.writeTo(t); err != nil {
			return err
		}
	}
	// The pc does not count, because CRIU moves it out of a restartable sequence.
	if !restored && (now.Regs != was.Regs || now.Sp != was.Sp) {
		return nil
	}
	return writeVectors(t, lost.Vectors)
}

// writeSettings gives a restored thread its vector length and its setting for tagged addresses.
func writeSettings(t tracee, lost calls.Registers) error {
	if lost.Tagging != 0 {
		if err := t.set(unix.NT_ARM_TAGGED_ADDR_CTRL, binary.NativeEndian.AppendUint64(nil, lost.Tagging)); err != nil {
			return fmt.Errorf("allow tagged addresses: %w", err)
		}
	}
	if lost.VectorLength == 0 {
		return nil
	}
	want := vectorHeader{Size: headerSize + neonSize, Length: lost.VectorLength}
	if lost.InheritsLength {
		want.Flags = inheritsLength
	}
	has, err := readHeader(t, unix.NT_ARM_SVE)
	if err != nil || has.Length == want.Length && has.Flags&inheritsLength == want.Flags {
		return err
	}
	neon := make([]byte, neonSize)
	if _, err := t(unix.PTRACE_GETREGSET, unix.NT_PRFPREG, neon); err != nil {
		return err
	}
	header, _ := binary.Append(nil, binary.NativeEndian, want) // its size is fixed
	return t.set(unix.NT_ARM_SVE, slices.Concat(header, neon))
}
