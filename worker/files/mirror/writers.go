package mirror

import (
	"maps"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"drover/internal/linux/bpf"
	"drover/internal/linux/filelock"
	"drover/internal/linux/proc"
	"drover/internal/parallel"
)

// Writers is the set of inodes that programs may write without changing their timestamps.
type Writers struct {
	// at is when the listing started. Any later writer leaves a later timestamp.
	at    time.Time
	files map[uint64]bool
	late  map[uint64]bool // inodes that may have been written since the previous pass, although the tree was frozen
	aio   []uint64        // the inodes in late that asynchronous writes may still reach
	watch *Watch          // covers file systems on which mapped writes set no timestamp; may be nil
	lost  bool            // watch has lost events, so any file that it covers may have been written

	opener *filelock.Opener // spares the leases of the processes
}

// FindWriters finds those inodes for the processes that list returns. After the first write through a mapping, the
// kernel does not update a file's times until the page has been written back; and a direct write may end long after its
// timestamp. watch, which may be nil, covers tmpfs writes by processes that have since exited.
//
// For an Again pass the processes are not scanned, and the Source reuses the previous pass's result.
func FindWriters(when When, watch *Watch, list func() []int) *Writers {
	w := &Writers{at: time.Now(), files: map[uint64]bool{}, late: map[uint64]bool{}, watch: watch}
	if w.opener = filelock.SparingFrozen(list); when == Running {
		w.opener = filelock.Sparing(list)
	}
	if watch != nil {
		w.lost = !watch.closed(w.late) // a close event may arrive a moment after the process was stopped
	}
	if when == Again {
		return w
	}
	found, _ := parallel.Map(list(), func(pid int) (*Writers, error) { return writersIn(pid, when, watch), nil })
	for _, one := range found {
		maps.Copy(w.files, one.files)
		maps.Copy(w.late, one.late)
		w.aio = append(w.aio, one.aio...)
	}
	return w
}

// writersIn does the work of FindWriters for one process.
func writersIn(pid int, when When, watch *Watch) *Writers {
	w := &Writers{files: map[uint64]bool{}, late: map[uint64]bool{}, watch: watch}
	asynchronous := false
	_ = proc.EachSharedMapping(pid, func(m proc.Mapping) {
		asynchronous = asynchronous || strings.HasPrefix(m.Path, "/[aio]")
		// On a watched file system, a mapping that is read-only now may have been written to earlier.
		if m.Inode != 0 && (m.WritesFile() || w.watches(m.Device) || mayWrite(pid, m)) {
			w.files[m.Inode] = true
		}
	})
	if asynchronous || when == Running { // in a frozen tree no other direct write goes on
		w.direct(pid, asynchronous)
	}
	if watch != nil {
		w.mappable(pid)
	}
	return w
}

// mayWrite reports whether mprotect can make a shared mapping writable. Its dirty pages then change without a fault, and
// so without a timestamp.
func mayWrite(pid int, m proc.Mapping) bool {
	var link unix.Stat_t // its mode says how the file was opened
	return unix.Lstat(proc.Path(pid, "map_files/"+m.Span()), &link) != nil || link.Mode&unix.S_IWUSR != 0
}

// inherit reuses the result of an earlier FindWriters, for processes that have been frozen since.
func (w *Writers) inherit(before *Writers) {
	w.at, w.files, w.aio, w.opener = before.at, before.files, before.aio, before.opener
	for _, inode := range w.aio {
		w.late[inode] = true
	}
}

func (w *Writers) watches(device uint64) bool { return w.watch != nil && w.watch.devices[device] }

// direct notes the files that a process has open for direct writes.
func (w *Writers) direct(pid int, asynchronous bool) {
	for d := range bpf.NotConnections(pid) {
		if d.Object() != "" { // not a file; this is cheaper to check than the flags
			continue
		}
		var st unix.Stat_t
		flags := proc.FDInfo(pid, d.FD).OpenFlags()
		writes := flags&unix.O_DIRECT != 0 && flags&unix.O_ACCMODE != unix.O_RDONLY
		if writes && unix.Fstatat(d.Dir, d.Name, &st, 0) == nil {
			w.files[st.Ino] = true
			if asynchronous {
				w.late[st.Ino], w.aio = true, append(w.aio, st.Ino)
			}
		}
	}
}

// mappable adds the files on watched file systems that a process has open with O_RDWR. The process may have written
// them through a mapping that no longer exists.
func (w *Writers) mappable(pid int) {
	for d := range bpf.NotConnections(pid) {
		var st unix.Stat_t
		if unix.Fstatat(d.Dir, d.Name, &st, 0) != nil || !w.watches(st.Dev) {
			continue
		}
		if proc.FDInfo(pid, d.FD).OpenFlags()&unix.O_ACCMODE == unix.O_RDWR {
			w.files[st.Ino] = true
		}
	}
}
