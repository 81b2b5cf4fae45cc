package criu

import (
	"bytes"
	"fmt"
	"math/bits"
	"os"
	"slices"
	"strings"
	"unsafe"

	"golang.org/x/sys/unix"

	"drover/internal/linux/oldkernel"
	"drover/internal/linux/proc"
)

// This file generates the mapping headers and flags of /proc/PID/smaps cheaply. Reading the real file makes the kernel
// visit every page, which locks the memory for 10 to 60 ms per GiB.
//
// A BPF program reads the flags. Their bit positions are not a stable ABI, so the names are learned from this process's
// own mappings. A flag that was not seen there is an error.

// vmFlagsReader generates smaps text. It is safe for concurrent use.
type vmFlagsReader struct {
	prog  *os.File
	names [64]string // by bit; "" if unknown
}

// newVMFlagsReader returns a vmFlagsReader. It needs Linux 6.1 with BTF, and permission to load BPF programs.
func newVMFlagsReader() (*vmFlagsReader, error) {
	if oldkernel.Lacks(6, 1) {
		return nil, fmt.Errorf("read flags of mappings by BPF (Linux 6.1): %w", unix.ENOSYS)
	}
	prog, err := load()
	if err != nil {
		return nil, fmt.Errorf("read flags of mappings by BPF: %w", err)
	}
	r := &vmFlagsReader{prog: prog}
	if err := r.learn(); err != nil {
		prog.Close()
		return nil, fmt.Errorf("learn the names of the flags that mappings have: %w", err)
	}
	return r, nil
}

// Account returns the header and VmFlags lines of a process's smaps. The process must be stopped. Otherwise mappings
// and flags may not match, which is usually detected as an error.
func (r *vmFlagsReader) Account(pid int) ([]byte, error) {
	maps, err := os.ReadFile(fmt.Sprintf("/proc/%d/maps", pid))
	if err != nil {
		return nil, err
	}
	all, err := iterate(r.prog, pid)
	if err != nil {
		return nil, err
	}
	out := make([]byte, 0, 2*len(maps))
	for line := range bytes.Lines(maps) {
		out = append(out, line...)
		if bytes.HasSuffix(line, []byte(" [vsyscall]\n")) { // a kernel page that is in no process's list of mappings
			continue
		}
		start, end, ok := proc.ParseSpan(string(line))
		if !ok || len(all) == 0 || all[0].start != start || all[0].end != end {
			return nil, fmt.Errorf("the flags read for pid %d do not match its mappings", pid)
		}
		out = append(out, "VmFlags: "...)
		for left := all[0].flags; left != 0; left &= left - 1 {
			name := r.names[bits.TrailingZeros64(left)]
			if name == "" {
				return nil, fmt.Errorf("pid %d has a mapping with the unknown flags %#x", pid, all[0].flags)
			}
			out = append(append(out, name...), ' ')
		}
		out, all = append(out, '\n'), all[1:]
	}
	if len(all) > 0 {
		return nil, fmt.Errorf("pid %d has mappings that are not listed", pid)
	}
	return out, nil
}

