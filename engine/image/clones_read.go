package image

import (
	"bytes"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strings"

	"golang.org/x/sys/unix"
	"google.golang.org/protobuf/encoding/protowire"

	"drover/internal/parallel"
)

// ReadClones returns the tasks of ClonesImage that are still plain. A task stops being so if it was told to stop during the
// dump, or if something that CRIU restores refers to it. given has the names of the files that CRIU is to inherit. allows
// decides about the seccomp filters of a family.
func ReadClones(dir string, given []string, allows func([]Filter) bool) ([]Family, error) {
	list, err := readCloneList(dir)
	if err != nil {
		return nil, err
	}
	if nested, _ := filepath.Glob(filepath.Join(dir, "userns-*.img")); len(nested) > 0 { // it may not make a userfaultfd
		return nil, nil
	}
	tree, err := readTree(dir)
	if err != nil {
		return nil, err
	}
	r := &cloneReader{dir: dir, list: list, given: given, allows: allows, entries: map[int]fields{}, children: map[int][]int{}, threads: map[int]bool{}}
	for _, tid := range list.Threads {
		r.threads[tid] = true
	}
	for _, record := range tree {
		f, _ := parse(record)
		pid, parent := int(f.number(treePid)), int(f.number(treeParent))
		r.entries[pid], r.children[parent] = f, append(r.children[parent], pid)
	}
	if r.files, err = readOpenFiles(dir); err != nil {
		return nil, err
	}
	return r.families()
}

// cloneReader is the state of ReadClones.
type cloneReader struct {
	dir    string
	list   cloneList
	given  []string
	allows func([]Filter) bool

	entries  map[int]fields // of the tree, by pid
	children map[int][]int
	threads  map[int]bool // those in the list
	files    *openFiles
}

// families takes the forks first, because one that is not plain may still have plain threads.
func (r *cloneReader) families() (all []Family, err error) {
	forks, cloned := map[int][]Fork{}, map[int]bool{}
	origins := map[int]Origin{}
	for pid, children := range r.children {
		listed := slices.DeleteFunc(slices.Clone(children), func(child int) bool { _, is := r.list.Forks[child]; return !is || len(r.children[child]) > 0 })
		if len(listed) == 0 || r.entries[pid] == nil {
			continue
		}
		p, err := r.parent(pid, true)
		if err != nil {
			return nil, err
		}
		if p == nil {
			continue
		}
		read, err := parallel.Map(listed, func(child int) (*Fork, error) { return r.fork(p, child) })
		if err != nil {
			return nil, err
		}
		for _, f := range read {
			if f != nil {
				forks[pid], cloned[f.Pid()] = append(forks[pid], *f), true
			}
		}
		origins[pid] = p.origin()
	}
	for _, pid := range slices.Sorted(maps.Keys(r.entries)) {
		if cloned[pid] {
			continue
		}
		f := Family{Pid: pid, Forks: forks[pid], Process: origins[pid]}
		if f.Threads, err = r.threadsOf(pid); err != nil {
			return nil, err
		}
		if len(f.Threads)+len(f.Forks) > 0 {
			all = append(all, f)
		}
	}
	return all, nil
}

// parent returns nil if no task can be cloned from the process.
func (r *cloneReader) parent(pid int, hasForks bool) (*parent, error) {
	p, err := readParent(r.dir, pid, hasForks)
	if err != nil {
		return nil, err
	}
	process := p.first.inner(coreProcess)
	if TaskState(process.number(processState)) != Alive || p.seccomp != nil && (p.filters == nil || !r.allows(p.filters)) {
		return nil, nil
	}
	return p, nil
}

// threadsOf returns the other threads of a process that CRIU restores, if the list has one of them and all are plain. CRIU aborts
// if a process has both its threads and others (parse_threads in criu/proc_parse.c).
func (r *cloneReader) threadsOf(pid int) ([]Thread, error) {
	var tids []int
	for tid := range r.entries[pid].numbers(treeThreads) {
		if int(tid) != pid {
			tids = append(tids, int(tid))
		}
	}
	if !slices.ContainsFunc(tids, func(tid int) bool { return r.threads[tid] }) {
		return nil, nil
	}
	p, err := r.parent(pid, false)
	if p == nil || p.first.inner(coreProcess, processTimers).has(timersPOSIX) { // a timer may signal a thread
		return nil, err
	}
	all, err := parallel.Map(tids, func(tid int) (Thread, error) { return r.thread(p, tid) })
	if slices.ContainsFunc(all, func(t Thread) bool { return t.Tid == 0 }) {
		return nil, err
	}
	return all, err
}

