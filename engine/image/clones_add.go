package image

import (
	"cmp"
	"errors"
	"fmt"
	"path/filepath"
	"slices"

	"golang.org/x/sys/unix"
	"google.golang.org/protobuf/encoding/protowire"

	"drover/internal/parallel"
)

// Shown lists the threads of each process that CRIU was to dump.
type Shown map[int][]int

// AddClones adds plain tasks to the images of a dump from which they were hidden. The caller writes the pagemaps of the forks.
// It fails unless CRIU has dumped exactly what it was shown.
func AddClones(dir string, families []Family, shown Shown) error {
	tree, err := readTree(dir)
	if err != nil {
		return err
	}
	if err := shown.check(tree); err != nil {
		return err
	}
	a := &addition{dir: dir, list: cloneList{Forks: map[int][]Range{}}, files: map[*RegularFile]uint64{}, signalfds: map[*Signalfd]uint64{}}
	if slices.ContainsFunc(families, func(f Family) bool { return len(f.Forks) > 0 }) {
		if err := a.findLastIDs(tree); err != nil {
			return err
		}
	}
	for _, f := range families {
		i := slices.IndexFunc(tree, func(b []byte) bool { entry, _ := parse(b); return entry.number(treePid) == uint64(f.Pid) })
		if i < 0 {
			return bad(pstreeImage, "it lacks process %d", f.Pid)
		}
		forks, err := a.family(f, &tree[i])
		if err != nil {
			return err
		}
		tree = append(tree, forks...)
	}
	out := imageHead(magicPstree)
	for _, record := range tree {
		out = withRecord(out, record)
	}
	return errors.Join(parallel.Each(a.writes, func(write func() error) error { return write() }),
		appendRecords(dir, filesImage, magicFiles, a.newFiles), replace(filepath.Join(dir, pstreeImage), out), a.list.write(dir))
}

// check compares the entries of a pstree image. CRIU takes an error while it lists threads for the end of the list.
func (s Shown) check(tree [][]byte) error {
	for _, record := range tree {
		f, _ := parse(record)
		pid := int(f.number(treePid))
		var threads []int
		for tid := range f.numbers(treeThreads) {
			threads = append(threads, int(tid))
		}
		if len(threads) == 1 { // CRIU leaves the id of a zombie's thread uninitialized
			threads[0] = pid
		}
		if !slices.Equal(slices.Sorted(slices.Values(threads)), slices.Sorted(slices.Values(s[pid]))) {
			return fmt.Errorf("CRIU has dumped %d threads of process %d, which are not the %d that it was shown", len(threads), pid, len(s[pid]))
		}
	}
	if len(tree) != len(s) {
		return fmt.Errorf("CRIU has dumped %d processes, and was shown %d", len(tree), len(s))
	}
	return nil
}

// addition is the state of AddClones. It numbers everything first, and then writes the images on all cores.
type addition struct {
	dir    string
	list   cloneList
	writes []func() error

	lastObject, lastFile uint64 // the highest ids in task_kobj_ids_entry and file_entry messages
	hasMounts            bool   // the entries of regular files name their mounts
	files                map[*RegularFile]uint64
	signalfds            map[*Signalfd]uint64
	newFiles             [][]byte
}

func (a *addition) findLastIDs(tree [][]byte) error {
	for _, record := range tree {
		f, _ := parse(record)
		ids, err := idsOf(a.dir, int(f.number(treePid)))
		if err != nil {
			return err
		}
		a.lastObject = max(a.lastObject, ids.number(1), ids.number(2), ids.number(3), ids.number(4))
	}
	var f fields
	return eachRecord(a.dir, filesImage, magicFiles, func(b []byte) error {
		const mount = 7
		f, _ = parseInto(f, b)
		a.lastFile, a.hasMounts = max(a.lastFile, f.number(2)), a.hasMounts || f.inner(fieldRegular).has(mount)
		return nil
	})
}

// family adds a family's threads to its entry of the tree, and returns the entries of its forks.
func (a *addition) family(f Family, entry *[]byte) (forks [][]byte, err error) {
	p, err := readParent(a.dir, f.Pid, len(f.Forks) > 0)
	if err != nil {
		return nil, err
	}
	own, _ := parse(*entry)
	*entry = a.threads(p, f.Threads, *entry)
	for i := range f.Forks {
		fork := &f.Forks[i]
		pid, group, session := uint64(fork.Pid()), own.number(treeGroup), own.number(treeSession)
		if fork.OwnSession {
			group, session = pid, pid
		}
		forks = append(forks, a.threads(p, fork.Threads[1:], messageOf(pid, uint64(f.Pid), group, session, pid)))
		if err := a.fork(p, fork); err != nil {
			return nil, fmt.Errorf("describe process %d: %w", pid, err)
		}
	}
	return forks, nil
}

