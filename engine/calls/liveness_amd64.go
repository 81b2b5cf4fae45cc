package calls

import (
	"bytes"
	"slices"

	"golang.org/x/arch/x86/x86asm"
)

var (
	r10 = []x86asm.Reg{x86asm.R10, x86asm.R10L, x86asm.R10W, x86asm.R10B}
	// endbr64 marks the target of an indirect jump, and does nothing.
	endbr64 = []byte{0xf3, 0x0f, 0x1e, 0xfa}
)

// step decodes the instruction at an address, and returns the addresses that can run next with the old value still in
// r10. ok is false if the instruction may read r10 or cannot be followed. A path ends if it overwrites r10, returns or
// calls: functions neither keep r10 nor take an argument in it.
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
