package cachewatch

import (
	"errors"
	"fmt"
	"os"
	"slices"

	"golang.org/x/sys/unix"
)

// Volume watches files of one file system. It and its files are used by one goroutine at a time.
type Volume struct {
	listener *listener
	device   uint64
}

// Open prepares to watch files on the file system of a directory. It fails where events cannot be had or trusted.
func Open(dir *os.File) (*Volume, error) {
	var fs unix.Statfs_t
	var st unix.Stat_t
	if err := errors.Join(unix.Fstatfs(int(dir.Fd()), &fs), unix.Fstat(int(dir.Fd()), &st)); err != nil {
		return nil, err
	}
	own, ok := ofFileSystem[fs.Type]
	if !ok {
		return nil, errors.New("the file system is neither ext4 nor XFS")
	}
	l, err := acquire(slices.Concat(ofPageCache, own))
	if err != nil {
		return nil, fmt.Errorf("listen to the page cache: %w", err)
	}
	v := &Volume{l, st.Dev}
	if err := v.probe(dir); err != nil {
		v.Close()
		return nil, fmt.Errorf("try the page cache's events: %w", err)
	}
	return v, nil
}

// Close ends the watching. Close the files first.
func (v *Volume) Close() { release() }

// File collects what has happened to a file.
type File struct {
	listener *listener
	key      key
	changed  ranges // since the last Take
	dirty    ranges // may change without an event
	reshaped bool
}

// Watch begins to watch a file, of which all counts as changed. f need not stay open.
func (v *Volume) Watch(f *os.File) (*File, error) {
	var st unix.Stat_t
	if err := unix.Fstat(int(f.Fd()), &st); err != nil {
		return nil, err
	}
	if st.Dev != v.device {
		return nil, errors.New("it is on another file system")
	}
	l := v.listener
	w := &File{listener: l, key: keyOf(st.Dev, st.Ino)}
	w.dirty.add(everything)
	l.mu.Lock()
	defer l.mu.Unlock()
	if err := l.watched.Put(w.key, uint8(1)); err != nil {
		return nil, err
	}
	l.files[w.key] = append(l.files[w.key], w)
	return w, nil
}

// Close stops watching the file.
func (w *File) Close() {
	l := w.listener
	l.mu.Lock()
	defer l.mu.Unlock()
	l.files[w.key] = slices.DeleteFunc(l.files[w.key], func(other *File) bool { return other == w })
	if len(l.files[w.key]) == 0 {
		delete(l.files, w.key)
		_ = l.watched.Delete(w.key) // else events come that nobody takes
	}
}

// Take returns, in rising order, the parts of the file's first size bytes that may have changed since the last call. The
// caller then reads them through the page cache, and passes what it does not read to Skipped. f is the open file. still
// says that nobody is changing it now.
func (w *File) Take(f *os.File, size int64, still bool) []Range {
	silent := isSilent(f)
	w.listener.mu.Lock()
	defer w.listener.mu.Unlock()
	w.listener.catchUpLocked()
	if silent {
		w.dirty.add(everything)
	}
	if w.reshaped {
		w.changed.add(everything)
		w.reshaped = !still // the event comes when the operation begins
	}
	w.changed.add(w.dirty.list()...)
	all := clip(w.changed.take(), size)
	w.changed.add(Range{size / Block * Block, everything.End})
	return all
}

// Skipped notes parts that were not read, such as holes. They are not in the page cache, so Take returns them again.
func (w *File) Skipped(parts []Range) {
	w.listener.mu.Lock()
	defer w.listener.mu.Unlock()
	w.changed.add(parts...)
}

// isSilent says whether writes to a file may leave its folios clean: they go through the journal (chattr +j), or
// straight to persistent memory.
func isSilent(f *os.File) bool {
	const journalData = 0x4000 // FS_JOURNAL_DATA_FL
	var st unix.Statx_t
	flags, err := unix.IoctlGetUint32(int(f.Fd()), unix.FS_IOC_GETFLAGS)
	err = errors.Join(err, unix.Statx(int(f.Fd()), "", unix.AT_EMPTY_PATH, 0, &st))
	return err != nil || flags&journalData != 0 || st.Attributes&unix.STATX_ATTR_DAX != 0
}
