package criu

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"os"
	"runtime"
	"strings"
	"unsafe"

	"golang.org/x/sys/unix"
)

// Constants of include/uapi/linux/bpf.h.
const (
	progLoad   = 5
	linkCreate = 28
	iterCreate = 33

	progTracing = 26
	attachIter  = 28
	seqWrite    = 127 // bpf_seq_write
)

type (
	instruction struct {
		code, registers uint8
		offset          int16
		value           int32
	}
	loadAttr struct {
		kind, count       uint32
		instructions      uint64
		license           uint64
		logLevel, logSize uint32
		log               uint64
		_                 [2]uint32
		_                 [16]byte
		_                 uint32
		attach            uint32
		_                 [9]uint32
		attachTo          uint32
		_                 [4]uint32
	}
	linkAttr struct {
		prog, _, attach, _ uint32
		about              uint64
		aboutSize, _       uint32
	}
	taskAbout struct{ _, process, _, _ uint32 }
	iterAttr  struct{ link, _ uint32 }
)

func bpfCall[T any](command uintptr, attr *T) (*os.File, error) {
	fd, _, e := unix.Syscall(unix.SYS_BPF, command, uintptr(unsafe.Pointer(attr)), unsafe.Sizeof(*attr))
	if e != 0 {
		return nil, e
	}
	unix.CloseOnExec(int(fd))
	return os.NewFile(fd, "bpf"), nil
}

// mapping is the record that the BPF program writes for each mapping.
type mapping struct{ start, end, flags uint64 }

const mappingSize = 24

// program returns a BPF program that writes the start, end and flags of each mapping.
func program(start, end, flags int16) []instruction {
	const (
		load, store, move, add = 0x79, 0x7b, 0xbf, 0x07
		set, ifEqual           = 0xb7, 0x15
		call, exit             = 0x85, 0x95
	)
	of := func(to, from uint8) uint8 { return from<<4 | to }
	return []instruction{
		{move, of(6, 1), 0, 0},
		{load, of(7, 1), 16, 0}, // the mapping, nil at the end
		{ifEqual, of(7, 0), 12, 0},
		{load, of(1, 7), start, 0},
		{store, of(10, 1), -24, 0},
		{load, of(1, 7), end, 0},
		{store, of(10, 1), -16, 0},
		{load, of(1, 7), flags, 0},
		{store, of(10, 1), -8, 0},
		{load, of(1, 6), 0, 0},
		{load, of(1, 1), 0, 0}, // the file that is read
		{move, of(2, 10), 0, 0},
		{add, of(2, 0), 0, -24},
		{set, of(3, 0), 0, 24},
		{call, 0, 0, seqWrite},
		{set, of(0, 0), 0, 0},
		{exit, 0, 0, 0},
	}
}

// load loads the BPF program into the kernel.
func load() (*os.File, error) {
	t, err := kernel()
	if err != nil {
		return nil, err
	}
	iterator, err := t.find(kindFunc, "bpf_iter_task_vma")
	if err != nil {
		return nil, err
	}
	mapping, err := t.find(kindStruct, "vm_area_struct")
	if err != nil {
		return nil, err
	}
	var at [3]int16
	for i, member := range []string{"vm_start", "vm_end", "vm_flags"} {
		var ok bool
		if at[i], ok = t.offset(mapping, member); !ok {
			return nil, fmt.Errorf("this kernel's mappings have no %s", member)
		}
	}
	var pins runtime.Pinner
	defer pins.Unpin()
	code, license, said := program(at[0], at[1], at[2]), []byte("Dual MIT/GPL\x00"), make([]byte, 16<<10)
	attr := loadAttr{
		kind: progTracing, count: uint32(len(code)), instructions: address(&pins, &code[0]), license: address(&pins, &license[0]),
		attach: attachIter, attachTo: iterator,
	}
	prog, err := bpfCall(progLoad, &attr)
	if err != nil { // retry with the verifier's log, to learn why
		attr.logLevel, attr.logSize, attr.log = 1, uint32(len(said)), address(&pins, &said[0])
		if prog, err = bpfCall(progLoad, &attr); err != nil {
			err = fmt.Errorf("%w: %s", err, strings.TrimSpace(unix.ByteSliceToString(said)))
		}
	}
	return prog, err
}

// address pins a value and returns its address for the kernel. On a stack, the value could move before the call.
func address[T any](pins *runtime.Pinner, v *T) uint64 {
	pins.Pin(v)
	return uint64(uintptr(unsafe.Pointer(v)))
}

// iterate runs the program over the mappings of a process, and returns them in address order.
func iterate(prog *os.File, pid int) (all []mapping, err error) {
	var pins runtime.Pinner
	defer pins.Unpin()
	about := taskAbout{process: uint32(pid)} // selected by thread, the kernel would repeat the last part forever
	link, err := bpfCall(linkCreate, &linkAttr{prog: uint32(prog.Fd()), attach: attachIter, about: address(&pins, &about), aboutSize: uint32(unsafe.Sizeof(about))})
	if err != nil {
		return nil, err
	}
	defer link.Close()
	out, err := bpfCall(iterCreate, &iterAttr{link: uint32(link.Fd())})
	if err != nil {
		return nil, err
	}
	defer out.Close()
	buf := make([]byte, 4096*mappingSize)
	for {
		n, err := out.Read(buf)
		if errors.Is(err, io.EOF) {
			return all, nil
		}
		if err != nil {
			return nil, err
		}
		for b := buf[:n]; len(b) >= mappingSize; b = b[mappingSize:] {
			m := mapping{binary.NativeEndian.Uint64(b), binary.NativeEndian.Uint64(b[8:]), binary.NativeEndian.Uint64(b[16:])}
			if len(all) > 0 && m.start < all[len(all)-1].end {
				return nil, errors.New("the kernel listed overlapping or unordered mappings")
			}
			all = append(all, m)
		}
	}
}
