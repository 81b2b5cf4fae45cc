package calls

import (
	"bytes"
	"slices"

	"golang.org/x/arch/x86/x86asm"
)

// mostFollowed is how many instructions are followed, on all paths together. Wrappers of system calls have a few dozen.
const mostFollowed = 256

var (
	r10 = []x86asm.Reg{x86asm.R10, x86asm.R10L, x86asm.R10W, x86asm.R10B}
	// endbr64 marks the target of an indirect jump, and does nothing.
	endbr64 = []byte{0xf3, 0x0f, 0x1e, 0xfa}
)

// ignoresR10 reports whether the code from an address on is sure not to read the present value of r10. That holds if
// every path overwrites it, returns or calls first: functions neither keep r10 nor take an argument in it. It is true of
// the wrappers in glibc, musl and Go, but not of an inlined loop that sets the register once.
func ignoresR10(from uint64, memory func(uint64, []byte) int) bool {
	const window, longest = 256, 15
	var code []byte
	var start uint64
	seen := map[uint64]bool{}
	for open := []uint64{from}; len(open) > 0; {
		at := open[len(open)-1]
		if open = open[:len(open)-1]; seen[at] {
			continue
		}
		if seen[at] = true; len(seen) > mostFollowed {
			return false
		}
		if at < start || at+longest > start+uint64(len(code)) {
			start, code = at, make([]byte, window)
			code = code[:memory(at, code)]
		}
		next, ok := step(code[at-start:], at)
		if !ok {
			return false
		}
		open = append(open, next...)
	}
	return true
}

// step decodes the instruction at an address, and returns the addresses that can run next with the old value still in
// r10. ok is false if the instruction may read r10 or cannot be followed.
func step(code []byte, at uint64) (next []uint64, ok bool) {
	if bytes.HasPrefix(code, endbr64) {
		return []uint64{at + uint64(len(endbr64))}, true
	}
	in, err := x86asm.Decode(code, 64)
	if err != nil || in.Op == 0 || in.Op == x86asm.SYSCALL {
		return nil, false
	}
	whole := in.Args[0] == r10[0] || in.Args[0] == r10[1]
	switch {
	case whole && in.Op == x86asm.XOR && in.Args[0] == in.Args[1]:
		return nil, true
	case whole && slices.Contains([]x86asm.Op{x86asm.MOV, x86asm.MOVSXD, x86asm.MOVZX, x86asm.LEA, x86asm.POP}, in.Op):
		return nil, !namesR10(in.Args[1])
	case slices.ContainsFunc(in.Args[:], namesR10):
		return nil, false
	case in.Op == x86asm.RET, in.Op == x86asm.CALL, in.Op == x86asm.UD2, in.Op == x86asm.HLT:
		return nil, true
	}
	behind := at + uint64(in.Len)
	distance, jumps := in.Args[0].(x86asm.Rel)
	if jumps {
		next = append(next, behind+uint64(distance))
	}
	if in.Op == x86asm.JMP {
		return next, jumps
	}
	return append(next, behind), true
}

func namesR10(arg x86asm.Arg) bool {
	switch arg := arg.(type) {
	case x86asm.Reg:
		return slices.Contains(r10, arg)
	case x86asm.Mem:
		return slices.Contains(r10, arg.Base) || slices.Contains(r10, arg.Index)
	}
	return false
}
