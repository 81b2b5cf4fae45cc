package tasks

import (
	"fmt"
	"slices"

	"golang.org/x/sys/unix"

	"drover/engine/image"
	"drover/internal/linux/bpf"
	"drover/internal/linux/proc"
)

// mapping is one mapping of a process.
type mapping struct {
	mappingKind
	hasPages bool // it may have pages that are not its file's
}

// mappingKind is equal for a mapping that a fork has inherited and not changed.
type mappingKind struct {
	image.Range
	flags, offset uint64
	file          path // zero if it has none
	writesFile    bool // the file is open for writing
	isKernels     bool // such as the vdso
}

// Flags of a mapping (include/linux/mm.h). checkMappings tests them.
const (
	vmAccess    = 0x7 // as mmap's protection
	vmShared    = 0x8
	vmMayAccess = 0x70
	vmMayShare  = 0x80
	vmGrowsDown = 0x100
	vmNoReserve = 0x200000
	vmDroppable = 1 << 40 // the C library keeps the state of getrandom there
	// vmBookkeeping says how the kernel accounts for a mapping and who tracks it: VM_ACCOUNT, VM_UFFD_WP and VM_SOFTDIRTY.
	vmBookkeeping = 0x100000 | 0x1000 | 0x8000000
)

// adviceFlags has the flag for each advice that CRIU saves.
var adviceFlags = map[int]uint64{
	unix.MADV_SEQUENTIAL: 0x8000, unix.MADV_RANDOM: 0x10000, unix.MADV_DONTFORK: 0x20000, unix.MADV_WIPEONFORK: 0x2000000,
	unix.MADV_DONTDUMP: 0x4000000, unix.MADV_HUGEPAGE: 0x20000000, unix.MADV_NOHUGEPAGE: 0x40000000, unix.MADV_MERGEABLE: 0x80000000,
}

func (k *kernel) readMappings(pid int) (all []mapping, err error) {
	const writes = 2 // FMODE_WRITE
	f := k.mapping
	all = make([]mapping, 0, 256)
	err = k.mappings.Each(pid, func(r bpf.Record) {
		m := mappingKind{
			Range: image.Range{Start: f.start.Of(r), End: f.end.Of(r)}, flags: f.flags.Of(r) &^ vmBookkeeping,
			file: path{f.mount.Of(r), f.name.Of(r)}, writesFile: f.mode.Of(r)&writes != 0,
		}
		if len(all) > 0 && m.Start < all[len(all)-1].End {
			return
		}
		if m.file != (path{}) {
			m.offset = f.offset.Of(r) * image.PageSize
		} else {
			m.isKernels = f.operations.Of(r) != 0
		}
		all = append(all, mapping{m, f.hasPages.Of(r) != 0})
	})
	return all, err
}

// isAnonymous reports whether a mapping is private, and has no file.
func (m mappingKind) isAnonymous() bool { return m.file == path{} && !m.isKernels }

// describe returns a mapping without its file, and whether mmap and madvise can give it all its flags.
func (m mappingKind) describe() (_ image.ForkMapping, known bool) {
	d := image.ForkMapping{Range: m.Range, Protection: m.flags & vmAccess, Flags: unix.MAP_PRIVATE, Offset: m.offset}
	if m.flags&vmMayShare != 0 {
		d.Flags = unix.MAP_SHARED
	}
	if m.flags&vmDroppable != 0 {
		d.Flags = unix.MAP_DROPPABLE
	}
	if m.isAnonymous() {
		d.Flags |= unix.MAP_ANONYMOUS
	}
	if m.flags&vmGrowsDown != 0 {
		d.Flags |= unix.MAP_GROWSDOWN
	}
	if m.flags&vmNoReserve != 0 {
		d.Flags |= unix.MAP_NORESERVE
	}
	if m.writesFile {
		d.Access = unix.O_RDWR
	}
	rest := m.flags &^ (vmAccess | vmShared | vmMayAccess | vmMayShare | vmGrowsDown | vmNoReserve | vmDroppable)
	if rest == 0 {
		return d, true
	}
	for advice, flag := range adviceFlags {
		if rest&flag != 0 {
			d.Advice, rest = d.Advice|1<<advice, rest&^flag
		}
	}
	return d, rest == 0
}

// plainMappings describes the mappings of a fork, without the kernel's. It returns false unless they are all plain.
func (c *chooser) plainMappings(pid int, own, parent []mapping) (all []image.ForkMapping, plain bool) {
	kernels := 0
	for _, m := range parent {
		if m.isKernels {
			kernels++
		}
	}
	all = make([]image.ForkMapping, 0, len(own))
	for _, m := range own {
		for len(parent) > 0 && parent[0].Start < m.Start {
			parent = parent[1:]
		}
		inherited := len(parent) > 0 && parent[0].mappingKind == m.mappingKind && !m.isAnonymous()
		d, known := m.describe()
		switch {
		case m.isKernels && inherited && !m.hasPages:
			kernels--
			continue
		case m.isKernels:
			return nil, false
		case inherited && (known || d.Flags&unix.MAP_SHARED != 0): // the pages of a shared one are not the fork's
			d.Inherited = true
		case !known:
			return nil, false
		case !m.isAnonymous():
			if d.File = c.names.find(pid, m.file, proc.Path(pid, fmt.Sprintf("map_files/%x-%x", m.Start, m.End))); d.File == nil {
				return nil, false
			}
		}
		all = append(all, d)
	}
	return slices.Clip(all), kernels == 0
}
