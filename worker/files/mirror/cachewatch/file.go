package cachewatch

import (
	"errors"
	"fmt"
	"os"
	"slices"

	"golang.org/x/sys/unix"

	"drover/worker/host/mounts"
)

// Volume watches files of one file system. It and its files are used by one goroutine at a time.
type Volume struct {
	listener *listener
	device   uint64 // the device number as stat(2) reports it
	super    uint64 // the device number as the events report it
	btrfs    bool
	// direct says that changes which bypass the page cache, such as O_DIRECT writes, cause events too.
	direct bool
}

// Open prepares to watch files on the file system of a directory. It fails where events cannot be had or trusted.
func Open(dir *os.File) (*Volume, error) {
	if !hasCachestat() {
		return nil, errors.New("the events of the page cache need Linux 6.6")
	}
	var fs unix.Statfs_t
	var st unix.Stat_t
	if err := errors.Join(unix.Fstatfs(int(dir.Fd()), &fs), unix.Fstat(int(dir.Fd()), &st)); err != nil {
		return nil, err
	}
	own, ok := ofFileSystem[fs.Type]
	if !ok {
		return nil, errors.New("the file system is not ext4, XFS or btrfs")
	}
	v := &Volume{device: st.Dev, super: st.Dev, btrfs: fs.Type == unix.BTRFS_SUPER_MAGIC}
	var err error
	if v.btrfs {
		if int(fs.Bsize) != os.Getpagesize() {
			return nil, errors.New("the blocks of this btrfs do not have the size of a page")
		}
		if v.super, err = superOf(dir); err != nil {
			return nil, err
		}
	}
	if v.listener, err = acquire(slices.Concat(ofPageCache, own)); err != nil {
		return nil, fmt.Errorf("listen to the page cache: %w", err)
	}
	if err := v.probe(dir); err != nil {
		v.Close()
		return nil, fmt.Errorf("try the page cache's events: %w", err)
	}
	v.direct = fs.Type == unix.EXT4_SUPER_MAGIC && v.reportsDirectWrites(dir)
	return v, nil
}

// superOf returns the device of a directory's file system. On btrfs, stat(2) shows one for each subvolume. Inodes of
// other subvolumes that have the same number then give needless events.
func superOf(dir *os.File) (uint64, error) {
	var st unix.Statx_t
	table, err := mounts.Own()
	if err := errors.Join(err, unix.Statx(int(dir.Fd()), "", unix.AT_EMPTY_PATH, unix.STATX_MNT_ID, &st)); err != nil {
		return 0, err
	}
	for _, m := range table {
		if uint64(m.ID) == st.Mnt_id {
			return unix.Mkdev(uint32(m.Major), uint32(m.Minor)), nil
		}
	}
	return 0, errors.New("the directory is not among the worker's mounts")
}

// Close stops watching. Close the files first.
func (v *Volume) Close() { release() }

// File collects what has happened to a file.
type File struct {
	listener *listener
	key      key
	changed  ranges // since the last Take
	dirty    ranges // may change without an event
	uncached ranges // have left the cache, and count as changed once the cache is bypassed
	reshaped bool
	btrfs    bool
	buffered bool // all writes have surely gone through the cache
}

// evictLocked notes that a folio has left the cache.
//
// On btrfs an eviction is the only sign of a punched hole or a truncation. The kernel zeroes the removed part of a
// clean folio, and evicts either the folio or, after a split, at least the first cleared page
// (truncate_inode_partial_folio). So all counts as changed from there up to where the largest folio would end.
func (w *File) evictLocked(folio Range) {
	if w.btrfs {
		page := int64(os.Getpagesize())
		largest := page / 8 * page // what a page table maps
		folio.End = (folio.End + largest - 1) / largest * largest
	}
	if w.buffered {
		w.uncached.add(folio)
	} else {
		w.changed.add(folio)
	}
}

// bypassLocked notes that the file may be written directly. All evictions count from now on, also the earlier ones.
func (w *File) bypassLocked() {
	w.buffered = false
	w.changed.add(w.uncached.take()...)
}

// Watch starts watching a file, which initially counts as entirely changed. f need not stay open.
func (v *Volume) Watch(f *os.File) (*File, error) {
	var st unix.Stat_t
	if err := unix.Fstat(int(f.Fd()), &st); err != nil {
		return nil, err
	}
	if st.Dev != v.device {
		return nil, errors.New("it is on another file system")
	}
	l := v.listener
	w := &File{listener: l, key: keyOf(v.super, st.Ino), btrfs: v.btrfs, buffered: v.direct}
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
		_ = l.watched.Delete(w.key) // on failure, the events keep coming and are ignored
	}
}

// Take returns, in rising order, the parts of the file's first size bytes that may have changed since the last call.
// The caller then reads them through the page cache, and passes what it does not read to Skipped. f is the open file.
// still says that nobody is changing it now.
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

// isSilent reports whether writes to a file may leave its folios clean: they go through the journal (chattr +j), or
// straight to persistent memory.
func isSilent(f *os.File) bool {
	const journalData = 0x4000 // FS_JOURNAL_DATA_FL
	var st unix.Statx_t
	flags, err := unix.IoctlGetUint32(int(f.Fd()), unix.FS_IOC_GETFLAGS)
	err = errors.Join(err, unix.Statx(int(f.Fd()), "", unix.AT_EMPTY_PATH, 0, &st))
	return err != nil || flags&journalData != 0 || st.Attributes&unix.STATX_ATTR_DAX != 0
}
