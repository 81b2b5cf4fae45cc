package track

import (
	"fmt"
	"os"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"drover/engine/image"
	"drover/internal/linux/oldkernel"
	"drover/internal/linux/proc"
)

// process is another process's memory, open for reading.
type process struct {
	pid     int
	mem     *os.File
	pagemap *os.File
	regions []region // buffer for scan
	shares  bool     // see readAll
	noScan  bool     // the kernel has no PAGEMAP_SCAN
}

func openProcess(pid int) (*process, error) {
	mem, err := os.Open(fmt.Sprintf("/proc/%d/mem", pid))
	if err != nil {
		return nil, err
	}
	pagemap, err := os.Open(fmt.Sprintf("/proc/%d/pagemap", pid))
	if err != nil {
		mem.Close()
		return nil, err
	}
	return &process{pid: pid, mem: mem, pagemap: pagemap, shares: proc.MayShareMemory(pid), noScan: oldkernel.Lacks(6, 7)}, nil
}

func (p *process) close() {
	p.mem.Close()
	p.pagemap.Close()
}

// pages returns the number of the process's anonymous pages, resident or swapped out.
func (p *process) pages() uint64 {
	return uint64(proc.Status(p.pid).Anonymous()) / image.PageSize
}

// mapping is a line of /proc/PID/maps.
type mapping struct {
	start, end uint64
	offset     uint64 // in the file, in bytes
	perm, name string
	device     uint64
	inode      uint64
}

func (p *process) maps() (all []mapping, err error) {
	err = proc.EachMapping(p.pid, func(m proc.Mapping) {
		name, _, _ := strings.Cut(m.Path, " ")
		all = append(all, mapping{m.Start, m.End, m.Offset, m.Perms, name, m.Device, m.Inode})
	})
	return all, err
}

func (m mapping) private() bool { return strings.HasSuffix(m.perm, "p") }

// memoryNames lists the kernel's name prefixes for mappings of memory-only files.
var memoryNames = []string{"/dev/zero", "/memfd:", "/SYSV", "[anon_shmem:"}

// file reports whether the mapping is backed by a file on a file system, which trackers do not copy.
func (m mapping) file() bool {
	return m.inode != 0 && !slices.ContainsFunc(memoryNames, func(name string) bool { return strings.HasPrefix(m.name, name) })
}

// anonymous reports whether the mapping is private and anonymous, so that only the program has written to it.
func (m mapping) anonymous() bool { return m.private() && m.inode == 0 && !m.kernelOwned() }

// kernelOwned reports whether the mapping is vdso, vvar or vsyscall. These few pages are left to the final dump.
func (m mapping) kernelOwned() bool { return strings.HasPrefix(m.name, "[v") }

// dumped reports whether a dump contains the mapping's pages. It omits kernel mappings and shared files.
func (m mapping) dumped() bool { return !m.kernelOwned() && (m.private() || !m.file()) }

// readAll fills b from some ranges, and reports whether all their pages were readable.
//
// process_vm_readv pins pages, for which the kernel first copies those that the process shares since a fork. That would
// multiply the memory of a server with many forks. /proc/PID/mem does not do that, and is about half as fast.
func (p *process) readAll(b []byte, ranges []unix.RemoteIovec) bool {
	if rest := b; p.shares && !slices.ContainsFunc(ranges, func(r unix.RemoteIovec) bool {
		_, err := p.mem.ReadAt(rest[:r.Len], int64(r.Base))
		rest = rest[r.Len:]
		return err != nil
	}) {
		return true
	}
	n, err := unix.ProcessVMReadv(p.pid, []unix.Iovec{{Base: &b[0], Len: uint64(len(b))}}, ranges, 0)
	return err == nil && n == len(b)
}

// read fills b from addr and reports which pages were readable. An unreadable page was unmapped meanwhile.
func (p *process) read(addr uint64, b []byte) func(page int) bool {
	if p.readAll(b, []unix.RemoteIovec{{Base: uintptr(addr), Len: len(b)}}) {
		return func(int) bool { return true }
	}
	// Fall back to /proc/PID/mem, which can read PROT_NONE memory. Go page by page to find the unmapped ones.
	good := make([]bool, len(b)/image.PageSize)
	for i := range good {
		o := i * image.PageSize
		k, err := p.mem.ReadAt(b[o:o+image.PageSize], int64(addr)+int64(o))
		good[i] = err == nil && k == image.PageSize
	}
	return func(page int) bool { return good[page] }
}
