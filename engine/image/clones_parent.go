package image

import (
	"fmt"
	"slices"

	"golang.org/x/sys/unix"
	"google.golang.org/protobuf/encoding/protowire"
)

// More of CRIU's magic numbers, and fields of its messages (images/core.proto, mm.proto, fdinfo.proto and pstree.proto).
const (
	magicFS = 0x51403912

	processState, processBlocked, processName = 1, 5, 6
	processLimits, processOOMScore            = 8, 14
	processActions, processSubreaper          = 15, 18

	mmMappings, mmDumpable = 14, 15
	fsUmask                = 3

	typeSignalfd, fieldSignalfd = 9, 10

	treePid, treeParent, treeGroup, treeSession, treeThreads = 1, 2, 3, 4, 5

	pstreeImage = "pstree.img"
)

// ofProcessCore and ofMM are the fields of a task_core_entry and an mm_entry that a Fork has.
var (
	ofProcessCore = []protowire.Number{processBlocked, processName, processTimers, processLimits, processSignals, processOOMScore, processActions, processSubreaper}
	ofMM          = []protowire.Number{1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, mmMappings, mmDumpable}
)

// More statuses of a mapping.
const (
	vmaHeap       = 1 << 5
	vmaFileShared = 1 << 7
	vmaGuard      = 1 << 16
)

// parent is what the images have of a family's process.
type parent struct {
	model
	pid     int
	first   fields // its core_entry
	filters []Filter

	// The rest is read only for a family with forks.
	ids, fs, mm []byte // all but the first without what a Fork has
	mappings    map[uint64]entryOfMapping
	kernels     []entryOfMapping // of the vdso and its kind, by address
	written     []Range          // the pages that the images have
	descriptors map[int]fields   // its fdinfo entries
	byFile      map[uint64]int   // one of its descriptors for each open file
}

// entryOfMapping is a vma_entry.
type entryOfMapping struct {
	mapping
	offset uint64
	raw    []byte
}

func decodeMapping(f fields, raw []byte) entryOfMapping {
	var n [10]uint64
	f.fill(n[:])
	return entryOfMapping{mapping{Range{n[0], n[1]}, n[4], n[5], n[6], n[8], n[3], n[9]}, n[2], raw}
}

func readCore(dir string, tid int) (fields, error) {
	record, err := readSingle(dir, coreName(tid), magicCore)
	core, _ := parse(record)
	return core, err
}

func readParent(dir string, pid int, hasForks bool) (p *parent, err error) {
	p = &parent{pid: pid}
	if p.first, err = readCore(dir, pid); err != nil {
		return nil, err
	}
	p.model = newModel(p.first)
	if p.filters, err = readFilters(dir, p.first.inner(coreThread)); err != nil || !hasForks {
		return p, err
	}
	if p.ids, err = readSingle(dir, fmt.Sprintf("ids-%d.img", pid), magicIDs); err != nil {
		return nil, err
	}
	if p.fs, err = readSingle(dir, fmt.Sprintf("fs-%d.img", pid), magicFS); err != nil {
		return nil, err
	}
	p.fs = without(p.fs, fsUmask)
	if err := p.readMemory(dir); err != nil {
		return nil, err
	}
	ids, _ := parse(p.ids)
	p.descriptors, p.byFile = map[int]fields{}, map[uint64]int{}
	return p, eachRecordIfAny(dir, tableName(ids), magicFdinfo, func(b []byte) error {
		f, _ := parse(slices.Clone(b))
		p.descriptors[int(f.number(4))], p.byFile[f.number(1)] = f, int(f.number(4))
		return nil
	})
}

func (p *parent) readMemory(dir string) error {
	record, err := readSingle(dir, fmt.Sprintf("mm-%d.img", p.pid), magicMM)
	if err != nil {
		return err
	}
	mm, _ := parse(record)
	p.mm, p.mappings = without(record, ofMM...), map[uint64]entryOfMapping{}
	var f fields
	for raw := range mm.strings(mmMappings) {
		f, _ = parseInto(f, raw)
		switch m := decodeMapping(f, raw); {
		case m.status&vmaKernels != 0:
			p.kernels = append(p.kernels, m)
		case m.status&vmaGuard == 0:
			p.mappings[m.Start] = m
		}
	}
	_, entries, err := ReadPagemap(dir, Space{Process, uint64(p.pid)})
	p.written = present(entries)
	return err
}

// present returns the pages that have their content in the images.
func present(entries []Entry) (all []Range) {
	for _, e := range entries {
		if e.Flags&PEPresent != 0 {
			all = append(all, Range{e.Addr, e.End()})
		}
	}
	return all
}

// readFilters returns the seccomp filters of a thread_core_entry (seccomp_prepare_threads in criu/seccomp.c).
func readFilters(dir string, thread fields) (all []Filter, err error) {
	const name, code, previous, flags = "seccomp.img", 1, 2, 3
	if thread.number(threadSeccompMode) != unix.SECCOMP_MODE_FILTER {
		return nil, nil
	}
	record, err := readSingle(dir, name, magicSeccomp)
	if err != nil {
		return nil, err
	}
	entry, _ := parse(record)
	filters := slices.Collect(entry.strings(1))
	for i, more := thread.number(threadSeccompFilter), true; more; {
		if i >= uint64(len(filters)) || len(all) == len(filters) {
			return nil, bad(name, "it lacks filter %d", i)
		}
		f, _ := parse(filters[i])
		all = append(all, Filter{f.raw(code), f.number(flags)})
		i, more = f.one(previous)
	}
	return all, nil
}

// syncsFilters reports whether the process's first thread installs its seccomp filters for all threads.
func (p *parent) syncsFilters() bool {
	return len(p.filters) > 0 && p.filters[0].Flags&unix.SECCOMP_FILTER_FLAG_TSYNC != 0
}

// hasAction reports whether the images have an entry for the action with this index.
func hasAction(index int) bool { return index+1 != int(unix.SIGKILL) && index+1 != int(unix.SIGSTOP) }

func readTree(dir string) (records [][]byte, err error) {
	err = eachRecord(dir, pstreeImage, magicPstree, func(b []byte) error {
		records = append(records, slices.Clone(b))
		return nil
	})
	return records, err
}
