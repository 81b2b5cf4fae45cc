package filler

import "golang.org/x/sys/unix"

// Sparing is a Memory that can free pages during the fill, so that source and tree together need little more memory
// than the tree alone.
type Sparing interface {
	Memory
	// Done marks a process's pages in [from, to) as filled. A page is requested once, plus once per call of Again.
	Done(pid, from, to uint64)
	// Again announces that the unfilled pages in [from, to) will be requested once more, for a forked child.
	Again(pid, from, to uint64)
	// GiveBack returns unneeded pages to the kernel. That takes about as long as filling them. Calls must not overlap.
	GiveBack()
}

// uses holds a reference count for each page of the page file. One stored page can serve many pages of a tree.
type uses []uint32

// bytes returns the size of the file.
func (u uses) bytes() uint64 { return uint64(len(u)) * pageSize }

// add increments the counts of the extent's pages that are in the file.
func (u uses) add(e Extent) {
	e, _ = e.at(u.bytes())
	for n := range e.Pages {
		u[e.Offset/pageSize+n]++
	}
}

// release decrements the counts of n pages starting at first, and calls f for each run that reaches zero.
func (u uses) release(first, n uint64, f func(first, n uint64)) {
	run := uint64(0)
	for i := first; i < first+n; i++ {
		if u[i]--; u[i] == 0 {
			run++
			continue
		}
		if run > 0 {
			f(i-run, run)
		}
		run = 0
	}
	if run > 0 {
		f(first+n-run, run)
	}
}

// Done implements Sparing.
func (m *FileMemory) Done(pid, from, to uint64) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for e := range m.index.within(pid, from, to) {
		e, _ = e.at(m.uses.bytes())
		m.uses.release(e.Offset/pageSize, e.Pages, func(first, n uint64) {
			if last := len(m.spare) - 1; last >= 0 && m.spare[last].end() == first {
				m.spare[last].n += n
				return
			}
			m.spare = append(m.spare, stretch{first, n})
		})
	}
}

// Again implements Sparing.
func (m *FileMemory) Again(pid, from, to uint64) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for e := range m.index.within(pid, from, to) {
		m.uses.add(e)
	}
}

// stretch is a range of n pages of a file.
type stretch struct{ first, n uint64 }

func (s stretch) end() uint64 { return s.first + s.n }

// GiveBack implements Sparing.
func (m *FileMemory) GiveBack() {
	if m.pages == nil { // empty, or an encrypted restore point, which must be kept
		return
	}
	m.mu.Lock()
	spare := m.spare
	m.spare = nil
	m.mu.Unlock()
	for _, s := range spare {
		// On failure the pages are freed later, with the file.
		_ = unix.Fallocate(int(m.file.Fd()), unix.FALLOC_FL_PUNCH_HOLE|unix.FALLOC_FL_KEEP_SIZE, int64(s.first*pageSize), int64(s.n*pageSize))
	}
}
