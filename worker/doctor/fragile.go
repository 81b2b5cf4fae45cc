package doctor

import (
	"strconv"
	"strings"

	"golang.org/x/sys/unix"

	"drover/engine/track/inject"
)

var unreadEvents = &hindrance{"inotify", "does not read its inotify events, which a move would lose",
	"try again when it has read them"}

// suspectEvents looks whether events wait in an inotify queue.
func (l *inspection) suspectEvents(p *process, fd string) {
	number, _ := strconv.Atoi(fd)
	if waits := func() bool { return hasEvents(p.pid, number) }; waits() {
		l.suspect(unreadEvents, p.has(""), waits)
	}
}

func hasEvents(pid, number int) bool {
	pidfd, err := unix.PidfdOpen(pid, 0)
	if err != nil {
		return false
	}
	defer unix.Close(pidfd)
	fd, err := unix.PidfdGetfd(pidfd, number, 0)
	if err != nil {
		return false
	}
	defer unix.Close(fd)
	n, _ := unix.IoctlGetInt(fd, unix.TIOCINQ) // if it was closed meanwhile, it has none
	return n > 0
}

// lockedFile is a file on which a process has a POSIX lock.
type lockedFile struct {
	pid  int
	path string
}

// noteFragile notes what CRIU would lose of a descriptor, and the target's engine has to repair.
func (l *inspection) noteFragile(p *process, path, info string) {
	if strings.Contains(info, ": POSIX ") {
		l.locked[lockedFile{p.pid, path}] = true
	}
	if strings.Contains(info, "eventfd-semaphore: 1") {
		l.inv.Semaphores = true
		l.needsInjection(p.has("an eventfd semaphore"))
	}
}

// noteMapped is noteFragile for a mapping, after the descriptors of its process.
func (l *inspection) noteMapped(p *process, path string) {
	if l.locked[lockedFile{p.pid, path}] {
		l.inv.MappedLocks = true
		l.needsInjection(p.has("its locks on " + path))
	}
}

func (l *inspection) needsInjection(o owner) {
	if !inject.Supported {
		l.seen.unrepaired = append(l.seen.unrepaired, o)
	}
}

func judgeUnrepaired(f *findings, s seen) {
	if len(s.unrepaired) > 0 {
		f.no("descriptors", "stop the workload and start it on the other host",
			"process %s would lose %s, which drover restores only on x86-64", s.unrepaired[0], s.unrepaired[0].what)
	}
}
