package cachewatch

import (
	"context"
	"fmt"
	"os"

	"golang.org/x/sys/unix"
)

// Dirty returns how many of the file's first size bytes may be dirty. Every Take returns those until Settle finds them
// clean.
func (w *File) Dirty(size int64) (bytes int64) {
	w.listener.mu.Lock()
	defer w.listener.mu.Unlock()
	w.listener.drainLocked()
	for _, r := range w.dirty.list() {
		bytes += max(0, min(r.End, size)-r.Start)
	}
	return bytes
}

// Settle starts writeback of the files' dirty parts until the context flushing ends, and then checks which parts are
// clean. The next Take returns the clean parts one last time. files maps each file to a function that opens it, or
// returns nil.
func (v *Volume) Settle(flushing context.Context, files map[*File]func() *os.File) error {
	l := v.listener
	dirty := map[*File][]Range{}
	l.mu.Lock()
	l.catchUpLocked()
	for w := range files {
		dirty[w] = w.dirty.take()
		w.changed.add(dirty[w]...)
	}
	l.mu.Unlock()
	err := awaitMarks()
	for w, parts := range dirty {
		if err == nil && len(parts) > 0 {
			if f := files[w](); f != nil {
				flush(flushing, f, parts)
				parts = stillDirty(nil, f, parts...)
				f.Close()
			}
		}
		l.mu.Lock()
		w.dirty.add(parts...)
		l.mu.Unlock()
	}
	return err
}

// awaitMarks returns when cachestat(2) knows of all folios that were reported dirty. The kernel reports a folio first
// and marks it then, with interrupts off; this waits for a grace period of RCU.
func awaitMarks() error {
	const global = 1 // MEMBARRIER_CMD_GLOBAL
	if _, _, e := unix.Syscall(unix.SYS_MEMBARRIER, global, 0, 0); e != 0 {
		return fmt.Errorf("membarrier: %w", e)
	}
	return nil
}

// flush starts the writeback of parts of a file. It must not wait for the result: the kernel reports a write error only
// to the first caller, so a database that opens the file later would see its own fsync succeed.
func flush(ctx context.Context, f *os.File, parts []Range) {
	const step = 16 << 20
	info, err := f.Stat()
	if err != nil {
		return
	}
	at := int64(0)
	for _, r := range parts {
		for at = max(at, r.Start); at < min(r.End, info.Size()) && ctx.Err() == nil; at += step {
			_ = unix.SyncFileRange(int(f.Fd()), at, step, unix.SYNC_FILE_RANGE_WRITE) // else it stays dirty
		}
	}
}

// stillDirty appends to found the ranges within parts that are dirty, or whose state cannot be read.
func stillDirty(found []Range, f *os.File, parts ...Range) []Range {
	page := int64(os.Getpagesize())
	for _, r := range parts {
		var st unix.Cachestat_t
		err := unix.Cachestat(uint(f.Fd()), &unix.CachestatRange{Off: uint64(r.Start), Len: uint64(r.End - r.Start)}, &st, 0)
		switch pages := (r.End - r.Start) / page; {
		case err != nil || int64(st.Dirty) >= pages:
			found = append(found, r)
		case st.Dirty > 0:
			middle := r.Start + pages/2*page
			found = stillDirty(found, f, Range{r.Start, middle}, Range{middle, r.End})
		}
	}
	return found
}
