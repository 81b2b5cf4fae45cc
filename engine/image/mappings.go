package image

import (
	"fmt"
	"slices"

	"golang.org/x/sys/unix"
)

const magicMM = 0x57492820

// maxMM limits the size of an mm image. Its single record holds every mapping, at about 60 bytes each, and Linux allows
// 65,530 mappings by default.
const maxMM = 64 << 20

// Range is the address range [Start, End).
type Range struct{ Start, End uint64 }

// mapping is a memory mapping of a process, as recorded in its mm image (images/mm.proto, images/vma.proto).
type mapping struct {
	Range
	prot   uint64 // mmap's PROT_ bits
	flags  uint64 // mmap's MAP_ bits, as set by parse_vmflags in criu/proc_parse.c
	status uint64 // criu/include/image.h
	advice uint64 // one bit for each madvise value
	file   uint64 // for a mapped file, the id of its file description
	access uint64 // the flags with which that file is open
}

const (
	vmaRegular     = 1 << 0
	vmaKernels     = 1<<2 | 1<<3 | vmaVVAR // vsyscall, vdso, vvar
	vmaFilePrivate = 1 << 6
	vmaAnonPrivate = 1 << 9
	vmaVVAR        = 1 << 12
	vmaAIORing     = 1 << 13
	vmaMemfd       = 1 << 14
)

// lazy reports whether a lazy dump omits the mapping's pages (vma_entry_can_be_lazy in criu/include/vma.h).
func (m mapping) lazy() bool {
	const private = unix.MAP_ANONYMOUS | unix.MAP_PRIVATE
	return m.flags&private == private && m.flags&(unix.MAP_LOCKED|unix.MAP_HUGETLB) == 0 && m.status&vmaKernels == 0
}

// dumped reports whether a dump includes the mapping's pages (generate_vma_iovs in criu/mem.c).
func (m mapping) dumped() bool {
	private := m.status&vmaRegular != 0 && m.status&(vmaAnonPrivate|vmaFilePrivate) != 0 || m.status&vmaAIORing != 0
	return private && m.status&vmaVVAR == 0 && m.flags&unix.MAP_DROPPABLE == 0
}

// readMappings lists the mappings of the process with that pid in the tree's own pid namespace.
func readMappings(dir string, pid uint64) ([]mapping, error) {
	all, _, err := readMM(dir, pid)
	return all, err
}

// readMM returns a process's mappings, and the pages that hold its arguments and its environment.
func readMM(dir string, pid uint64) (all []mapping, arguments []Range, err error) {
	name := fmt.Sprintf("mm-%d.img", pid)
	err = eachRecordOf(dir, name, magicMM, maxMM, func(b []byte) error {
		mm, ok := parse(b)
		if !ok {
			return bad(name, "its entry cannot be read")
		}
		const argStart, argEnd, envStart, envEnd = 8, 9, 10, 11
		start, _ := mm.one(argStart)
		end, _ := mm.one(argEnd)
		arguments = appendPages(arguments, start, end)
		start, _ = mm.one(envStart)
		end, _ = mm.one(envEnd)
		arguments = appendPages(arguments, start, end)
		var vma fields
		all = slices.Grow(all, len(mm))
		for b := range mm.strings(14) {
			vma, ok = parseInto(vma, b)
			m := decodeMapping(vma, b).mapping
			if !ok || !vma.has(1) || m.Start >= m.End {
				return bad(name, "it has a mapping that cannot be read")
			}
			all = append(all, m)
		}
		return nil
	})
	return all, arguments, err
}

// appendPages appends the whole pages that [start, end) touches, if there are any.
func appendPages(to []Range, start, end uint64) []Range {
	if start >= end {
		return to
	}
	return append(to, Range{start &^ (PageSize - 1), (end + PageSize - 1) &^ (PageSize - 1)})
}

// NeededAtOnce returns the memory of a process that a userfaultfd cannot supply on demand. The ranges may overlap.
//   - The mappings with MADV_DONTFORK or MADV_WIPEONFORK: a userfaultfd does not report how a child's copy differs
//     from the parent's.
//   - The arguments and the environment: a read of /proc/PID/cmdline or environ does not wait for a missing page.
func NeededAtOnce(dir string, pid uint64) ([]Range, error) {
	mappings, arguments, err := readMM(dir, pid)
	return appendForkAdvised(arguments, mappings), err
}

func appendForkAdvised(to []Range, mappings []mapping) []Range {
	for _, m := range mappings {
		if m.advice&(1<<unix.MADV_DONTFORK|1<<unix.MADV_WIPEONFORK) != 0 {
			to = append(to, m.Range)
		}
	}
	return to
}
