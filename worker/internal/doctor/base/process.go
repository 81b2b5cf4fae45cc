package base

import (
	"errors"
	"io/fs"
	"os"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"

	"drover/internal/linux/proc"
	"drover/internal/model/workload"
	"drover/worker/internal/host/mounts"
	"drover/worker/internal/tree/cgroup"
	"drover/worker/internal/tree/execs"
)

// Process is what /proc says of one process.
type Process struct {
	Pid, Parent, Session int // as this host sees them
	TTY                  int // device number of the controlling terminal, 0 if none
	InnerPid             int // pid in its own pid namespace
	InnerSession         int // likewise; 0 if the leader is not in that namespace
	TIDs                 []int
	UID                  int
	State                string
	Comm                 string
	RSS                  int64
	Tracer               int
	Caps                 uint64 // permitted
	Bounds               uint64 // the bounding set
	Kernel               bool
	ShadowStack          bool  // of a thread
	Blocked, Trapped     []int // threads in state D, and with a pending SIGTRAP, as this host sees them
}

// IsGone reports whether an error means that a process ended while it was looked at.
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

// TreeAmong is treeOf for those processes only.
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

// Complete reads the fields that stat lacks. If the process has exited, the error satisfies isGone.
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

func (p *Process) Has(what string) Owner { return Owner{Pid: p.InnerPid, Comm: p.Comm, What: what} }

// IsBlocked reports whether a thread waits where a tracer cannot interrupt it.
func IsBlocked(status proc.Fields) bool { return status.First("State") == "D" }

func HasPendingTrap(status proc.Fields) bool {
	return (status.Bits("SigPnd")|status.Bits("ShdPnd"))&(1<<(unix.SIGTRAP-1)) != 0
}

func CommOf(pid int) string {
	b, _ := os.ReadFile(proc.Path(pid, "comm"))
	return strings.TrimSpace(string(b))
}

// IsLiving reports whether a pid is that of a process which is not a zombie.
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

// Outside returns a test for living processes that are neither a workload's nor this worker. It asks for the cgroup
// each time, because a tree forks while it is looked at.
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
