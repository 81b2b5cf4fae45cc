package doctor

import (
	"strconv"

	"golang.org/x/sys/unix"

	"drover/internal/linux/proc"
)

var (
	endedMainThread = &hindrance{"processes", "runs on after its main thread has ended, which CRIU cannot dump",
		"let its main thread wait for the others instead of calling pthread_exit"}
	inVfork = &hindrance{"processes", "cannot be stopped while it waits in vfork for process ",
		"try again when that child has started its program or ended"}
	pendingTrap = &hindrance{"processes", "has blocked a pending SIGTRAP, which CRIU cannot dump",
		"try again when it has taken the signal"}
	// drover itself traces a process for a moment, for a tracker or a restore point.
	traced     = &hindrance{"processes", "is traced by process ", "detach the debugger"}
	fromMemory = &hindrance{"processes", "runs its program from a memfd, which CRIU cannot restore",
		"start that program from a file, or move it with --mode cold"}
	otherClock = &hindrance{"namespaces", "has made a time namespace for its children, which CRIU cannot dump",
		"run it without time namespaces of its own"}
)

// suspectProcess looks for hindrances in a process's threads.
func (l *inspection) suspectProcess(p *process) {
	if p.state == "Z" {
		if len(p.tids) > 1 {
			l.suspect(endedMainThread, p.has(""), func() bool { return lacksMainThread(p.pid) })
		}
		return
	}
	if p.tracer != 0 {
		l.suspect(traced, p.has(strconv.Itoa(p.tracer)), func() bool { return proc.Status(p.pid).Int("TracerPid") == p.tracer })
	}
	for _, tid := range p.trapped {
		l.suspect(pendingTrap, p.has(""), func() bool { return hasPendingTrap(proc.ThreadStatus(p.pid, tid)) })
	}
	for _, tid := range p.blocked {
		for _, child := range l.procs {
			waits := func() bool { return isBlocked(proc.ThreadStatus(p.pid, tid)) && proc.SharesMemory(p.pid, child.pid) }
			if child.parent == p.pid && waits() {
				inside := proc.Status(child.pid).Last("NSpid")
				l.suspect(inVfork, p.has(strconv.Itoa(inside)), waits)
			}
		}
	}
	if proc.RunsMemfd(p.pid) {
		l.suspect(fromMemory, p.has(""), func() bool { return proc.RunsMemfd(p.pid) })
	}
	if hasOtherClock(p.pid) {
		l.suspect(otherClock, p.has(""), func() bool { return hasOtherClock(p.pid) })
	}
}

func lacksMainThread(pid int) bool {
	p, err := proc.Stat(pid)
	return err == nil && p.Zombie() && p.Threads > 1
}

// isBlocked reports whether a thread waits where a tracer cannot interrupt it.
func isBlocked(status proc.Fields) bool { return status.First("State") == "D" }

func hasPendingTrap(status proc.Fields) bool {
	return (status.Bits("SigPnd")|status.Bits("ShdPnd"))&(1<<(unix.SIGTRAP-1)) != 0
}

func hasOtherClock(pid int) bool {
	own, next := proc.Namespace(pid, "time"), proc.Namespace(pid, "time_for_children")
	return own != next && own != "" && next != ""
}
