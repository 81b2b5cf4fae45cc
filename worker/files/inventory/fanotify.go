package inventory

import (
	"bytes"
	"encoding/binary"
	"errors"
	"sync"

	"golang.org/x/sys/unix"
)

// The events that a directory's mark asks for.
const (
	changes = unix.FAN_MODIFY | unix.FAN_CLOSE_WRITE | unix.FAN_ATTRIB | unix.FAN_CREATE | unix.FAN_DELETE | unix.FAN_MOVE
	opens   = unix.FAN_OPEN
	// FAN_ONDIR is needed for new directories. It also brings an event for each listing, which counts as no use.
	scope = unix.FAN_EVENT_ON_CHILD | unix.FAN_ONDIR
)

// watch is a group of fanotify. Its methods do nothing on nil.
type watch struct {
	fd     int
	mounts int // mountinfo, which polls as changed after a mount
	wake   int // an eventfd that ends wait

	reading sync.Mutex // is held from the read of events until they have had their effect
	buffer  []byte
}

// handle identifies a directory in events.
type handle string

// event is about a name in a directory, or about the directory itself for ".".
type event struct {
	mask uint64
	pid  int
	dir  handle
	name string
}

func openWatch() (*watch, error) {
	const how = unix.FAN_CLASS_NOTIF | unix.FAN_CLOEXEC | unix.FAN_NONBLOCK | unix.FAN_REPORT_DFID_NAME | unix.FAN_UNLIMITED_MARKS
	w := &watch{buffer: make([]byte, 64<<10)}
	var err1, err2, err3 error
	w.fd, err1 = unix.FanotifyInit(how, unix.O_RDONLY)
	w.mounts, err2 = unix.Open("/proc/self/mountinfo", unix.O_RDONLY|unix.O_CLOEXEC, 0)
	w.wake, err3 = unix.Eventfd(0, unix.EFD_CLOEXEC)
	if err := errors.Join(err1, err2, err3); err != nil {
		w.close()
		return nil, err
	}
	return w, nil
}

func (w *watch) close() {
	if w != nil {
		unix.Close(w.fd)
		unix.Close(w.mounts)
		unix.Close(w.wake)
	}
}

// mountsHaveChanged reports whether something was mounted or unmounted since the last call.
func (w *watch) mountsHaveChanged() bool {
	if w == nil {
		return true
	}
	fds := []unix.PollFd{{Fd: int32(w.mounts), Events: unix.POLLPRI}} //nolint:gosec // a descriptor
	n, err := unix.Poll(fds, 0)
	return n > 0 || err != nil
}

// wait returns when there are events, after some milliseconds, or after interrupt.
func (w *watch) wait(milliseconds int) {
	fds := []unix.PollFd{{Fd: int32(w.fd), Events: unix.POLLIN}, {Fd: int32(w.wake), Events: unix.POLLIN}} //nolint:gosec // descriptors
	_, _ = unix.Poll(fds, milliseconds)                                                                    // after a signal the caller just looks once more
}

func (w *watch) interrupt() { _, _ = unix.Write(w.wake, binary.NativeEndian.AppendUint64(nil, 1)) }

// handleOf returns the handle by which events name an open directory.
func handleOf(dir int) (handle, error) {
	const identifyOnly = 0x200 // AT_HANDLE_FID, from Linux 6.5 on
	h, _, err := unix.NameToHandleAt(dir, "", unix.AT_EMPTY_PATH|identifyOnly)
	if errors.Is(err, unix.EINVAL) {
		h, _, err = unix.NameToHandleAt(dir, "", unix.AT_EMPTY_PATH)
	}
	var fs unix.Statfs_t
	if err == nil {
		err = unix.Fstatfs(dir, &fs)
	}
	if err != nil {
		return "", err
	}
	id, _ := binary.Append(nil, binary.NativeEndian, [3]int32{fs.Fsid.Val[0], fs.Fsid.Val[1], h.Type()}) // it has a fixed size
	return handle(append(id, h.Bytes()...)), nil
}

func (w *watch) add(dir int, path string, mask uint64) error {
	return unix.FanotifyMark(w.fd, unix.FAN_MARK_ADD|unix.FAN_MARK_DONT_FOLLOW|unix.FAN_MARK_ONLYDIR, mask, dir, path)
}

// remove takes events out of a directory's mark. If the directory has been renamed, it goes on reporting.
func (w *watch) remove(path string, mask uint64) {
	_ = unix.FanotifyMark(w.fd, unix.FAN_MARK_REMOVE|unix.FAN_MARK_DONT_FOLLOW|unix.FAN_MARK_ONLYDIR, mask, unix.AT_FDCWD, path)
}

// ignoreOpens switches the reports of one file's opening off or on. The kernel may switch them on by itself.
func (w *watch) ignoreOpens(path string, ignore bool) {
	how := uint(unix.FAN_MARK_REMOVE)
	if ignore {
		how = unix.FAN_MARK_ADD | unix.FAN_MARK_EVICTABLE | unix.FAN_MARK_IGNORED_SURV_MODIFY
	}
	_ = unix.FanotifyMark(w.fd, how|unix.FAN_MARK_IGNORED_MASK|unix.FAN_MARK_DONT_FOLLOW, opens, unix.AT_FDCWD, path) // it may be gone
}

// read returns some of the events that wait. The caller holds w.reading.
func (w *watch) read() (all []event) {
	n, err := unix.Read(w.fd, w.buffer)
	if errors.Is(err, unix.EAGAIN) {
		return nil
	}
	if err != nil {
		return []event{{mask: unix.FAN_Q_OVERFLOW}}
	}
	// See struct fanotify_event_metadata and struct fanotify_event_info_fid.
	const metadata, fsid, handleSize, handleType, handleBytes = 24, 4, 12, 16, 20
	for rest := w.buffer[:n]; len(rest) >= metadata; {
		length := binary.NativeEndian.Uint32(rest)
		e := event{mask: binary.NativeEndian.Uint64(rest[8:]), pid: int(binary.NativeEndian.Uint32(rest[20:]))}
		if info := rest[metadata:length]; len(info) > handleBytes {
			end := handleBytes + binary.NativeEndian.Uint32(info[handleSize:])
			name, _, _ := bytes.Cut(info[end:], []byte{0})
			e.dir, e.name = handle(info[fsid:handleSize])+handle(info[handleType:end]), string(name)
		}
		all, rest = append(all, e), rest[length:]
	}
	return all
}