// thread reads a thread that is not the first of its process. Its Tid is 0 unless it is plain.
func (r *cloneReader) thread(p *parent, tid int) (Thread, error) {
	core, err := readCore(r.dir, tid)
	if t, plain := p.decode(core, tid, false); plain && !r.files.named[uint64(tid)] {
		return t, err
	}
	return Thread{}, err
}

// fork returns nil unless the process is plain.
func (r *cloneReader) fork(p *parent, pid int) (*Fork, error) {
	core, err := readCore(r.dir, pid)
	if err != nil {
		return nil, err
	}
	first, plain := p.decode(core, pid, true)
	entry, theirs := r.entries[pid], r.entries[p.pid]
	f := &Fork{Threads: []Thread{first}, OwnSession: entry.number(treeSession) == uint64(pid), Inherited: r.list.Forks[pid], Filters: p.filters}
	inGroup := entry.number(treeGroup) == theirs.number(treeGroup) && entry.number(treeSession) == theirs.number(treeSession)
	if !plain || r.files.named[uint64(pid)] || !f.OwnSession && !inGroup || !p.decodeProcess(core.raw(coreProcess), f) {
		return nil, nil
	}
	for tid := range entry.numbers(treeThreads) {
		if int(tid) == pid {
			continue
		}
		t, err := r.thread(p, int(tid))
		if t.Tid == 0 {
			return nil, err
		}
		f.Threads = append(f.Threads, t)
	}
	for _, step := range []func(*parent, *Fork) (bool, error){r.readDirectories, r.readMemory, r.readTable} {
		if plain, err := step(p, f); !plain || err != nil {
			return nil, err
		}
	}
	return f, nil
}

// decodeProcess is the reverse of encodeProcess. It reports whether the process is plain.
func (p *parent) decodeProcess(raw []byte, f *Fork) bool {
	process, _ := parse(raw)
	timers := process.inner(processTimers)
	var virtual, profile Alarm
	timers.inner(timersReal).fill(f.Alarm[:])
	timers.inner(timersReal + 1).fill(virtual[:])
	timers.inner(timersReal + 2).fill(profile[:])
	f.Threads[0].Blocked, f.OOMScore = process.number(processBlocked), int32(process.number(processOOMScore))
	var plain bool
	f.Signals, plain = decodeSignals(process.inner(processSignals))
	return plain && decodeActions(process, &f.Actions) && decodeLimits(process, &f.Limits) && virtual == Alarm{} && profile == Alarm{} && !timers.has(timersPOSIX) &&
		process.number(processSubreaper) == 0 &&
		bytes.Equal(without(raw, ofProcessCore...), without(p.first.raw(coreProcess), ofProcessCore...))
}

func decodeActions(process fields, into *Actions) bool {
	i := 0
	var f fields
	for raw := range process.strings(processActions) {
		if !hasAction(i) {
			i++
		}
		if f, _ = parseInto(f, raw); i == len(into) || f.number(5) != 0 {
			return false
		}
		f.fill(into[i][:])
		i++
	}
	return i == len(into)
}

func decodeLimits(process fields, into *Limits) bool {
	all := slices.Collect(process.inner(processLimits).strings(1))
	for i := range min(len(all), len(into)) {
		f, _ := parse(all[i])
		f.fill(into[i][:])
	}
	return len(all) == len(into)
}

func (p *parent) origin() Origin {
	process := p.first.inner(coreProcess)
	o := Origin{Rseq: decodeRseq(p.first.inner(coreThread, threadRseq)), OOMScore: int32(process.number(processOOMScore)), Written: p.written, CloseOnExec: map[int]bool{}}
	decodeActions(process, &o.Actions)
	decodeLimits(process, &o.Limits)
	for _, start := range slices.Sorted(maps.Keys(p.mappings)) {
		if m := p.mappings[start]; m.lazy() {
			o.Anonymous = append(o.Anonymous, ForkMapping{Range: m.Range, Protection: m.prot, Flags: m.flags, Advice: m.advice})
		}
	}
	for _, k := range p.kernels {
		o.Kernels = append(o.Kernels, k.Range)
	}
	for fd, entry := range p.descriptors {
		o.CloseOnExec[fd] = entry.number(2)&unix.FD_CLOEXEC != 0
	}
	return o
}

func (r *cloneReader) readDirectories(p *parent, f *Fork) (plain bool, err error) {
	raw, err := readSingle(r.dir, fmt.Sprintf("fs-%d.img", f.Pid()), magicFS)
	fs, _ := parse(raw)
	f.Umask = uint32(fs.number(fsUmask))
	return bytes.Equal(without(raw, fsUmask), p.fs), err
}