// threads adds threads that are not the first of their process, and returns its entry of the tree with them.
func (a *addition) threads(p *parent, all []Thread, entry message) message {
	for i := range all {
		t := &all[i]
		entry.number(treeThreads, uint64(t.Tid))
		a.list.Threads = append(a.list.Threads, t.Tid)
		a.writes = append(a.writes, func() error {
			return writeNew(a.dir, coreName(t.Tid), single(magicCore, p.encode(t, nil, !p.syncsFilters())))
		})
	}
	return entry
}

func (a *addition) fork(p *parent, f *Fork) error {
	var kernels []Range
	for _, k := range p.kernels {
		kernels = append(kernels, k.Range)
	}
	vdso, _ := Parted(p.written, kernels)
	if _, lost := Parted(f.Inherited, p.written); len(lost) > 0 {
		return fmt.Errorf("it shares page %#x with its parent, whose images lack it", lost[0].Start)
	}
	a.list.Forks[f.Pid()] = Joined(slices.Concat(f.Inherited, vdso))
	for _, m := range f.Mappings {
		a.addFile(m.File)
	}
	for _, d := range f.Descriptors {
		if a.addFile(d.File); d.Signalfd != nil {
			a.lastFile++
			entry := messageOf(a.lastFile, d.Signalfd.Flags)
			entry.bytes(3, noOwner)
			entry.number(4, d.Signalfd.Signals)
			a.signalfds[d.Signalfd], a.newFiles = a.lastFile, append(a.newFiles, appendBytes(messageOf(typeSignalfd, a.lastFile), fieldSignalfd, entry))
		}
	}
	a.lastObject++
	id := a.lastObject
	a.writes = append(a.writes, func() error { return a.writeFork(p, f, id) })
	return nil
}

// addFile describes a file once. file may be nil.
func (a *addition) addFile(file *RegularFile) {
	if file == nil || a.files[file] != 0 {
		return
	}
	a.lastFile++
	entry := messageOf(a.lastFile, file.Flags, file.Position)
	entry.bytes(5, noOwner)
	entry.bytes(6, []byte(file.Name))
	if a.hasMounts {
		entry.number(7, protowire.EncodeZigZag(int64(file.Mount)))
	}
	if file.Size >= 0 {
		entry.number(8, uint64(file.Size))
	}
	entry.number(10, uint64(file.Mode))
	a.files[file], a.newFiles = a.lastFile, append(a.newFiles, appendBytes(messageOf(typeRegular, a.lastFile), fieldRegular, entry))
}

// writeFork writes the images of one fork. id numbers its memory, descriptors, directories and signal handlers.
func (a *addition) writeFork(p *parent, f *Fork, id uint64) error {
	mm, err := a.encodeMemory(p, f)
	if err != nil {
		return fmt.Errorf("describe process %d: %w", f.Pid(), err)
	}
	table, err := a.encodeTable(p, f)
	if err != nil {
		return fmt.Errorf("describe process %d: %w", f.Pid(), err)
	}
	name := func(kind string) string { return fmt.Sprintf("%s-%d.img", kind, f.Pid()) }
	return errors.Join(
		writeNew(a.dir, name("core"), single(magicCore, p.encode(&f.Threads[0], p.encodeProcess(f), true))),
		writeNew(a.dir, name("ids"), single(magicIDs, append(messageOf(id, id, id, id), without(p.ids, 1, 2, 3, 4)...))),
		writeNew(a.dir, name("fs"), single(magicFS, withNumber(p.fs, fsUmask, uint64(f.Umask)))),
		writeNew(a.dir, name("mm"), single(magicMM, mm)),
		writeNew(a.dir, fmt.Sprintf("fdinfo-%d.img", id), table),
	)
}

