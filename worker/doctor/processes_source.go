package doctor

import (
	"drover/engine"
	"drover/engine/inject"
	"drover/internal/linux/proc"
	workerapi "drover/worker/api"
	"drover/worker/doctor/check"
	"drover/worker/tree/cgroup"
	"drover/worker/tree/pids"
)

// processesSource collects the facts about a tree's processes on the host where they run.
type processesSource struct {
	Orphans      []check.Owner // processes in the tree's cgroup that do not descend from its root
	ShadowStacks []check.Owner // processes that use an x86 shadow stack
	SharedCode   []check.Owner // recorded by NoteSharedCode

	tree        *check.Tree
	nested      []check.Owner // processes in another namespace than the root's; What is the namespace's type
	leadOutside []check.Owner // processes whose session leader is outside their pid namespace
	foreignLead bool          // some process's session leader is outside the tree
}

// newProcessesSource returns an empty processesSource for a tree.
func newProcessesSource(tree *check.Tree) *processesSource { return &processesSource{tree: tree} }

// Note adds a process to the inventory. walk is true if the caller should go on to its descriptors and mappings: it is
// false for a zombie, a kernel thread, and a process for which the inventory has no space.
func (src *processesSource) Note(p *check.Process) (walk bool, err error) {
	if p.Kernel {
		src.tree.HasKernelThread = true
		return false, nil
	}
	if err := p.Complete(); err != nil {
		return false, err
	}
	if len(src.tree.Inv.Processes) >= check.MaxProcesses {
		src.tree.Inv.Truncated = true
		return false, nil
	}
	src.tree.Inv.Processes = append(src.tree.Inv.Processes, workerapi.Process{
		Pid: p.InnerPid, Host: p.Pid, TIDs: p.TIDs, UID: p.UID, State: p.State, Comm: p.Comm, Caps: p.Caps, Bounds: p.Bounds,
	})
	if p.State == "T" {
		src.tree.Inv.StoppedPids = append(src.tree.Inv.StoppedPids, p.InnerPid)
	}
	if p.ShadowStack {
		src.ShadowStacks = append(src.ShadowStacks, p.Owns(""))
	}
	switch {
	case p.InnerSession == 0:
		src.leadOutside = append(src.leadOutside, p.Owns(""))
	case !src.tree.Members[p.Session]:
		src.foreignLead = true
	}
	suspectProcess(src.tree, p)
	return p.State != "Z", nil
}

// NoteSharedCode records a process whose first executable mapping is shared and read-only, unless drover can work
// around that on this architecture. CRIU writes its own code into that mapping to take control of the process.
func (src *processesSource) NoteSharedCode(p *check.Process) {
	if _, needed := inject.NeedsFoothold(p.Pid); needed && !inject.Supported {
		src.SharedCode = append(src.SharedCode, p.Owns(""))
	}
}

// ReadNamespaces records which of the root's namespaces differ from the worker's, and which processes are in other
// namespaces than the root.
func (src *processesSource) ReadNamespaces(root int) {
	// Not proc.Self: that is the first thread, which somebody may have left in another namespace.
	own := func(kind string) bool { return proc.Namespace(root, kind) != proc.Namespace(proc.ThisThread, kind) }
	src.tree.Inv.OwnPidNS, src.tree.Inv.OwnNetNS, src.tree.Inv.OwnIPCNS, src.tree.Inv.OwnMountNS = own("pid"), own("net"), own("ipc"), own("mnt")
	if src.tree.InGivenPidNS = pids.HasNamespace(root); src.tree.InGivenPidNS { // it does not move with the tree
		src.tree.Inv.OwnPidNS = false
	}
	for _, p := range src.tree.Procs[1:] {
		for _, kind := range []string{"pid", "user", "time", "ipc", "uts", "cgroup"} {
			if ns := proc.Namespace(p.Pid, kind); ns != "" && ns != proc.Namespace(root, kind) {
				src.nested = append(src.nested, check.Owner{Pid: p.Pid, Comm: p.Comm, What: kind})
			}
		}
	}
}

