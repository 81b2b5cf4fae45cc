package doctor

import (
	"errors"
	"io/fs"
	"slices"

	"golang.org/x/sys/unix"

	"drover/internal/linux/proc"
)

// process is what /proc says of one process.
type process struct {
	pid, parent, session int // as this host sees them
	tty                  int // device number of the controlling terminal, 0 if none
	inside               int // pid in its own pid namespace
	sessionInside        int // likewise; 0 if the leader is not in that namespace
	tids                 []int
	uid                  int
	state                string
	comm                 string
	rss                  int64
	tracer               int
	caps                 uint64 // permitted
	bounds               uint64 // the bounding set
	kernel               bool
	shadowStack          bool  // of a thread
	blocked, trapped     []int // threads in state D, and with a pending SIGTRAP, as this host sees them
}

// isGone reports whether an error means that a process ended while it was looked at.
func isGone(err error) bool {
	return errors.Is(err, fs.ErrNotExist) || errors.Is(err, unix.ESRCH)
}

// treeOf returns a root followed by its descendants, or nothing if the root is gone.
func treeOf(root int) ([]process, error) {
	pids, err := proc.All()
	if err != nil {
		return nil, err
	}
	return treeAmong(root, pids)
}

// treeAmong is treeOf for those processes only.
func treeAmong(root int, pids []int) ([]process, error) {
	children := map[int][]process{}
	var found []process
	for _, pid := range pids {
		st, err := proc.Stat(pid)
		if isGone(err) {
			continue
		}
		if err != nil {
			return nil, err
		}
		p := process{pid: st.Pid, parent: st.Parent, session: st.Session, tty: st.TTY, state: st.State, comm: st.Comm, kernel: st.Kernel}
		if pid == root {
			found = append(found, p)
		}
		children[p.parent] = append(children[p.parent], p)
	}
	for i := 0; i < len(found); i++ { // found grows
		found = append(found, children[found[i].pid]...)
	}
	return found, nil
}

// complete reads the fields that stat lacks. If the process has exited, the error satisfies isGone.
func (p *process) complete() error {
	status, err := proc.ReadStatus(p.pid)
	if err != nil {
		return err
	}
	p.parseStatus(status)
	tids, err := proc.Threads(p.pid)
	if err != nil {
		return err
	}
	for _, tid := range tids {
		status := proc.ThreadStatus(p.pid, tid)
		if status == "" {
			continue // a thread that ended
		}
		p.tids = append(p.tids, status.Last("NSpid"))
		p.shadowStack = p.shadowStack || hasShadowStack(status)
		if isBlocked(status) {
			p.blocked = append(p.blocked, tid)
		}
		if hasPendingTrap(status) {
			p.trapped = append(p.trapped, tid)
		}
	}
	slices.Sort(p.tids)
	return nil
}

func (p *process) parseStatus(status proc.Fields) {
	p.inside = status.Last("NSpid")
	p.sessionInside = status.Last("NSsid")
	p.uid = status.Int("Uid")
	p.tracer = status.Int("TracerPid")
	p.caps, p.bounds = status.Bits("CapPrm"), status.Bits("CapBnd")
	p.rss = status.Bytes("VmRSS")
}

// hasShadowStack reads a thread's status (Documentation/arch/x86/shstk.rst in Linux).
func hasShadowStack(status proc.Fields) bool {
	return slices.Contains(status.Words("x86_Thread_features"), "shstk")
}
