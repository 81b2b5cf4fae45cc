// Package kernelstate reads state of a process that /proc does not show, without stopping or changing the process. A BPF
// program reads it from the kernel's object behind a descriptor. That needs a kernel with BTF, and permission to load
// BPF programs.
package kernelstate

import (
	"errors"
	"fmt"
	"slices"
	"sync"

	"github.com/cilium/ebpf"
	"github.com/cilium/ebpf/asm"
	"golang.org/x/sys/unix"

	"drover/internal/linux/bpf"
	"drover/internal/linux/oldkernel"
	"drover/internal/linux/osfile"
	"drover/internal/linux/proc"
)

// Eventfd is the target of an eventfd's link in /proc/PID/fd.
const Eventfd = "anon_inode:[eventfd]"

// ErrUnreadable means that this host cannot read such state at all.
var ErrUnreadable = errors.New("BPF cannot read the kernel's objects")

// IsSemaphore reports whether a process's eventfd has EFD_SEMAPHORE. info is the descriptor's fdinfo.
func IsSemaphore(pid, fd int, info proc.Fields) (bool, error) {
	if ListsSemaphores() {
		return info.Int("eventfd-semaphore") == 1, nil
	}
	r, err := loaded()
	if err != nil {
		return false, err
	}
	own, err := osfile.DuplicateFrom(pid, fd)
	if err != nil {
		return false, err
	}
	defer unix.Close(own)
	return r.has(own, r.eventfdFlags, unix.EFD_SEMAPHORE)
}

// ListsSemaphores reports whether an eventfd's fdinfo shows EFD_SEMAPHORE (Linux 6.5), so that IsSemaphore needs no BPF.
func ListsSemaphores() bool { return listsSemaphores() }

var listsSemaphores = sync.OnceValue(func() bool { // tests replace it
	if oldkernel.Lacks(6, 5) {
		return false
	}
	fd, err := unix.Eventfd(0, unix.EFD_SEMAPHORE|unix.EFD_CLOEXEC)
	if err != nil {
		return false
	}
	defer unix.Close(fd)
	return proc.FDInfo(unix.Getpid(), fd).Int("eventfd-semaphore") == 1
})

// DeniesWriteExec reports whether a process has PR_SET_MDWE (Linux 6.3).
func DeniesWriteExec(pid int) (bool, error) {
	const hasMDWE = 1 << 28 // MMF_HAS_MDWE in include/linux/mm_types.h
	r, err := loaded()
	if err != nil {
		return false, err
	}
	fd, err := unix.Open(proc.Path(pid, "auxv"), unix.O_RDONLY|unix.O_CLOEXEC, 0) // its object is the mm_struct
	if err != nil {
		return false, err
	}
	defer unix.Close(fd)
	return r.has(fd, r.memoryFlags, hasMDWE)
}

// Load loads the program, unless that was done before. It takes tens of milliseconds. The error is an ErrUnreadable.
func Load() error {
	_, err := loaded()
	return err
}

// reader has the program, and the offsets of the fields that it is asked for.
type reader struct {
	prog                      *ebpf.Program
	eventfdFlags, memoryFlags int32
}

var loaded = sync.OnceValues(func() (*reader, error) {
	r, err := load()
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrUnreadable, err)
	}
	return r, nil
})

// load loads a program that takes a descriptor of the calling process and an offset, and returns the four bytes at that
// offset in the file's private_data.
func load() (_ *reader, err error) {
	const fd, offset, scratch = asm.R6, asm.R7, -8
	t := bpf.NewKernelTypes()
	r := &reader{eventfdFlags: t.Offset("eventfd_ctx", "flags"), memoryFlags: t.Offset("mm_struct", "flags")}
	code := slices.Concat(
		asm.Instructions{asm.LoadMem(fd, asm.R1, 0, asm.DWord), asm.LoadMem(offset, asm.R1, 8, asm.DWord), asm.FnGetCurrentTask.Call()},
		t.Read(asm.R0, "task_struct", "files", scratch), t.Read(asm.R0, "files_struct", "fdt", scratch), t.Read(asm.R0, "fdtable", "fd", scratch),
		asm.Instructions{asm.Mul.Imm(fd, 8), asm.Add.Reg(asm.R0, fd)}, bpf.Load(asm.R0, 0, asm.DWord, scratch),
		t.Read(asm.R0, "file", "private_data", scratch),
		asm.Instructions{asm.Add.Reg(asm.R0, offset)}, bpf.Load(asm.R0, 0, asm.Word, scratch),
		asm.Instructions{asm.Return()})
	if t.Err != nil {
		return nil, t.Err
	}
	r.prog, err = ebpf.NewProgram(&ebpf.ProgramSpec{Name: "drover_state", Type: ebpf.RawTracepoint, Instructions: code, License: "Dual MIT/GPL"})
	if err != nil {
		return nil, err
	}
	if err := errors.Join(r.try(0), r.try(unix.EFD_SEMAPHORE)); err != nil {
		return nil, errors.Join(err, r.prog.Close())
	}
	return r, nil
}

// try checks the program on an eventfd of this process. A read that the kernel denies would otherwise pass for zero.
func (r *reader) try(flags int) error {
	fd, err := unix.Eventfd(0, flags|unix.EFD_CLOEXEC)
	if err != nil {
		return err
	}
	defer unix.Close(fd)
	is, err := r.has(fd, r.eventfdFlags, unix.EFD_SEMAPHORE)
	if err == nil && is != (flags != 0) {
		return errors.New("the program misreads an eventfd")
	}
	return err
}

// has reports whether a flag is set in the object behind a descriptor of this process.
func (r *reader) has(fd int, offset int32, flag uint32) (bool, error) {
	flags, err := r.prog.Run(&ebpf.RunOptions{Context: [2]uint64{uint64(fd), uint64(offset)}})
	return flags&flag != 0, err
}
