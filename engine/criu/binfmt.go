package criu

import (
	"debug/elf"
	"encoding/binary"
	"errors"
	"os"
	"slices"

	"drover/internal/linux/proc"
)

// Since 4.3, CRIU mounts binfmt_misc from inside a tree's user namespace, to list the formats that the tree has
// registered. A service's mounts belong to the host's user namespace, so the kernel refuses that and the dump fails. For
// the same reason the service has registered none. No option leaves the step out, so the function is made to return 0,
// as it does on a kernel before 6.7. That changes the memory of one CRIU process, and no file.
const dumpsFormats = "binfmt_misc_dump_sandboxed"

// returnZero is the code of a function that returns 0.
var returnZero = map[elf.Machine][]byte{
	elf.EM_X86_64:  {0xf3, 0x0f, 0x1e, 0xfa, 0x31, 0xc0, 0xc3},                               // endbr64; xor %eax,%eax; ret
	elf.EM_AARCH64: {0x5f, 0x24, 0x03, 0xd5, 0x00, 0x00, 0x80, 0x52, 0xc0, 0x03, 0x5f, 0xd6}, // bti c; mov w0, #0; ret
}

// skipFunction makes an exported function of an idle process return 0. It does nothing if the program lacks it.
func skipFunction(pid int, name string) error {
	program, err := elf.Open(proc.Path(pid, "exe"))
	if err != nil {
		return err
	}
	defer program.Close()
	code := returnZero[program.Machine]
	symbols, _ := program.DynamicSymbols() // a static program has none
	i := slices.IndexFunc(symbols, func(s elf.Symbol) bool {
		return s.Name == name && elf.ST_TYPE(s.Info) == elf.STT_FUNC && s.Size >= uint64(len(code))
	})
	if i < 0 || code == nil {
		return nil
	}
	entry, err := entryPoint(pid)
	if err != nil {
		return err
	}
	memory, err := os.OpenFile(proc.Path(pid, "mem"), os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	defer memory.Close()
	_, err = memory.WriteAt(code, int64(entry-program.Entry+symbols[i].Value))
	return err
}

// entryPoint returns the address at which a process's program has begun.
func entryPoint(pid int) (uint64, error) {
	const atEntry = 9
	vector, err := os.ReadFile(proc.Path(pid, "auxv"))
	for ; len(vector) >= 16; vector = vector[16:] {
		if binary.NativeEndian.Uint64(vector) == atEntry {
			return binary.NativeEndian.Uint64(vector[8:]), nil
		}
	}
	return 0, errors.Join(errors.New("its entry point is not known"), err)
}
