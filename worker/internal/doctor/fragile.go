package doctor

import (
	"strconv"
	"strings"

	"drover/internal/linux/watches"
)

var unreadEvents = &hindrance{"inotify", "does not read its inotify events, which a move would lose",
	"try again when it has read them"}

// suspectEvents looks whether events wait in an inotify queue.
func (l *inspection) suspectEvents(p *process, fd string) {
	number, _ := strconv.Atoi(fd)
	switch waits := func() bool { return watches.Unread(p.pid, number) }; {
	case !waits():
	case watches.SeesReads(p.pid, number):
		l.seen.droppedEvents = append(l.seen.droppedEvents, p.has(""))
	default:
		l.suspect(unreadEvents, p.has(""), waits)
	}
}

// lockedFile is a file on which a process has a POSIX lock.
type lockedFile struct {
	pid  int
	path string
}

// noteLocks notes a descriptor's locks, and what CRIU would lose of it unless the target's engine repairs that.
func (l *inspection) noteLocks(p *process, path, info string) {
	if locksIn(info) {
		l.lock(p, path, info)
	}
	if strings.Contains(info, ": POSIX ") {
		l.locked[lockedFile{p.pid, path}] = true
	}
	if strings.Contains(info, "eventfd-semaphore: 1") {
		l.inv.Semaphores = true
		l.needsInjection(p.has("an eventfd semaphore"))
	}
}

// noteMapped is noteLocks for a mapping, after the descriptors of its process.
func (l *inspection) noteMapped(p *process, path string) {
	if l.locked[lockedFile{p.pid, path}] {
		l.inv.MappedLocks = true
		l.needsInjection(p.has("its locks on " + path))
	}
}

func (l *inspection) needsInjection(o owner) {
	if !l.injects {
		l.seen.unrepaired = append(l.seen.unrepaired, o)
	}
}

func judgeFragile(f *findings, s seen) {
	if len(s.droppedEvents) > 0 {
		f.warn("inotify", "move it when it has read them, if they matter",
			"process %s has inotify events that it has not read, and loses them; drover's own reads of its files may be among them", s.droppedEvents[0])
	}
	if len(s.unrepaired) > 0 {
		f.no("descriptors", "stop the workload and start it on the other host",
			"process %s would lose %s, which drover restores only on x86-64", s.unrepaired[0], s.unrepaired[0].what)
	}
}
