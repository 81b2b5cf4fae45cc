package keeper

import (
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"

	"drover/internal/errs"
	"drover/internal/linux/oldkernel"
	"drover/internal/wait"
)

// watcher watches a tree's root until it exits.
type watcher struct {
	dir Dir
	log *slog.Logger

	mu        sync.Mutex
	state     State
	following bool          // this keeper has started watching the root
	ended     chan struct{} // closed when state.Exited becomes true; a new one for every tree
}

func newWatcher(dir Dir, log *slog.Logger) (*watcher, error) {
	s, err := ReadState(dir)
	if err != nil {
		return nil, err
	}
	w := &watcher{dir: dir, log: log, state: s, ended: make(chan struct{})}
	switch {
	case s.Exited:
		close(w.ended)
	case s.Pid != 0: // an earlier keeper died
		if err := w.watch(s.Pid, s.Birth); err != nil && !w.following {
			w.recordExitLocked(false, 0, 0)
		}
	}
	return w, nil
}

// State returns the tree's state and a channel that is closed when the tree exits.
func (w *watcher) State() (State, <-chan struct{}) {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.state, w.ended
}

// watch starts watching a root. A birth of 0 skips the check for pid reuse. Idempotent.
func (w *watcher) watch(pid int, birth uint64) error {
	fd, err := unix.PidfdOpen(pid, 0)
	if err != nil {
		return errs.New(errs.NotFound, "process %d cannot be watched: %w", pid, err)
	}
	born, _, err := Birth(pid)
	if err == nil && birth != 0 && birth != born {
		err = errs.New(errs.NotFound, "process %d is a different process now: its pid was reused", pid)
	}
	if err != nil {
		unix.Close(fd)
		return err
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.following && w.state.Pid == pid && w.state.Birth == born && !w.state.Exited {
		unix.Close(fd)
		return nil
	}
	w.state, w.following = State{Pid: pid, Birth: born}, true
	w.ended = make(chan struct{})
	go w.follow(fd, pid, w.ended) // also if the state cannot be written: the root lives
	return writeJSON(w.dir.state(), w.state)
}

func (w *watcher) follow(fd, pid int, ended chan struct{}) {
	defer unix.Close(fd)
	awaitEnd(fd)
	killed := commandKilled(pid) // before howEnded reaps it
	known, code, signal := howEnded(fd, pid)
	if killed && code > 128 {
		code, signal = 0, code-128
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.ended != ended {
		return // another tree is being watched now
	}
	w.recordExitLocked(known, code, signal)
}

// recordExitLocked records the tree's exit. The caller holds w.mu, or has not shared w yet.
func (w *watcher) recordExitLocked(known bool, code, signal int) {
	w.state.Exited, w.state.Known, w.state.Code, w.state.Signal, w.state.At = true, known, code, signal, time.Now().UTC()
	if err := writeJSON(w.dir.state(), w.state); err != nil {
		w.log.Error("the tree's end could not be recorded", "error", err)
	}
	w.log.Info("the tree's root has ended", "pid", w.state.Pid, "known", known, "code", code, "signal", signal)
	close(w.ended)
}

// awaitEnd returns when the process of a pidfd has ended, reaped or not.
func awaitEnd(fd int) {
	for {
		fds := []unix.PollFd{{Fd: int32(fd), Events: unix.POLLIN}}
		if n, err := unix.Poll(fds, -1); n > 0 || (err != nil && err != unix.EINTR) {
			return
		}
	}
}

// reapTime is how long the keeper waits for the exit status. The root's parent may be a CRIU that has not exited yet,
// or may be slow to reap.
const reapTime = 5 * time.Second

// howEnded returns the root's exit status. It reaps the root if that is the keeper's child, and otherwise asks the
// pidfd (Linux 6.15 and later).
func howEnded(fd, pid int) (known bool, code, signal int) {
	for end := time.Now().Add(reapTime); time.Now().Before(end); wait.For(10 * time.Millisecond) { // poll: no event says that another process has reaped it
		var ws unix.WaitStatus
		got, err := unix.Wait4(pid, &ws, unix.WNOHANG, nil)
		if err == nil && got == pid {
			return true, exitCode(ws), termSignal(ws)
		}
		if !errors.Is(err, unix.ECHILD) {
			continue
		}
		_, _, gone := Birth(pid) // check first: the parent may reap it between the two calls
		if ws, ok := pidfdExit(fd); ok {
			return true, exitCode(ws), termSignal(ws)
		}
		if gone != nil {
			return false, 0, 0
		}
	}
	return false, 0, 0
}

func exitCode(ws unix.WaitStatus) int {
	if ws.Exited() {
		return ws.ExitStatus()
	}
	return 0
}

func termSignal(ws unix.WaitStatus) int {
	if ws.Signaled() {
		return int(ws.Signal())
	}
	return 0
}

// pidfdExit asks for the wait status of a process that has been reaped (linux/pidfd.h, PIDFD_GET_INFO).
func pidfdExit(fd int) (unix.WaitStatus, bool) {
	if oldkernel.Lacks(6, 15) {
		return 0, false
	}
	var info struct {
		mask, cgroup uint64
		ids          [11]uint32
		exit         int32
	}
	const exitBit = 1 << 3
	info.mask = exitBit
	const getInfo = 3<<30 | 64<<16 | 0xff<<8 | 11 // _IOWR(0xFF, 11, struct pidfd_info), whose first version has 64 bytes
	_, _, e := unix.Syscall(unix.SYS_IOCTL, uintptr(fd), getInfo, uintptr(unsafe.Pointer(&info)))
	return unix.WaitStatus(info.exit), e == 0 && info.mask&exitBit != 0
}

func (s State) String() string {
	switch {
	case s.Pid == 0:
		return "no tree"
	case !s.Exited:
		return fmt.Sprintf("pid %d runs", s.Pid)
	case !s.Known:
		return fmt.Sprintf("pid %d ended with an unknown exit status", s.Pid)
	}
	return fmt.Sprintf("pid %d ended with code %d, signal %d", s.Pid, s.Code, s.Signal)
}
