package doctor

import (
	"os"
	"strconv"

	"golang.org/x/sys/unix"

	"drover/internal/linux/proc"
	"drover/worker/doctor/check"
)

// These are states of a process that block a dump for as long as they persist.
var (
	endedMainThread = &check.Blocker{
		Check:  "processes",
		Detail: "runs on after its main thread has ended, which CRIU cannot dump",
		Fix:    "let its main thread wait for the others instead of calling pthread_exit",
	}
	inVfork = &check.Blocker{
		Check:  "processes",
		Detail: "cannot be stopped while it waits in vfork for process ",
		Fix:    "try again when that child has started its program or ended",
	}
	pendingTrap = &check.Blocker{
		Check:  "processes",
		Detail: "has blocked a pending SIGTRAP, which CRIU cannot dump",
		Fix:    "try again when it has taken the signal",
	}
	// drover itself traces a process for a moment, for a tracker or a restore point.
	traced = &check.Blocker{
		Check:  "processes",
		Detail: "is traced by process ",
		Fix:    "detach the debugger",
	}
	fromMemory = &check.Blocker{
		Check:  "processes",
		Detail: "runs its program from a memfd, which CRIU cannot restore",
		Fix:    "start that program from a file, or move it with --mode cold",
	}
	// CRIU's code in the first process reads its cgroup there.
	withoutProc = &check.Blocker{
		Check:  "processes",
		Detail: "has no /proc in its root, without which CRIU cannot dump the first process of a service",
		Fix:    "let it run without its chroot, or mount /proc in there, or move it with --mode cold",
	}
	otherClock = &check.Blocker{
		Check:  "namespaces",
		Detail: "has made a time namespace for its children, which CRIU cannot dump",
		Fix:    "run it without time namespaces of its own",
	}
)

// suspectProcess adds a suspect for each blocking state of a process or its threads.
func suspectProcess(tree *check.Tree, p *check.Process) {
	if p.State == "Z" {
		if len(p.TIDs) > 1 {
			tree.Suspects.Add(endedMainThread, p.Owns(""), func() bool { return lacksMainThread(p.Pid) })
		}
		return
	}
	if p.Tracer != 0 {
		tree.Suspects.Add(traced, p.Owns(strconv.Itoa(p.Tracer)), func() bool { return proc.Status(p.Pid).Int("TracerPid") == p.Tracer })
	}
	for _, tid := range p.Trapped {
		tree.Suspects.Add(pendingTrap, p.Owns(""), func() bool { return check.HasPendingTrap(proc.ThreadStatus(p.Pid, tid)) })
	}
	for _, tid := range p.Blocked {
		for _, child := range tree.Procs {
			waits := func() bool {
				return check.IsBlocked(proc.ThreadStatus(p.Pid, tid)) && proc.SharesMemory(p.Pid, child.Pid)
			}
			if child.Parent == p.Pid && waits() {
				inside := proc.Status(child.Pid).Last("NSpid")
				tree.Suspects.Add(inVfork, p.Owns(strconv.Itoa(inside)), waits)
			}
		}
	}
	if proc.RunsMemfd(p.Pid) {
		tree.Suspects.Add(fromMemory, p.Owns(""), func() bool { return proc.RunsMemfd(p.Pid) })
	}
	lacksProc := func() bool {
		_, err := os.Lstat(proc.Path(p.Pid, "root/proc/self"))
		return err != nil && proc.Namespace(p.Pid, "mnt") != ""
	}
	isFirst := len(tree.Procs) > 0 && p.Pid == tree.Procs[0].Pid
	if isFirst && p.Caps&(1<<unix.CAP_SYS_ADMIN) == 0 && lacksProc() { // else CRIU mounts one
		tree.Suspects.Add(withoutProc, p.Owns(""), lacksProc)
	}
	if hasOtherClock(p.Pid) {
		tree.Suspects.Add(otherClock, p.Owns(""), func() bool { return hasOtherClock(p.Pid) })
	}
}

// lacksMainThread reports whether a process's main thread has exited while other threads still run.
func lacksMainThread(pid int) bool {
	p, err := proc.Stat(pid)
	return err == nil && p.Zombie() && p.Threads > 1
}

// hasOtherClock reports whether a process has made a new time namespace for its future children.
func hasOtherClock(pid int) bool {
	own, next := proc.Namespace(pid, "time"), proc.Namespace(pid, "time_for_children")
	return own != next && own != "" && next != ""
}
