package cachewatch

import (
	"errors"
	"fmt"
	"os"
	"slices"

	"golang.org/x/sys/unix"
)

// The scratch file is written at once, for a large folio, and changed far from that folio's start.
const (
	probeSize = 256 << 10
	probeAt   = probeSize - 3*Block
)

// probe changes a scratch file without a name in each way, and fails unless the right event comes.
func (v *Volume) probe(dir *os.File) error {
	fd, err := openScratch(dir)
	if err != nil {
		return err
	}
	f := os.NewFile(uintptr(fd), "a scratch file")
	defer f.Close()
	w, err := v.Watch(f)
	if err != nil {
		return err
	}
	defer w.Close()
	if _, err := f.Write(make([]byte, probeSize)); err != nil {
		return err
	}
	err = errors.Join(awaitMarks(), unix.Cachestat(uint(fd), &unix.CachestatRange{}, new(unix.Cachestat_t), 0),
		unix.SyncFileRange(fd, 0, 0, unix.SYNC_FILE_RANGE_WRITE_AND_WAIT))
	if err != nil {
		return err
	}
	has := func(s *ranges) bool {
		return slices.ContainsFunc(s.list(), func(r Range) bool { return r.Start <= probeAt && probeAt < r.End })
	}
	page := int64(os.Getpagesize())
	cleared := func() bool { return w.reshaped || v.btrfs && has(&w.changed) }
	allocate := func(mode uint32) func() error {
		return func() error {
			_, err := f.ReadAt(make([]byte, 1), page)
			return errors.Join(err, unix.Fallocate(fd, mode|unix.FALLOC_FL_KEEP_SIZE, page, page))
		}
	}
	cut := func() error {
		_, err := f.ReadAt(make([]byte, 1), probeAt) // the steps before may have evicted it
		return errors.Join(err, f.Truncate(0))
	}
	for _, step := range []struct {
		name    string
		do      func() error
		noticed func() bool
	}{
		{"a write", func() error { _, err := f.WriteAt([]byte{1}, probeAt); return err }, func() bool { return has(&w.dirty) }},
		{"zeroing", allocate(unix.FALLOC_FL_ZERO_RANGE), cleared},
		{"a hole", allocate(unix.FALLOC_FL_PUNCH_HOLE), cleared},
		{"a cut", cut, func() bool { return cleared() && has(&w.changed) }},
	} {
		v.listener.mu.Lock()
		v.listener.drainLocked()
		w.changed, w.dirty, w.reshaped = ranges{}, ranges{}, false
		v.listener.mu.Unlock()
		if err := step.do(); err != nil {
			return fmt.Errorf("%s: %w", step.name, err)
		}
		v.listener.mu.Lock()
		v.listener.drainLocked()
		noticed := step.noticed()
		v.listener.mu.Unlock()
		if !noticed {
			return fmt.Errorf("%s was not reported", step.name)
		}
	}
	return nil
}

// reportsDirectWrites reports whether a direct write to a scratch file gives its event. Some mounts send even O_DIRECT
// writes through the page cache.
func (v *Volume) reportsDirectWrites(dir *os.File) bool {
	fd, err := openScratch(dir)
	if err != nil {
		return false
	}
	f := os.NewFile(uintptr(fd), "a scratch file")
	defer f.Close()
	w, err := v.Watch(f)
	if err != nil {
		return false
	}
	defer w.Close()
	aligned, err := unix.Mmap(-1, 0, os.Getpagesize(), unix.PROT_READ, unix.MAP_ANON|unix.MAP_PRIVATE)
	if err != nil {
		return false
	}
	defer unix.Munmap(aligned)
	if _, err := unix.FcntlInt(uintptr(fd), unix.F_SETFL, unix.O_DIRECT); err != nil {
		return false
	}
	for range 2 { // into a hole, and over data
		v.listener.mu.Lock()
		w.buffered = true
		v.listener.mu.Unlock()
		_, err := unix.Pwrite(fd, aligned, 0)
		v.listener.mu.Lock()
		v.listener.drainLocked()
		noticed := !w.buffered
		v.listener.mu.Unlock()
		if err != nil || !noticed {
			return false
		}
	}
	return true
}