// encodeProcess returns the task_core_entry of a fork.
func (p *parent) encodeProcess(f *Fork) message {
	m := append(make(message, 0, 4<<10), without(p.first.raw(coreProcess), ofProcessCore...)...)
	m.number(processBlocked, f.Threads[0].Blocked)
	m.bytes(processName, []byte(f.Threads[0].Name))
	var timers, limits message
	for i, timer := range []Alarm{f.Alarm, {}, {}} {
		timers.bytes(timersReal+protowire.Number(i), messageOf(timer[:]...))
	}
	m.bytes(processTimers, timers)
	for _, limit := range f.Limits {
		limits.bytes(1, messageOf(limit[:]...))
	}
	m.bytes(processLimits, limits)
	m.bytes(processSignals, nil)
	m.number(processOOMScore, uint64(int64(f.OOMScore)))
	var action message
	for i := range f.Actions {
		if action = action[:0]; hasAction(i) {
			action.numbers(1, f.Actions[i][:]...)
			action.number(5, 0) // it is not that of a 32-bit program
			m.bytes(processActions, action)
		}
	}
	m.number(processSubreaper, 0)
	return m
}

// encodeMemory returns the mm_entry of a fork.
func (a *addition) encodeMemory(p *parent, f *Fork) (message, error) {
	all := append(make([]entryOfMapping, 0, len(p.kernels)+len(f.Mappings)), p.kernels...)
	for _, m := range f.Mappings {
		// The vdso of an earlier kernel looks like anonymous memory.
		if slices.ContainsFunc(p.kernels, func(k entryOfMapping) bool { return k.Start <= m.Start && m.End <= k.End }) {
			if err := forgetLazy(a.dir, f.Pid(), m.Range); err != nil {
				return nil, err
			}
			continue
		}
		entry := p.mappings[m.Start]
		if !m.Inherited {
			entry = entryOfMapping{mapping: mapping{Range: m.Range}, raw: a.encodeMapping(f, m)}
		}
		if entry.Range != m.Range {
			return nil, fmt.Errorf("its parent's images lack the mapping at %#x", m.Start)
		}
		all = append(all, entry)
	}
	slices.SortFunc(all, func(x, y entryOfMapping) int { return cmp.Compare(x.Start, y.Start) })
	mm := append(slices.Grow(messageOf(f.Sections[:]...), len(p.mm)+64*len(all)), p.mm...)
	for _, m := range all {
		mm.bytes(mmMappings, m.raw)
	}
	mm.number(mmDumpable, uint64(f.Dumpable))
	return mm, nil
}

// forgetLazy takes the pages of a range out of those that a process's pagemap has omitted.
func forgetLazy(dir string, pid int, r Range) error {
	space := Space{Process, uint64(pid)}
	id, entries, err := ReadPagemap(dir, space)
	if err != nil {
		return err
	}
	var kept []Entry
	for _, e := range entries {
		_, rest := Parted([]Range{{e.Addr, e.End()}}, []Range{r})
		for _, part := range rest {
			kept = append(kept, Entry{part.Start, (part.End - part.Start) / PageSize, e.Flags})
		}
	}
	return replacePagemap(dir, space, id, kept)
}

func (a *addition) encodeMapping(f *Fork, m ForkMapping) message {
	status := uint64(vmaRegular)
	switch {
	case m.File != nil && m.Flags&unix.MAP_SHARED != 0:
		status |= vmaFileShared
	case m.File != nil:
		status |= vmaFilePrivate
	case m.Start < f.Sections[SectionHeapEnd] && m.End > f.Sections[SectionHeapStart]:
		status |= vmaAnonPrivate | vmaHeap
	default:
		status |= vmaAnonPrivate
	}
	entry := messageOf(m.Start, m.End, m.Offset, a.files[m.File], m.Protection, m.Flags, status, protowire.EncodeZigZag(-1))
	if m.Advice != 0 {
		entry.number(9, m.Advice)
	}
	if m.File != nil {
		entry.number(10, m.Access)
	}
	return entry
}

// encodeTable returns the image of a fork's descriptors. It leaves the placeholders to AddPlaceholders.
func (a *addition) encodeTable(p *parent, f *Fork) ([]byte, error) {
	table := imageHead(magicFdinfo)
	for _, d := range f.Descriptors {
		id, kind, flags := a.files[d.File], uint64(typeRegular), uint64(0)
		switch theirs := p.descriptors[d.Parent]; {
		case d.Signalfd != nil:
			id, kind = a.signalfds[d.Signalfd], typeSignalfd
		case theirs != nil:
			id, kind = theirs.number(1), theirs.number(3)
		case d.Parent >= 0:
			return nil, fmt.Errorf("its parent's images lack descriptor %d", d.Parent)
		case d.File == nil:
			continue
		}
		if d.CloseOnExec {
			flags = unix.FD_CLOEXEC
		}
		table = withRecord(table, messageOf(id, flags, kind, uint64(d.FD)))
	}
	return table, nil
}
