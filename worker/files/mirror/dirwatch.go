package mirror

import (
	"bytes"
	"encoding/binary"
	"errors"

	"golang.org/x/sys/unix"

	"drover/internal/linux/osfile"
)

// maxDirWatches bounds the watches of a volume: all of root's programs share fs.inotify.max_user_watches.
const maxDirWatches = 2048

// dirWatch uses inotify to report added and removed names in large directories. The zero value watches none.
type dirWatch struct {
	fd   int
	dirs map[int32]uint64 // inodes, by watch; nil until fd is open
	buf  []byte
}

func (w *dirWatch) close() {
	if w.dirs != nil {
		go unix.Close(w.fd) // closing an inotify descriptor waits for a kernel grace period
	}
	*w = dirWatch{}
}

// add returns the watch descriptor of an open directory, and starts watching it if necessary. It returns 0 if the
// directory cannot be watched.
func (w *dirWatch) add(dir int, inode uint64) int32 {
	const respelled = 0x40000000 | 0x800 // FS_CASEFOLD_FL, FS_ENCRYPT_FL: an event's name need not be the listed one
	flags, err := unix.IoctlGetUint32(dir, unix.FS_IOC_GETFLAGS)
	if err != nil || flags&respelled != 0 {
		return 0
	}
	if w.dirs == nil {
		if w.fd, err = unix.InotifyInit1(unix.IN_CLOEXEC | unix.IN_NONBLOCK); err != nil {
			return 0
		}
		w.dirs, w.buf = map[int32]uint64{}, make([]byte, 16<<10)
	}
	watch, err := unix.InotifyAddWatch(w.fd, osfile.FDPath(dir), unix.IN_CREATE|unix.IN_DELETE|unix.IN_MOVE|unix.IN_ONLYDIR)
	if err != nil {
		return 0
	}
	w.dirs[int32(watch)] = inode
	return int32(watch)
}

// has reports whether a watch still reports.
func (w *dirWatch) has(watch int32) bool { return w.dirs[watch] != 0 }

// retain ends the watches of all directories but the wanted ones.
func (w *dirWatch) retain(wanted func(inode uint64) bool) {
	for watch, inode := range w.dirs {
		if !wanted(inode) {
			_, _ = unix.InotifyRmWatch(w.fd, uint32(watch)) // it may have gone with its directory
			delete(w.dirs, watch)
		}
	}
}

// take calls report for each name that was added or removed since the last call, and returns false if events were lost.
// The name is "" if a directory's watch has ended.
func (w *dirWatch) take(report func(dir uint64, name string)) (complete bool) {
	if w.dirs == nil {
		return true
	}
	left, err := unix.IoctlGetInt(w.fd, unix.TIOCINQ) // FIONREAD: read only what is queued now, or a busy program could keep the loop going
	complete = err == nil
	for left > 0 {
		n, err := unix.Read(w.fd, w.buf)
		if errors.Is(err, unix.EINTR) {
			continue
		}
		if err != nil {
			return false
		}
		left -= n
		for b := w.buf[:n]; len(b) > 0; {
			watch, mask := int32(binary.NativeEndian.Uint32(b)), binary.NativeEndian.Uint32(b[4:])
			end := unix.SizeofInotifyEvent + int(binary.NativeEndian.Uint32(b[12:]))
			if w.has(watch) {
				report(w.dirs[watch], string(bytes.TrimRight(b[unix.SizeofInotifyEvent:end], "\x00")))
			}
			if mask&unix.IN_IGNORED != 0 {
				delete(w.dirs, watch)
			}
			complete, b = complete && mask&unix.IN_Q_OVERFLOW == 0, b[end:]
		}
	}
	return complete
}
