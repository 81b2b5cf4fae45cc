package tasks

import (
	"encoding/binary"
	"slices"

	"golang.org/x/net/bpf"
	"golang.org/x/sys/unix"

	"drover/engine/image"
)

// MayPark reports whether seccomp filters allow the call Park.
func MayPark(filters []image.Filter) bool {
	// A struct seccomp_data. The interpreter reads words in the byte order of networks.
	data := make([]byte, 64)
	binary.BigEndian.PutUint32(data, Park)
	binary.BigEndian.PutUint32(data[4:], unix.AUDIT_ARCH_X86_64)
	for _, f := range filters {
		var raw []bpf.RawInstruction
		for b := range slices.Chunk(f.Code[:len(f.Code)&^7], 8) {
			raw = append(raw, bpf.RawInstruction{Op: binary.LittleEndian.Uint16(b), Jt: b[2], Jf: b[3], K: binary.LittleEndian.Uint32(b[4:])})
		}
		code, known := bpf.Disassemble(raw)
		interpreter, err := bpf.NewVM(code)
		if !known || err != nil {
			return false
		}
		if verdict, err := interpreter.Run(data); err != nil || verdict&unix.SECCOMP_RET_ACTION_FULL != unix.SECCOMP_RET_ALLOW {
			return false
		}
	}
	return true
}
