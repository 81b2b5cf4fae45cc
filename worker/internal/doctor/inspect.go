package doctor

import (
	"context"
	"errors"
	"slices"
	"strings"

	"drover/engine"
	"drover/engine/track/inject"
	"drover/internal/compat"
	"drover/internal/errs"
	"drover/internal/linux/filelock"
	"drover/internal/linux/proc"
	"drover/internal/model/migration"
	"drover/internal/model/workload"
	workerapi "drover/worker/api"
	"drover/worker/internal/container"
	"drover/worker/internal/host/mounts"
	"drover/worker/internal/network"
	"drover/worker/internal/tree/cgroup"
	"drover/worker/internal/tree/pidns"
	"drover/worker/internal/tree/sandbox"
)

// Bounds of an inventory: it goes over the wire and a hostile tree must not make it endless.
const (
	maxProcesses = 4096
	maxFiles     = 10_000
	maxListeners = 10_000
)

// inspection is the state of one inspection of a tree.
type inspection struct {
	spec  workload.Spec
	inv   workerapi.Inventory
	seen  seen
	procs []process
	in    map[int]bool // pids of the tree, as this host sees them

	files      map[string]workerapi.File
	links      map[string]link       // by the path of a file
	sockets    map[string]heldSocket // by "socket:[inode]"
	pipes      map[string]pipeEnds
	peers      map[string]owner // the other ends of the tree's unix sockets, not in the tree: "socket:[inode]"
	masters    map[string]bool  // pseudo-terminals whose master the tree has: "/dev/pts/N"
	ptys       map[string]owner
	deletedIno map[inode]bool
	locked     map[lockedFile]bool
	identified map[inode]string        // build-ids
	host, tree mounts.Table            // what this host and the tree have mounted; nil unless the tree sees its host's mounts
	tables     map[string]mounts.Table // by mount namespace, as far as they were needed
	sandbox    sandbox.Sandbox         // zero unless the tree is seated
	opener     *filelock.Opener        // for every file of the tree that is read

	datagrams map[string]bool    // those of peers that are no streams
	otherEnds map[owner]otherEnd // of seen.unixPeers and seen.unixStaying

	openQueues []openQueue

	together bool // see findForMove
	injects  bool // a restore can make the tree's processes issue calls

	suspects  []suspect
	suspected map[*hindrance]int
	uncovered map[onMount]bool // files that suspectCovered has looked at

	container *container.Report // nil unless its manager was asked
}

// lookAt inspects and judges just the tree. facts are this host's. Processes and files that disappear meanwhile are
// omitted; if the root does, the error is engine.ErrGone.
func lookAt(ctx context.Context, t engine.Tree, spec workload.Spec, epoch migration.Epoch, facts workerapi.HostFacts) (*inspection, error) {
	l := newInspection(spec)
	if err := l.survey(ctx, t, epoch, facts); err != nil {
		return nil, err
	}
	l.inv.Options, l.inv.Findings = judgeSource(l.inv, l.seen)
	return l, nil
}

// survey fills the inventory, and judges nothing.
func (l *inspection) survey(ctx context.Context, t engine.Tree, epoch migration.Epoch, facts workerapi.HostFacts) error {
	spec := l.spec
	l.inv = workerapi.Inventory{
		Workload: spec.Name, Host: facts.Name, Spec: spec, Epoch: epoch, Engine: facts.Engine, CPU: readCPU(), Format: compat.Format,
	}
	if err := l.run(ctx, t); err != nil {
		return errs.Wrap(err, "look at workload %s (pid %d)", spec.Name, t.Pid)
	}
	l.seen.caps = ownCapabilities()
	return nil
}

func newInspection(spec workload.Spec) *inspection {
	l := &inspection{
		spec: spec, in: map[int]bool{}, files: map[string]workerapi.File{}, links: map[string]link{}, sockets: map[string]heldSocket{},
		pipes: map[string]pipeEnds{}, peers: map[string]owner{}, masters: map[string]bool{}, ptys: map[string]owner{},
		deletedIno: map[inode]bool{}, locked: map[lockedFile]bool{}, identified: map[inode]string{}, tables: map[string]mounts.Table{},
		suspected: map[*hindrance]int{}, uncovered: map[onMount]bool{}, injects: inject.Supported,
		datagrams: map[string]bool{}, otherEnds: map[owner]otherEnd{},
	}
	l.opener = filelock.Sparing(l.pids)
	return l
}

func (l *inspection) run(ctx context.Context, t engine.Tree) error {
	var err error
	if l.procs, err = treeOf(t.Pid); err != nil {
		return err
	}
	if len(l.procs) == 0 {
		return errs.New(errs.NotFound, "%w", engine.ErrGone)
	}
	for _, p := range l.procs {
		l.in[p.pid] = true
	}
	l.namespaces(t.Pid)
	l.lookAtSandbox(t)
	if err := errors.Join(l.readMounts(t.Pid), l.lookAtHostMemory(t.Pid)); err != nil {
		return err
	}
	for i := range l.procs {
		if err := ctx.Err(); err != nil {
			return err
		}
		if err := l.process(&l.procs[i]); isGone(err) && l.procs[i].pid != t.Pid {
			continue
		} else if isGone(err) {
			return errs.New(errs.NotFound, "%w: %w", engine.ErrGone, err)
		} else if err != nil {
			return err
		}
	}
	l.strays(t)
	l.address()
	if err := l.lookAtSockets(ctx); err != nil {
		return err
	}
	l.lookAtOtherEnds()
	l.lookAtTerminals()
	l.lookAtLeases()
	if err := l.lookAtIPC(t.Pid); err != nil {
		return err
	}
	if l.inv.Weights, err = weigh(ctx, l.spec); err != nil {
		return err
	}
	for _, bytes := range l.inv.Weights {
		l.inv.Dirty += bytes
	}
	if err := l.programs(); err != nil {
		return err
	}
	for _, f := range l.files {
		if !l.closed(f) {
			l.inv.Files = append(l.inv.Files, f)
		}
	}
	l.inv.Mounts = l.usedMounts()
	slices.SortFunc(l.inv.Files, func(a, b workerapi.File) int { return strings.Compare(a.Path, b.Path) })
	return nil
}

