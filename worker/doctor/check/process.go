package check

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"

	"drover/engine/iouring"
	"drover/internal/linux/kernelstate"
	"drover/internal/linux/proc"
	"drover/internal/model/workload"
	"drover/worker/execs"
	"drover/worker/host/mounts"
	"drover/worker/tree/cgroup"
)

// Process is what /proc says of one process.
type Process struct {
	Pid, Parent, Session int   // as this host sees them
	TTY                  int   // device number of the controlling terminal, 0 if none
	InnerPid             int   // pid in its own pid namespace
	InnerSession         int   // the session id in that namespace; 0 if the leader is outside it
	TIDs                 []int // thread ids in the process's own pid namespace
	UID                  int
	State                string
	Comm                 string
	RSS                  int64
	Tracer               int
	Caps                 uint64 // the permitted capabilities
	Bounds               uint64 // the bounding set
	Kernel               bool   // it is a kernel thread
	ShadowStack          bool   // one of its threads uses an x86 shadow stack
	HasIOWorkers         bool   // the kernel has added threads for an io_uring
	Blocked, Trapped     []int  // threads in state D, and with a pending SIGTRAP, as this host sees them
}

// IsGone reports whether an error from reading /proc means that the process has exited.
func IsGone(err error) bool {
	return errors.Is(err, fs.ErrNotExist) || errors.Is(err, unix.ESRCH)
}

// TreeOf returns a root followed by its descendants, or nothing if the root is gone.
func TreeOf(root int) ([]Process, error) {
	pids, err := proc.All()
	if err != nil {
		return nil, err
	}
	return TreeAmong(root, pids)
}

// TreeAmong is like TreeOf, but considers only the given pids.
func TreeAmong(root int, pids []int) ([]Process, error) {
	children := map[int][]Process{}
	var found []Process
	for _, pid := range pids {
		st, err := proc.Stat(pid)
		if IsGone(err) {
			continue
		}
		if err != nil {
			return nil, err
		}
		p := Process{Pid: st.Pid, Parent: st.Parent, Session: st.Session, TTY: st.TTY, State: st.State, Comm: st.Comm, Kernel: st.Kernel}
		if pid == root {
			found = append(found, p)
		}
		children[p.Parent] = append(children[p.Parent], p)
	}
	for i := 0; i < len(found); i++ { // found grows
		found = append(found, children[found[i].Pid]...)
	}
	return found, nil
}

// Complete reads the fields that /proc/PID/stat lacks. If the process has exited, the error satisfies IsGone.
func (p *Process) Complete() error {
	status, err := proc.ReadStatus(p.Pid)
	if err != nil {
		return err
	}
	p.ParseStatus(status)
	tids, err := proc.Threads(p.Pid)
	if err != nil {
		return err
	}
	for _, tid := range tids {
		status := proc.ThreadStatus(p.Pid, tid)
		if status == "" {
			continue // a thread that ended
		}
		if iouring.IsWorker(p.Pid, tid, status) { // it does not move
			p.HasIOWorkers = true
			continue
		}
		p.TIDs = append(p.TIDs, status.Last("NSpid"))
		p.ShadowStack = p.ShadowStack || hasShadowStack(status)
		if IsBlocked(status) {
			p.Blocked = append(p.Blocked, tid)
		}
		if HasPendingTrap(status) {
			p.Trapped = append(p.Trapped, tid)
		}
	}
	slices.Sort(p.TIDs)
	return nil
}

// ParseStatus sets the fields that come from /proc/PID/status.
func (p *Process) ParseStatus(status proc.Fields) {
	p.InnerPid = status.Last("NSpid")
	p.InnerSession = status.Last("NSsid")
	p.UID = status.Int("Uid")
	p.Tracer = status.Int("TracerPid")
	p.Caps, p.Bounds = status.Bits("CapPrm"), status.Bits("CapBnd")
	p.RSS = status.Bytes("VmRSS")
}

// hasShadowStack reads a thread's status (Documentation/arch/x86/shstk.rst in Linux).
func hasShadowStack(status proc.Fields) bool {
	return slices.Contains(status.Words("x86_Thread_features"), "shstk")
}

// Owns returns the process as the Owner of something.
func (p *Process) Owns(what string) Owner { return Owner{Pid: p.InnerPid, Comm: p.Comm, What: what} }

// IsBlocked reports whether a thread waits where a tracer cannot interrupt it.
func IsBlocked(status proc.Fields) bool { return status.First("State") == "D" }

// HasPendingTrap reports whether a thread's status shows a pending SIGTRAP.
func HasPendingTrap(status proc.Fields) bool {
	return (status.Bits("SigPnd")|status.Bits("ShdPnd"))&(1<<(unix.SIGTRAP-1)) != 0
}

// CommOf returns a process's command name, or "" if it has exited.
func CommOf(pid int) string {
	b, _ := os.ReadFile(proc.Path(pid, "comm"))
	return strings.TrimSpace(string(b))
}

// IsLiving reports whether a process exists and is not a zombie.
func IsLiving(pid int) bool {
	p, err := proc.Stat(pid)
	return err == nil && !p.Zombie()
}

// descends reports whether a process is root or below it.
func descends(pid, root int) bool {
	for pid > 1 && pid != root {
		p, _ := proc.Stat(pid) // one that has ended has no parent
		pid = p.Parent
	}
	return pid == root
}

// Outside returns a predicate for living processes that belong neither to the workload nor to this worker. It reads a
// process's cgroup on each call, because the tree may fork during an inspection.
func Outside(w workload.Status) func(pid int) bool {
	mount, _ := cgroup.Mount() // without it every process is outside
	return func(pid int) bool {
		if w.Cgroup == "" && w.Pid != 0 && descends(pid, w.Pid) { // a tree that is not adopted may share its cgroup
			return false
		}
		group, err := cgroup.Of(strconv.Itoa(pid))
		return err == nil && pid != os.Getpid() && !execs.IsGroup(w.Name, group) && (w.Cgroup == "" || !mounts.Below(w.Cgroup, mount+group))
	}
}

// OlderKernel reports whether version a is older than b, by the first two numbers of a version like
// "6.12.41+deb13-amd64".
func OlderKernel(a, b string) bool {
	return slices.Compare(parseRelease(a), parseRelease(b)) < 0
}

func parseRelease(version string) []int {
	var major, minor int
	_, _ = fmt.Sscanf(version, "%d.%d", &major, &minor)
	return []int{major, minor}
}

// DeniesWriteExec reports whether a dump will record PR_SET_MDWE, which it does for services. Their unit does not tell:
// an older systemd or kernel gives them a seccomp filter instead, which every kernel can restore.
func DeniesWriteExec(tree *Tree) bool {
	if !tree.IsService || OlderKernel(tree.Inv.Engine.Kernel, "6.3") {
		return false
	}
	denies, err := kernelstate.DeniesWriteExec(tree.Procs[0].Pid)
	return denies || err != nil && tree.Inv.DeniesWriteExec
}