// FindOrphans finds processes in the tree's cgroup that do not descend from its root. A move would leave them behind
// and kill them.
func (src *processesSource) FindOrphans(t engine.Tree) {
	if t.Cgroup == "" {
		return
	}
	pids, _ := cgroup.Group(t.Cgroup).Pids()
	now, err := check.TreeOf(t.Pid) // it may have grown since
	if err != nil {
		return
	}
	for _, p := range now {
		src.tree.Members[p.Pid] = true
	}
	for _, pid := range pids {
		if pid != 0 && !src.tree.Members[pid] && check.IsLiving(pid) {
			src.Orphans = append(src.Orphans, check.Owner{Pid: pid, Comm: check.CommOf(pid), What: ""})
		}
	}
}

// ListFrozen lists the tree from its cgroup. It searches all of /proc only to confirm a suspicion, because the
// cgroup omits zombies.
func (src *processesSource) ListFrozen(t engine.Tree) error {
	pids, err := cgroup.Group(t.Cgroup).Pids()
	if err != nil {
		return err
	}
	if src.tree.Procs, err = check.TreeAmong(t.Pid, pids); err != nil || len(src.tree.Procs) == len(pids) && misplaced(src.tree.Procs) == 0 {
		return err
	}
	src.FindOrphans(t)
	src.tree.Procs, err = check.TreeOf(t.Pid)
	return err
}

// Check refuses a tree whose processes CRIU cannot dump as a whole.
func (src *processesSource) Check(f *check.Findings) {
	if src.tree.HasKernelThread {
		f.Refuse("processes", "choose a user process", "it is a kernel thread")
	}
	if src.tree.Inv.Truncated {
		f.Refuse("processes", "move its parts as services of their own", "the service has more processes, files or ports than can be looked at (%d, %d, %d)",
			check.MaxProcesses, check.MaxFiles, check.MaxListeners)
	}
	src.CheckOrphans(f)
	for _, n := range src.nested {
		f.Refuse("namespaces", "run it without "+n.What+" namespaces of its own", "process %s lives in a %s namespace below the service's own", n, n.What)
		break
	}
	if len(src.SharedCode) > 0 {
		f.Refuse("processes", engine.SharedCodeMend, "its first executable memory is shared and read-only, where CRIU cannot begin: %s", check.Who(src.SharedCode))
	}
}

// CheckOrphans refuses a tree whose cgroup has processes that do not descend from its root.
func (src *processesSource) CheckOrphans(f *check.Findings) {
	if len(src.Orphans) > 0 {
		f.Refuse("processes", "start it in its own pid namespace with `drover run NAME -- COMMAND`, or adopt a root that is the parent of all",
			"not below the service's main process, and would stay behind: %s", check.Who(src.Orphans))
	}
}

// CheckSession refuses a session that began outside the tree's pid namespace, and sets CRIU's --shell-job if only the
// session's leader is outside the tree.
func (src *processesSource) CheckSession(f *check.Findings, o *engine.Options) {
	switch {
	case len(src.leadOutside) > 0:
		f.Refuse("session", "start it with `drover run NAME -- COMMAND` or setsid", "the session of %s was begun outside its pid namespace, and has no id there", check.Who(src.leadOutside))
	case src.foreignLead && !src.tree.Inv.OwnPidNS:
		o.ShellJob = true
		f.Flag("terminal", "--shell-job", "the leader of its session is not in the service")
	}
}

// CheckShadowStacks makes CRIU, rather than drover, transfer the memory of a tree that uses shadow stacks.
func (src *processesSource) CheckShadowStacks(f *check.Findings, o *engine.Options) {
	if len(src.ShadowStacks) > 0 {
		o.ShadowStack = true
		f.OK("memory", "all of it goes through images, which takes longer in the freeze: a shadow stack is used by %s", check.Who(src.ShadowStacks))
	}
}
