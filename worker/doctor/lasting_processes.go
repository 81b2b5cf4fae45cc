package doctor

import (
	"os"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"

	"drover/worker/stat"
)

var (
	endedMainThread = &hindrance{"processes", "runs on after its main thread has ended, which CRIU cannot dump",
		"let its main thread wait for the others instead of calling pthread_exit"}
	inVfork = &hindrance{"processes", "cannot be stopped while it waits in vfork for process ",
		"try again when that child has started its program or ended"}
	pendingTrap = &hindrance{"processes", "has blocked a pending SIGTRAP, which CRIU cannot dump",
		"try again when it has taken the signal"}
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
	for _, tid := range p.trapped {
		l.suspect(pendingTrap, p.has(""), func() bool { return hasPendingTrap(threadStatus(p.pid, tid)) })
	}
	for _, tid := range p.blocked {
		for _, child := range l.procs {
			waits := func() bool { return isBlocked(threadStatus(p.pid, tid)) && shareMemory(p.pid, child.pid) }
			if child.parent == p.pid && waits() {
				inside := last(field(threadStatus(child.pid, strconv.Itoa(child.pid)), "NSpid"))
				l.suspect(inVfork, p.has(strconv.Itoa(inside)), waits)
			}
		}
	}
	if hasOtherClock(p.pid) {
		l.suspect(otherClock, p.has(""), func() bool { return hasOtherClock(p.pid) })
	}
}

// threadStatus returns a thread's status, "" if it has ended.
func threadStatus(pid int, tid string) string {
	b, _ := os.ReadFile(proc(pid, "task/"+tid+"/status"))
	return string(b)
}

func lacksMainThread(pid int) bool {
	p, err := stat.Read(pid)
	return err == nil && p.Zombie() && p.Threads > 1
}

// isBlocked reports whether a thread waits where a tracer cannot interrupt it.
func isBlocked(status string) bool { return slices.Contains(field(status, "State"), "D") }

func hasPendingTrap(status string) bool {
	return slices.ContainsFunc([]string{"SigPnd", "ShdPnd"}, func(key string) bool {
		pending, _ := strconv.ParseUint(strings.Join(field(status, key), ""), 16, 64)
		return pending&(1<<(unix.SIGTRAP-1)) != 0
	})
}

func shareMemory(a, b int) bool {
	const memory = 1 // KCMP_VM
	order, _, errno := unix.Syscall6(unix.SYS_KCMP, uintptr(a), uintptr(b), memory, 0, 0, 0)
	return errno == 0 && order == 0
}

func hasOtherClock(pid int) bool {
	own, next := namespace(strconv.Itoa(pid), "time"), namespace(strconv.Itoa(pid), "time_for_children")
	return own != next && own != 0 && next != 0
}
