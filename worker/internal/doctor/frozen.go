package doctor

import (
	"os"
	"slices"
	"strings"

	"github.com/moby/sys/mountinfo"

	"drover/engine"
	"drover/engine/track/inject"
	"drover/internal/errs"
	"drover/internal/linux/proc"
	"drover/internal/model/workload"
	workerapi "drover/worker/api"
	"drover/worker/internal/tree/cgroup"
)

// Frozen fails if a tree that is being dumped has what CRIU dumps without an error, but does not bring back. The tree
// may have come by it since its inspection, so the error is an engine.ErrMoment. held says that it will still exist
// while its copy is restored.
func Frozen(spec workload.Spec, t engine.Tree, held bool) error {
	return frozen(spec, t, held, inject.Supported)
}

// frozen is Frozen on a machine whose restores can, or cannot, inject calls.
func frozen(spec workload.Spec, t engine.Tree, held, injects bool) error {
	l := newInspection(spec)
	if err := l.frozenProcesses(t); err != nil || len(l.procs) == 0 { // the dump tells of a tree that is gone
		return err
	}
	f := &findings{}
	judgeStrays(f, l.seen)
	if p, found := l.inLostSession(); found {
		_ = p.complete() // only for its pid in the message
		f.no(lostSession.check, lostSession.fix, "process %s %s", p.has(""), lostSession.detail)
	}
	l.frozenSemaphores(f)
	if held = held && l.seesSharedStorage(); held || !injects {
		l.injects = injects
		for i := range l.procs {
			l.frozenLocks(&l.procs[i])
		}
		if held {
			judgeLocks(f, l.seen)
		}
		judgeFragile(f, l.seen)
	}
	if i := slices.IndexFunc(f.list, func(f workerapi.Finding) bool { return f.Verdict == workerapi.NoGo }); i >= 0 {
		return errs.New(errs.Refused, "%s: %w", f.list[i].Detail, engine.ErrMoment).WithNext("%s", f.list[i].Mend)
	}
	return nil
}

// frozenProcesses lists the tree from its cgroup. It searches all of /proc only to confirm a suspicion, because the
// cgroup omits zombies.
func (l *inspection) frozenProcesses(t engine.Tree) error {
	pids, err := cgroup.Group(t.Cgroup).Pids()
	if err != nil {
		return err
	}
	if l.procs, err = treeAmong(t.Pid, pids); err != nil || len(l.procs) == len(pids) && misplaced(l.procs) == 0 {
		return err
	}
	l.strays(t)
	l.procs, err = treeOf(t.Pid)
	return err
}

// seesSharedStorage reports whether other hosts could see a lock of the tree.
func (l *inspection) seesSharedStorage() bool {
	return slices.ContainsFunc(l.spec.Volumes, func(v workload.Volume) bool { return v.Shared }) ||
		slices.ContainsFunc(l.tableOf(&l.procs[0]), func(m *mountinfo.Info) bool { return slices.Contains(distributed, m.FSType) })
}

// frozenLocks notes a process's locks and semaphores. It opens none of its files.
func (l *inspection) frozenLocks(p *process) {
	p.parseStatus(proc.StatusHead(p.pid))
	fds, _ := proc.DescriptorNames(p.pid) // a zombie has none
	locked := len(l.locked)
	for _, fd := range fds {
		path, _ := os.Readlink(proc.Path(p.pid, "fd/"+fd))
		if strings.HasPrefix(path, "/") || path == "anon_inode:[eventfd]" {
			l.noteLocks(p, path, fdinfo(p.pid, fd))
		}
	}
	if len(l.locked) > locked && !l.injects {
		_ = proc.EachMapping(p.pid, func(m proc.Mapping) { l.noteMapped(p, m.Path) }) // it fails if the process has ended
	}
}