func (r *cloneReader) readMemory(p *parent, f *Fork) (plain bool, err error) {
	raw, err := readSingle(r.dir, fmt.Sprintf("mm-%d.img", f.Pid()), magicMM)
	if err != nil {
		return false, err
	}
	mm, _ := parse(raw)
	mm.fill(f.Sections[:])
	f.Dumpable, f.Mappings = uint32(mm.number(mmDumpable)), make([]ForkMapping, 0, len(mm))
	var entry fields
	var mayHavePages []Range
	kernels := 0
	for raw := range mm.strings(mmMappings) {
		entry, _ = parseInto(entry, raw)
		m := decodeMapping(entry, raw)
		if kernels < len(p.kernels) && bytes.Equal(raw, p.kernels[kernels].raw) {
			kernels++
			continue
		}
		own, plain := r.mapping(p, m)
		if !plain {
			return false, nil
		}
		if f.Mappings = append(f.Mappings, own); m.flags&(unix.MAP_ANONYMOUS|unix.MAP_SHARED) == 0 {
			mayHavePages = append(mayHavePages, m.Range)
		}
	}
	id, entries, err := ReadPagemap(r.dir, Space{Process, uint64(f.Pid())})
	f.Pages = OwnPages{PagesName(id), present(entries)}
	_, elsewhere := Parted(f.Pages.Ranges, mayHavePages)
	_, lost := Parted(f.Inherited, p.written)
	return kernels == len(p.kernels) && len(elsewhere)+len(lost) == 0 && bytes.Equal(without(raw, ofMM...), p.mm), err
}

// mapping returns a mapping of a fork, and whether a clone can have it.
func (r *cloneReader) mapping(p *parent, m entryOfMapping) (_ ForkMapping, plain bool) {
	const known = unix.MAP_SHARED | unix.MAP_PRIVATE | unix.MAP_ANONYMOUS | unix.MAP_GROWSDOWN | unix.MAP_NORESERVE
	own := ForkMapping{Range: m.Range, Protection: m.prot, Flags: m.flags, Advice: m.advice, Offset: m.offset, Access: m.access}
	switch {
	case m.lazy(), m.flags&unix.MAP_DROPPABLE != 0:
		return own, m.flags&^(known|unix.MAP_DROPPABLE) == 0 && m.status&vmaGuard == 0
	case bytes.Equal(m.raw, p.mappings[m.Start].raw):
		own.Inherited = true
		return own, m.flags&unix.MAP_LOCKED == 0 && m.advice&(1<<unix.MADV_DONTFORK|1<<unix.MADV_WIPEONFORK) == 0 && m.status&vmaAIORing == 0
	}
	own.File = r.regular(m.file)
	return own, own.File != nil && m.flags&^known == 0 &&
		(m.status == vmaRegular|vmaFilePrivate || m.status == vmaRegular|vmaFileShared)
}

// regular returns nil unless the file can be opened by its name.
func (r *cloneReader) regular(id uint64) *RegularFile {
	file := r.files.regular[id]
	if file == nil || file.Mode&unix.S_IFMT != unix.S_IFREG || slices.Contains(r.given, strings.TrimPrefix(file.Name, "/")) || slices.Contains(r.given, file.Name) {
		return nil
	}
	return file
}

func (r *cloneReader) readTable(p *parent, f *Fork) (plain bool, err error) {
	raw, err := readSingle(r.dir, fmt.Sprintf("ids-%d.img", f.Pid()), magicIDs)
	if objects := []protowire.Number{1, 2, 3, 4}; err != nil || !bytes.Equal(without(raw, objects...), without(p.ids, objects...)) {
		return false, err
	}
	ids, _ := parse(raw)
	plain = true
	var entry fields
	err = eachRecordIfAny(r.dir, tableName(ids), magicFdinfo, func(b []byte) error {
		entry, _ = parseInto(entry, b)
		id := entry.number(1)
		d := ForkDescriptor{FD: int(entry.number(4)), CloseOnExec: entry.number(2)&unix.FD_CLOEXEC != 0}
		if d.Parent = p.descriptorOf(id, d.FD); d.Parent < 0 && !r.files.placeholders[id] {
			d.File, d.Signalfd = r.regular(id), r.files.signalfds[id]
			plain = plain && (d.File != nil || d.Signalfd != nil)
		}
		f.Descriptors = append(f.Descriptors, d)
		return nil
	})
	return plain, err
}

// descriptorOf returns the parent's descriptor of an open file, preferably fd, or -1.
func (p *parent) descriptorOf(id uint64, fd int) int {
	if p.descriptors[fd].number(1) == id {
		return fd
	}
	if other, has := p.byFile[id]; has {
		return other
	}
	return -1
}
