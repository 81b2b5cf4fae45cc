package mirror

import (
	"encoding/binary"
	"errors"
	"os"
	"unsafe"

	"golang.org/x/sys/unix"

	"drover/internal/errs"
)

// Watch records which tmpfs files were closed by a writer. On tmpfs a write through a mapping changes no timestamp, but
// the writer must either still have the file mapped or open, or have closed it.
type Watch struct {
	events  *os.File
	devices map[uint64]bool // the devices of the watched file systems
}

// NewWatch returns an empty Watch.
func NewWatch() (*Watch, error) {
	// An event with a descriptor would keep a deleted file in memory until it is read.
	const flags = unix.FAN_CLASS_NOTIF | unix.FAN_REPORT_FID | unix.FAN_CLOEXEC | unix.FAN_NONBLOCK
	fd, err := unix.FanotifyInit(flags, unix.O_RDONLY)
	if err != nil {
		return nil, errs.New(errs.Failed, "ask for events of files: %w", err)
	}
	return &Watch{events: os.NewFile(uintptr(fd), "fanotify"), devices: map[uint64]bool{}}, nil
}

// Close ends the watch. w may be nil.
func (w *Watch) Close() {
	if w != nil {
		w.events.Close()
	}
}

// Over starts watching dir's file system.
func (w *Watch) Over(dir *os.File) error {
	fd, err := unix.Openat(int(dir.Fd()), ".", unix.O_RDONLY|unix.O_DIRECTORY|unix.O_CLOEXEC|unix.O_NOATIME, 0)
	if err != nil {
		return err
	}
	defer unix.Close(fd)
	var st unix.Stat_t
	if err := unix.Fstat(fd, &st); err != nil {
		return err
	}
	h, _, err := unix.NameToHandleAt(fd, "", unix.AT_EMPTY_PATH)
	if err != nil {
		return err
	}
	if inode, ok := inodeOf(h.Type(), h.Bytes()); !ok || inode != st.Ino {
		return errs.New(errs.Unavailable, "the files of %s have handles that are not known", dir.Name())
	}
	err = unix.FanotifyMark(int(w.events.Fd()), unix.FAN_MARK_ADD|unix.FAN_MARK_FILESYSTEM, unix.FAN_CLOSE_WRITE, fd, "")
	if err != nil {
		return errs.New(errs.Failed, "watch the files of %s: %w", dir.Name(), err)
	}
	w.devices[st.Dev] = true
	return nil
}

// inodeOf reads a file's inode from its handle on a tmpfs: a generation, then the number (mm/shmem.c).
func inodeOf(kind int32, handle []byte) (inode uint64, ok bool) {
	if kind != 1 || len(handle) != 12 {
		return 0, false
	}
	return uint64(binary.NativeEndian.Uint32(handle[4:])) | uint64(binary.NativeEndian.Uint32(handle[8:]))<<32, true
}

// closed adds to files the inodes that writers have closed since the last call. It returns false if some may be
// missing.
func (w *Watch) closed(files map[uint64]bool) (known bool) {
	known = true
	for buf := make([]byte, 4<<10); ; {
		n, err := unix.Read(int(w.events.Fd()), buf)
		if errors.Is(err, unix.EINTR) {
			continue
		}
		if err != nil || n == 0 {
			return known && errors.Is(err, unix.EAGAIN)
		}
		for all := buf[:n]; len(all) > 0; {
			e, ok := eventIn(all)
			if !ok {
				return false
			}
			all = all[e.size:]
			if e.known {
				files[e.inode] = true
			}
			known = known && e.known
		}
	}
}

type event struct {
	size  int
	inode uint64
	known bool // the event identifies a file, so inode is valid
}

// eventIn reads the first event in b, as fanotify(7) has it.
func eventIn(b []byte) (e event, ok bool) {
	const head = int(unsafe.Sizeof(unix.FanotifyEventMetadata{}))
	const before = 4 + 8 + 8 // the information's own head, the file system, the handle's size and type
	if len(b) < head {
		return e, false
	}
	order := binary.NativeEndian
	e.size = int(order.Uint32(b))
	if e.size < head || e.size > len(b) || b[4] != unix.FANOTIFY_METADATA_VERSION {
		return e, false
	}
	// An event that reports a queue overflow names no file.
	if info := b[head:e.size]; len(info) >= before && info[0] == unix.FAN_EVENT_INFO_TYPE_FID {
		if n := int(order.Uint32(info[12:])); n <= len(info)-before {
			e.inode, e.known = inodeOf(int32(order.Uint32(info[16:])), info[before:before+n])
		}
	}
	return e, true
}
