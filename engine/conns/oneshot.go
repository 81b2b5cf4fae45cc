package conns

import (
	"bytes"
	"errors"
	"slices"

	"golang.org/x/sys/unix"

	"drover/engine/image"
	"drover/internal/linux/osfile"
	"drover/internal/linux/proc"
)

// An EPOLLONESHOT entry that has fired reports nothing until it is armed again, which lets one thread of a pool own its
// connection. epoll_ctl cannot make such an entry, because it always adds EPOLLERR and EPOLLHUP. After a restore, a reset
// would thus give the connection to a second thread.

// Disarm makes the entries of a restored epoll file that had fired fire again, and takes their events. It cannot do so for
// a file that is neither readable nor writable. It does nothing if the process lacks a watched file under its number.
func Disarm(pid int, p Process, e image.Epoll) error {
	// Other entries lose their events too, and get them back when they are modified. An exclusive one cannot be, but
	// loses nothing if it is level-triggered.
	all := slices.DeleteFunc(slices.Clone(e.Watches), func(w image.Watch) bool {
		return w.Events&(unix.EPOLLEXCLUSIVE|unix.EPOLLET) == unix.EPOLLEXCLUSIVE
	})
	seen := map[int32]bool{}
	var fired []image.Watch
	for _, w := range all {
		if seen[w.FD] = true; w.HasFired() {
			w.Events |= unix.EPOLLIN | unix.EPOLLOUT
			fired = append(fired, w)
		}
	}
	if len(seen) < len(all) {
		return nil
	}
	err := control(p, e.FD, unix.EPOLL_CTL_MOD, all)
	if errors.Is(err, errCall) {
		return nil
	}
	if err == nil {
		err = control(p, e.FD, unix.EPOLL_CTL_MOD, fired)
	}
	if err != nil {
		return err
	}
	disarmed, err := takeEvents(pid, e)
	if err != nil {
		return err
	}
	return control(p, e.FD, unix.EPOLL_CTL_MOD, slices.DeleteFunc(all, func(w image.Watch) bool { return w.HasFired() && disarmed[w.FD] }))
}

// takeEvents takes all events of an epoll file, and returns the descriptors whose entries have fired.
func takeEvents(pid int, e image.Epoll) (fired map[int32]bool, err error) {
	fd, err := osfile.DuplicateFrom(pid, e.FD)
	if err != nil {
		return nil, err
	}
	defer unix.Close(fd)
	if _, err := unix.EpollWait(fd, make([]unix.EpollEvent, len(e.Watches)), 0); err != nil {
		return nil, err
	}
	info, err := proc.WholeFDInfo(pid, e.FD, len(e.Watches)*(lineSize+16))
	fired = map[int32]bool{}
	for line := range bytes.Lines(info) {
		if w, _, ok := parseWatch(line); ok && w.HasFired() {
			fired[w.FD] = true
		}
	}
	return fired, err
}