// samples describes test mappings that together have every flag that a process can request.
var samples = []struct {
	prot, flags int
	advice      int
}{
	{prot: unix.PROT_READ | unix.PROT_WRITE, flags: unix.MAP_PRIVATE},
	{prot: unix.PROT_READ | unix.PROT_WRITE, flags: unix.MAP_SHARED},
	{prot: unix.PROT_READ | unix.PROT_WRITE, flags: unix.MAP_PRIVATE | unix.MAP_NORESERVE},
	{prot: unix.PROT_READ | unix.PROT_WRITE, flags: unix.MAP_PRIVATE | unix.MAP_GROWSDOWN},
	{prot: unix.PROT_READ | unix.PROT_WRITE, flags: unix.MAP_PRIVATE | unix.MAP_LOCKED},
	{prot: unix.PROT_READ | unix.PROT_WRITE, flags: unix.MAP_DROPPABLE},
	{prot: unix.PROT_NONE, flags: unix.MAP_PRIVATE, advice: unix.MADV_SEQUENTIAL},
	{prot: unix.PROT_NONE, flags: unix.MAP_PRIVATE, advice: unix.MADV_RANDOM},
	{prot: unix.PROT_NONE, flags: unix.MAP_PRIVATE, advice: unix.MADV_DONTFORK},
	{prot: unix.PROT_NONE, flags: unix.MAP_PRIVATE, advice: unix.MADV_WIPEONFORK},
	{prot: unix.PROT_NONE, flags: unix.MAP_PRIVATE, advice: unix.MADV_DONTDUMP},
	{prot: unix.PROT_NONE, flags: unix.MAP_PRIVATE, advice: unix.MADV_HUGEPAGE},
	{prot: unix.PROT_NONE, flags: unix.MAP_PRIVATE, advice: unix.MADV_NOHUGEPAGE},
	{prot: unix.PROT_NONE, flags: unix.MAP_PRIVATE, advice: unix.MADV_MERGEABLE},
}

// learn finds the name of each flag bit, from test mappings in this process that no other code changes.
func (r *vmFlagsReader) learn() error {
	var pages []uint64
	for _, s := range samples {
		b, err := unix.Mmap(-1, 0, os.Getpagesize(), s.prot, s.flags|unix.MAP_ANONYMOUS)
		if err != nil {
			continue // its flag stays unknown
		}
		defer unix.Munmap(b)
		if s.advice != 0 {
			_ = unix.Madvise(b, s.advice) // likewise
		}
		pages = append(pages, uint64(uintptr(unsafe.Pointer(unsafe.SliceData(b)))))
	}
	if len(pages) > 0 {
		defer watch(pages[0])()
	}
	all, err := iterate(r.prog, os.Getpid())
	if err != nil {
		return err
	}
	smaps, err := os.ReadFile("/proc/self/smaps")
	if err != nil {
		return err
	}
	var now mapping
	for line := range strings.Lines(string(smaps)) {
		if start, end, ok := proc.ParseSpan(line); ok {
			now = mapping{}
			kernels := strings.HasSuffix(line, " [vdso]\n") || strings.Contains(line, " [vvar")
			if kernels || slices.ContainsFunc(pages, func(page uint64) bool { return start <= page && page < end }) {
				if i := slices.IndexFunc(all, func(m mapping) bool { return m.start == start && m.end == end }); i >= 0 {
					now = all[i]
				}
			}
			continue
		}
		if names, ok := strings.CutPrefix(line, "VmFlags:"); ok {
			r.name(now.flags, strings.Fields(names))
		}
	}
	return nil
}

// name records the names of a mapping's flag bits. The kernel lists them from the lowest bit up, but omits some, so
// name ignores a mapping whose counts differ.
func (r *vmFlagsReader) name(flags uint64, names []string) {
	if bits.OnesCount64(flags) != len(names) {
		return
	}
	for _, name := range names {
		r.names[bits.TrailingZeros64(flags)] = name
		flags &= flags - 1
	}
}

// watch registers a page for userfaultfd write protection, as the trackers do, so that it gets that flag. end undoes
// it.
func watch(page uint64) (end func()) {
	const userModeOnly, api, register, version, writeProtect = 1, 0xc018aa3f, 0xc020aa00, 0xaa, 1 << 1
	fd, _, e := unix.Syscall(unix.SYS_USERFAULTFD, unix.O_CLOEXEC|unix.O_NONBLOCK|userModeOnly, 0, 0)
	if e != 0 {
		return func() {}
	}
	for _, call := range []struct {
		request uintptr
		arg     [4]uint64
	}{{api, [4]uint64{version}}, {register, [4]uint64{page, uint64(os.Getpagesize()), writeProtect}}} {
		_, _, _ = unix.Syscall(unix.SYS_IOCTL, fd, call.request, uintptr(unsafe.Pointer(&call.arg))) // without it the flag stays unknown
	}
	return func() { unix.Close(int(fd)) }
}
