package conns

import (
	"bytes"
	"strconv"
	"unsafe"

	"golang.org/x/sys/unix"

	"drover/engine/image"
	"drover/internal/linux/proc"
)

// epolls returns the epoll files of a frozen process that can be carried, and counts their entries in file.watched.
// Such a file has one descriptor in the tree, watches only files that the process has under the same numbers, and is
// watched only by others of its kind. descriptors counts those of each epoll file.
func (t *table) epolls(descriptors map[uint64]int) (all []image.Epoll) {
	for i := range t.files {
		if f := &t.files[i]; f.isEpoll && descriptors[f.id] == 1 {
			if watches, ok := t.watchesOf(f.fd); ok {
				all = append(all, image.Epoll{FD: f.fd, Marks: f.marks, Watches: watches})
			}
		}
	}
	for {
		for i := range t.files {
			t.files[i].watched = 0
		}
		for _, e := range all {
			for _, w := range e.Watches {
				t.at(int(w.FD)).watched++
			}
		}
		var kept []image.Epoll
		for _, e := range all {
			if f := t.at(e.FD); f.watchers == f.watched {
				kept = append(kept, e)
			}
		}
		if len(kept) == len(all) {
			return all
		}
		all = kept
	}
}

// watchesOf reads the entries of an epoll file. It returns false if one of them cannot be added again by its number.
func (t *table) watchesOf(epoll int) (all []image.Watch, ok bool) {
	info, err := proc.WholeFDInfo(t.pid, epoll, len(t.files)*(lineSize+16))
	if err != nil {
		return nil, false
	}
	all, seen := make([]image.Watch, 0, len(info)/lineSize), make([]bool, t.files[len(t.files)-1].fd+1)
	for line := range bytes.Lines(info) {
		if !bytes.HasPrefix(line, []byte("tfd:")) {
			continue
		}
		w, inode, ok := parseWatch(line)
		f := t.at(int(w.FD))
		if !ok || f == nil || f.inode != inode || seen[w.FD] || !f.isSocket && !t.isWatched(epoll, f.fd) { // many files share an anonymous inode
			return nil, false
		}
		all, seen[w.FD] = append(all, w), true
	}
	return all, true
}

// lineSize is the least length of an entry in fdinfo.
const lineSize = 70

// parseWatch parses a line such as "tfd: 5 events: 19 data: 74253d2500000005  pos:0 ino:61af sdev:7".
func parseWatch(line []byte) (w image.Watch, inode uint64, ok bool) {
	ok = true
	next := func(key string, base int) uint64 {
		_, rest, found := bytes.Cut(line, []byte(key))
		var number []byte
		number, line, _ = bytes.Cut(bytes.TrimLeft(rest, " "), []byte(" "))
		n, err := strconv.ParseUint(string(number), base, 64)
		ok = ok && found && err == nil
		return n
	}
	w = image.Watch{FD: int32(next("tfd:", 10)), Events: uint32(next("events:", 16)), Data: next("data:", 16)}
	inode = next("ino:", 16)
	return w, inode, ok
}

// isWatched reports whether the entry of an epoll file for a number watches the file that has the number now.
func (t *table) isWatched(epoll, fd int) bool {
	const epollTarget = 7 // KCMP_EPOLL_TFD
	slot := [3]uint32{uint32(epoll), uint32(fd)}
	order, _, e := unix.Syscall6(unix.SYS_KCMP, uintptr(t.pid), uintptr(t.pid), epollTarget, uintptr(fd), uintptr(unsafe.Pointer(&slot)), 0)
	return e == 0 && order == 0
}
