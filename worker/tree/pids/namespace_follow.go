package pids

import (
	"bytes"
	"encoding/binary"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strconv"

	"golang.org/x/sys/unix"

	"drover/internal/linux/osfile"
	"drover/worker/host/mounts"
)

// follower runs in pid 1 of the tree's pid namespace. It rewrites the tree's pid files to hold the host's pids.
type follower struct {
	order
	volumes int              // inotify, for Files and Directories: whoever writes there does it for the tree
	paths   map[int32]string // the watched paths, by watch descriptor
	written map[string]bool  // the paths of its events since the last check
	// run is a fanotify for the tree's mounts of /run. Other programs keep their pid files there too, but use other
	// mounts.
	run int
	buf []byte
}

// follow acknowledges the order to the worker, and then corrects the pid files whenever the tree writes them, until the
// tree's root has ended.
func (o order) follow() {
	root, err := unix.PidfdOpen(o.Root, 0)
	if err != nil {
		say(err)
		return
	}
	w := &follower{order: o, paths: map[int32]string{}, written: map[string]bool{}, run: -1, buf: make([]byte, 4096)}
	if !o.Hidden {
		w.run = watchRun()
	}
	w.volumes, _ = unix.InotifyInit1(unix.IN_NONBLOCK | unix.IN_CLOEXEC) // without it Files are polled
	for _, dir := range o.Directories {
		_ = w.watch(dir, "", madeThere) // it may be gone
	}
	say(nil)
	watched := []unix.PollFd{{Fd: int32(root), Events: unix.POLLIN}, {Fd: int32(w.volumes), Events: unix.POLLIN}, {Fd: int32(w.run), Events: unix.POLLIN}}
	for timeout := w.correctFiles(); watched[0].Revents == 0; {
		_, _ = unix.Poll(watched, timeout) // an interruption only causes an extra check
		if w.readVolumes() || timeout >= 0 {
			timeout = w.correctFiles()
		}
		w.readRun()
	}
	for _, f := range o.Files {
		f.removeIfStopped()
	}
}

const madeThere = unix.IN_CREATE | unix.IN_MOVED_TO

// watch asks for events of a name in a directory of the host, or of the directory itself.
func (w *follower) watch(dir, name string, events uint32) error {
	at, err := open(rootFD, dir, unix.O_PATH)
	if err != nil {
		return err
	}
	defer at.Close()
	id, err := unix.InotifyAddWatch(w.volumes, filepath.Join(osfile.Path(at), name), events)
	if err == nil {
		w.paths[int32(id)] = filepath.Join(dir, name)
	}
	return err
}

// correctFiles watches and corrects Files. It returns after how many milliseconds to look again, or -1 for never.
func (w *follower) correctFiles() (timeout int) {
	timeout = -1
	w.Files = slices.DeleteFunc(w.Files, func(f file) bool {
		dir, name := filepath.Dir(f.Path), filepath.Base(f.Path)
		errDir, err := w.watch(dir, "", madeThere), w.watch(dir, name, unix.IN_MODIFY|unix.IN_DONT_FOLLOW)
		gone := errors.Is(err, unix.ENOENT)
		if gone && f.Host == 0 {
			return true // an event names it when it is back
		}
		if errDir != nil || err != nil && !gone {
			timeout = 100
		}
		_ = f.replace(rootFD, f.Inner, f.Host) // it may be gone
		if !w.written[f.Path] {
			return false
		}
		if at, err := open(rootFD, f.Path, unix.O_PATH); err == nil {
			correct(at, name)
			at.Close()
		}
		return false
	})
	clear(w.written)
	return timeout
}

// readVolumes notes which of Files have been written, and adds new ones. It reports whether to look at them.
func (w *follower) readVolumes() (changed bool) {
	n, _ := unix.Read(w.volumes, w.buf) // it may have no events
	for b := w.buf[:max(n, 0)]; len(b) > 0; {
		var e unix.InotifyEvent
		_, _ = binary.Decode(b, binary.NativeEndian, &e) // the kernel has written it
		name := string(bytes.TrimRight(b[unix.SizeofInotifyEvent:][:e.Len], "\x00"))
		b = b[unix.SizeofInotifyEvent+e.Len:]
		path := filepath.Join(w.paths[e.Wd], name)
		if e.Mask&unix.IN_IGNORED != 0 {
			delete(w.paths, e.Wd)
		}
		known := slices.ContainsFunc(w.Files, func(f file) bool { return f.Path == path })
		if !known && isNamed(name) && slices.Contains(w.Directories, w.paths[e.Wd]) {
			w.Files, known = append(w.Files, file{Path: path}), true
		}
		if known {
			w.written[path] = true
		}
		changed = changed || known || e.Mask&unix.IN_Q_OVERFLOW != 0
	}
	return changed
}

// watchRun returns a fanotify for writes through this namespace's mounts in /run, or -1.
func watchRun() int {
	events, err := unix.FanotifyInit(unix.FAN_CLASS_NOTIF|unix.FAN_NONBLOCK|unix.FAN_CLOEXEC, unix.O_RDONLY|unix.O_NONBLOCK|unix.O_CLOEXEC)
	if err != nil {
		return -1
	}
	table, _ := mounts.Of("self") // after an error nothing is watched
	for _, m := range table {
		if m.FSType == "tmpfs" && mounts.Below("/run", m.Mountpoint) {
			_ = unix.FanotifyMark(events, unix.FAN_MARK_ADD|unix.FAN_MARK_MOUNT, unix.FAN_MODIFY, unix.AT_FDCWD, m.Mountpoint) // it may be hidden
		}
	}
	return events
}

// readRun corrects the pid files that processes of this namespace have written in /run.
func (w *follower) readRun() {
	n, _ := unix.Read(w.run, w.buf) // it may have no events
	for b := w.buf[:max(n, 0)]; len(b) > 0; {
		var e unix.FanotifyEventMetadata
		_, _ = binary.Decode(b, binary.NativeEndian, &e) // the kernel has written it
		if b = b[e.Event_len:]; e.Fd < 0 {
			continue
		}
		at := os.NewFile(uintptr(e.Fd), "written")
		if path, err := os.Readlink(osfile.Path(at)); err == nil && e.Pid > 1 && isNamed(filepath.Base(path)) {
			correct(at, filepath.Base(path))
		}
		at.Close()
	}
}

// correct replaces a pid of this namespace in a pid file with the host's pid for the same process. It leaves a number
// alone that, read as a pid of the host, already names a process in this namespace.
// It skips PostgreSQL's pid file (rereads), because that server stops if it finds another pid there.
func correct(at *os.File, name string) {
	if about, err := at.Stat(); err != nil || !about.Mode().IsRegular() || name == rereads {
		return
	}
	file, err := os.OpenFile(osfile.Path(at), os.O_RDWR|unix.O_NONBLOCK, 0)
	if err != nil {
		return
	}
	defer file.Close()
	if pid, rest, _ := pidIn(file); pid > 1 && !isInside(pid) {
		if host := onHost(pid); host > 0 {
			_ = write(file, host, rest) // there is nobody to report an error to
		}
	}
}

// isInside reports whether a pid of the host is that of a process in this namespace.
func isInside(host int) bool {
	var own, theirs unix.Stat_t
	return unix.Stat("/proc/self/ns/pid", &own) == nil &&
		unix.Fstatat(rootFD, "proc/"+strconv.Itoa(host)+"/ns/pid", &theirs, 0) == nil && own.Ino == theirs.Ino
}
