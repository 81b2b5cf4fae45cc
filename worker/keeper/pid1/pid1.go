//go:build amd64 || arm64

// Package pid1 provides the init of a workload's pid namespace. It reaps orphans, forwards signals to the workload's
// command, copies the tree's syslog messages to standard error and the journal, and exits when the command does.
//
// It is dumped and restored with its tree, also on hosts of other releases, so it has no dependencies: a few dozen
// instructions, system calls and a little stack. It is written in Go assembly (program_GOARCH.s), and Program copies
// it out of drover's own text. It is written to the tree's own /dev, so it needs no file of the host.
//
// If a signal kills the command, init cannot raise it on itself, because the kernel protects pid 1. It exits with 128
// plus the signal number, like a shell. It first renames itself to Killed, so that its parent can tell this from an
// ordinary exit code.
package pid1

import (
	"bytes"
	"encoding/binary"
	"unsafe"
)

// The program's code begins at code and ends before codeEnd; program_GOARCH.s sets both.
var code, codeEnd *byte

// loadAt is the address that the program is loaded at.
const loadAt = 0x400000

// Program returns init as a static ELF executable with one segment, or nil on an unsupported architecture. The
// command's parent executes it with the signals of Mask blocked and the command's pid as its argument.
func Program() []byte {
	text := unsafe.Slice(code, uintptr(unsafe.Pointer(codeEnd))-uintptr(unsafe.Pointer(code)))
	const headers = 64 + 56
	size := uint64(headers + len(text))
	var b bytes.Buffer
	for _, part := range []any{
		[16]byte{0x7f, 'E', 'L', 'F', 2, 1, 1}, // 64 bits, little endian
		uint16(2), uint16(machine), uint32(1),  // an executable
		uint64(loadAt + headers), uint64(64), uint64(0), // entry, program headers, no section headers
		uint32(0), uint16(64), uint16(56), uint16(1), // one program header
		uint16(64), uint16(0), uint16(0), //
		uint32(1), uint32(5), // to be loaded, readable and executable
		uint64(0), uint64(loadAt), uint64(loadAt), size, size, // all of the file
		uint64(0x10000), // aligned for each page size
	} {
		_ = binary.Write(&b, binary.LittleEndian, part) // writing to a buffer cannot fail
	}
	b.Write(text)
	return b.Bytes()
}
