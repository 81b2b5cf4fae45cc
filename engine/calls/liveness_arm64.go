package calls

import (
	"encoding/binary"
	"regexp"
	"slices"

	"golang.org/x/arch/arm64/arm64asm"
)

// x3 matches an operand that names the register. The decoder shows the registers of some operands only as text.
var x3 = regexp.MustCompile(`\b[WX]3\b`)

// overwrites lists instructions that set all of their first operand without reading it.
var overwrites = []arm64asm.Op{arm64asm.MOV, arm64asm.MOVZ, arm64asm.MOVN, arm64asm.ADR, arm64asm.ADRP, arm64asm.LDR, arm64asm.ADD, arm64asm.SUB}

// step decodes the instruction at an address, and returns the addresses that can run next with the old value still in
// x3. ok is false if the instruction may read x3 or cannot be followed. A path ends if it overwrites x3 or returns:
// functions do not keep x3. They may take an argument in it, so a call is followed.
func step(code []byte, at uint64) (next []uint64, ok bool) {
	if len(code) >= callSize && isAtomicWithoutX3(binary.LittleEndian.Uint32(code)) {
		return []uint64{at + callSize}, true
	}
	in, err := arm64asm.Decode(code)
	if err != nil {
		return nil, false
	}
	switch whole := in.Args[0] != nil && slices.Contains([]string{"X3", "W3"}, in.Args[0].String()); {
	case whole && slices.Contains(overwrites, in.Op):
		return nil, !slices.ContainsFunc(in.Args[1:], namesX3)
	case slices.ContainsFunc(in.Args[:], namesX3), in.Op == arm64asm.SVC, in.Op == arm64asm.BR, in.Op == arm64asm.BLR:
		return nil, false
	case in.Op == arm64asm.RET, in.Op == arm64asm.BRK:
		return nil, true
	}
	if _, always := in.Args[0].(arm64asm.PCRel); in.Op != arm64asm.B || !always {
		next = append(next, at+callSize)
	}
	if slices.Contains([]arm64asm.Op{arm64asm.B, arm64asm.BL, arm64asm.CBZ, arm64asm.CBNZ, arm64asm.TBZ, arm64asm.TBNZ}, in.Op) {
		for _, arg := range in.Args {
			if distance, is := arg.(arm64asm.PCRel); is {
				next = append(next, at+uint64(distance))
			}
		}
	}
	return next, true
}

func namesX3(arg arm64asm.Arg) bool { return arg != nil && x3.MatchString(arg.String()) }

// isAtomicWithoutX3 reports whether an instruction is CAS, SWP or one like LDADD, and does not name x3. The decoder lacks
// them. glibc before 2.41 reaches one behind each call that can be cancelled.
func isAtomicWithoutX3(in uint32) bool {
	atomic := in&0x3fa07c00 == 0x08a07c00 || in&0x3f20fc00 == 0x38208000 || in&0x3f208c00 == 0x38200000
	return atomic && in&31 != 3 && in>>5&31 != 3 && in>>16&31 != 3
}