// namespaces says which namespaces of the root are its own, not the worker's.
func (l *inspection) namespaces(root int) {
	// Not proc.Self: that is the first thread, which somebody may have left in another namespace.
	own := func(kind string) bool { return proc.Namespace(root, kind) != proc.Namespace(proc.ThisThread, kind) }
	l.inv.OwnPidNS, l.inv.OwnNetNS, l.inv.OwnIPCNS, l.inv.OwnMountNS = own("pid"), own("net"), own("ipc"), own("mnt")
	if l.seen.pidNS = pidns.Has(root); l.seen.pidNS { // it does not move with the tree
		l.inv.OwnPidNS = false
	}
	for _, p := range l.procs[1:] {
		for _, kind := range []string{"pid", "user", "time", "ipc", "uts", "cgroup"} {
			if ns := proc.Namespace(p.pid, kind); ns != "" && ns != proc.Namespace(root, kind) {
				l.seen.nested = append(l.seen.nested, owner{p.pid, p.comm, kind})
			}
		}
	}
}

// lookAtSandbox notes whether an adopted tree is a service, and has a sandbox that another host can make for it.
func (l *inspection) lookAtSandbox(t engine.Tree) {
	if !l.spec.Traits().MayBeService {
		return
	}
	l.seen.service = strings.HasSuffix(t.Cgroup, ".service")
	var living []int
	for _, p := range l.procs {
		if proc.Namespace(p.pid, "mnt") != "" {
			living = append(living, p.pid)
		}
	}
	if s := sandbox.Of(t.Pid); l.seen.service && s.FitsPlaceholder(living) {
		l.sandbox, l.seen.seated = s, true
	}
}

// hasOwnMounts reports whether the images describe the tree's mounts.
func (l *inspection) hasOwnMounts() bool { return l.inv.OwnMountNS && !l.seen.seated && !l.seen.pidNS }

// address notes which MAC answers for the workload's address here, so that the target can tell it from another's.
func (l *inspection) address() {
	ns := ""
	if l.inv.OwnNetNS && !l.spec.Traits().Bridged { // a container's address is in the host's network
		ns = proc.Path(l.procs[0].pid, "ns/net")
	}
	if a, ok := prefixOf(l.spec); ok && network.HasCarrier(ns, a.Addr()) { // else the target must not wait for an answer
		l.inv.MAC = network.HolderMAC(ns, a.Addr()).String()
	}
}

// process looks at one process: itself, its descriptors, its mappings.
func (l *inspection) process(p *process) error {
	if p.kernel {
		l.seen.kernelThread = true
		return nil
	}
	if err := p.complete(); err != nil {
		return err
	}
	if len(l.inv.Processes) >= maxProcesses {
		l.inv.Truncated = true
		return nil
	}
	l.inv.Processes = append(l.inv.Processes, workerapi.Process{
		Pid: p.inside, Host: p.pid, TIDs: p.tids, UID: p.uid, State: p.state, Comm: p.comm, Caps: p.caps, Bounds: p.bounds,
	})
	if p.state == "T" {
		l.inv.StoppedPids = append(l.inv.StoppedPids, p.inside)
	}
	if p.shadowStack {
		l.seen.shadowStacks = append(l.seen.shadowStacks, p.has(""))
	}
	switch {
	case p.sessionInside == 0:
		l.seen.leadOutside = append(l.seen.leadOutside, p.has(""))
	case !l.in[p.session]:
		l.seen.foreignLead = true
	}
	l.suspectProcess(p)
	if p.state == "Z" {
		return nil
	}
	if err := l.descriptors(p); err != nil {
		return err
	}
	if err := l.mappings(p); err != nil {
		return err
	}
	if _, needed := inject.NeedsFoothold(p.pid); needed && !inject.Supported {
		l.seen.sharedCode = append(l.seen.sharedCode, p.has(""))
	}
	l.workingDirectory(p)
	return nil
}

func (p *process) has(what string) owner { return owner{p.inside, p.comm, what} }

// strays finds processes in the tree's cgroup that do not descend from its root. A move would leave them behind and
// kill them.
func (l *inspection) strays(t engine.Tree) {
	if t.Cgroup == "" {
		return
	}
	pids, _ := cgroup.Group(t.Cgroup).Pids()
	now, err := treeOf(t.Pid) // it may have grown since
	if err != nil {
		return
	}
	for _, p := range now {
		l.in[p.pid] = true
	}
	for _, pid := range pids {
		if pid != 0 && !l.in[pid] && isProcess(pid) {
			l.seen.strays = append(l.seen.strays, owner{pid, commOf(pid), ""})
		}
	}
}
