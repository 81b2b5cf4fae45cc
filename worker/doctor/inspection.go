package doctor

import (
	"context"
	"errors"
	"slices"

	"drover/engine"
	"drover/internal/errs"
	"drover/internal/model/migration"
	"drover/internal/model/workload"
	"drover/internal/protocol"
	workerapi "drover/worker/api"
	"drover/worker/doctor/check"
	"drover/worker/driver/kinds"
	"drover/worker/files/volumes"
)

// inspection is one inspection of a tree on its current host. Each topic collects its own facts.
type inspection struct {
	tree      *check.Tree
	processes *processesSource
	anonymous *anonymousFiles
	devices   *openDevices
	locks     *fileLocks
	ipc       *ipcSource
	files     *filesSource
	sockets   *socketsSource
}

func newInspection(spec workload.Spec) *inspection {
	tree := check.NewTree(spec)
	in := &inspection{
		tree: tree, processes: newProcessesSource(tree), ipc: newIPCSource(tree),
		anonymous: newAnonymous(tree), devices: newDevices(tree), locks: newLocks(tree),
	}
	in.files = newFilesSource(tree, in.ipc.HasFile)
	in.sockets = newSocketsSource(tree, in.files)
	return in
}

// inspectTree surveys a tree and checks whether CRIU can dump it. facts describe this host. Processes and files that
// disappear meanwhile are omitted; if the root does, the error is engine.ErrGone.
func inspectTree(ctx context.Context, t engine.Tree, spec workload.Spec, epoch migration.Epoch, facts workerapi.HostFacts) (*inspection, error) {
	in := newInspection(spec)
	if err := in.survey(ctx, t, epoch, facts); err != nil {
		return nil, err
	}
	in.tree.Inv.Options, in.tree.Findings.List = in.checkDump(ownCapabilities())
	return in, nil
}

// inspectWithVolumes is inspectTree for a move: it also discovers directories that should move with the workload. If it
// finds new ones, it inspects the tree again with them as volumes. here lists this host's workloads.
func (d Doctor) inspectWithVolumes(ctx context.Context, w workload.Status, here []workload.Status, facts workerapi.HostFacts) (*inspection, error) {
	if report, err := kinds.Driver(w.Spec).Inspector.Examine(ctx, w); err != nil {
		return nil, err
	} else if report != nil {
		return inspectContainer(ctx, w, report, facts)
	}
	t := engine.Tree{Pid: w.Pid, Cgroup: w.Cgroup}
	in, err := inspectTree(ctx, t, w.Spec, w.Epoch, facts)
	if err != nil || !discoversVolumes(w.Spec) {
		return in, err
	}
	if err := d.noteRunningJobs(ctx, in.tree); err != nil {
		return nil, err
	}
	var found volumes.Discovery
	kept := w.Spec.Found()
	if w.State != workload.Migrating && w.State != workload.HeldState { // a migration's volumes are settled
		changed, err := d.changedBy(ctx, w)
		if err == nil {
			found, err = findForMove(ctx, in.tree, w, here, changed)
		}
		if err != nil {
			return nil, errs.Wrap(err, "look for the directories of service %s", w.Name)
		}
	}
	if len(found.Taken) > 0 {
		inJob := in.tree.InJob
		if in, err = inspectTree(ctx, t, w.Spec.WithFound(slices.Concat(kept, volumes.DiscoveredPaths(found.Taken))), w.Epoch, facts); err != nil {
			return nil, err
		}
		in.tree.InJob = inJob
	}
	if err := recordFound(ctx, in.tree, w, here, found); err != nil {
		return nil, err
	}
	return in, nil
}

// survey starts the inventory and gathers the facts about the tree. It adds no findings.
func (in *inspection) survey(ctx context.Context, t engine.Tree, epoch migration.Epoch, facts workerapi.HostFacts) error {
	spec := in.tree.Spec
	in.tree.Findings.Host = facts.Name
	in.tree.Inv = workerapi.Inventory{
		Workload: spec.Name, Host: facts.Name, Spec: spec, Epoch: epoch, Engine: facts.Engine, CPU: readCPU(), Format: protocol.Current,
	}
	return errs.Wrap(in.gather(ctx, t), "look at service %s (pid %d)", spec.Name, t.Pid)
}

// gather lets each topic collect its facts. The steps after the walk work on what the walk has recorded.
func (in *inspection) gather(ctx context.Context, t engine.Tree) error {
	if err := in.tree.ListProcesses(t.Pid); err != nil {
		return err
	}
	in.processes.ReadNamespaces(t.Pid)
	in.tree.ReadSandbox(t)
	if err := errors.Join(in.files.ReadMounts(t.Pid), in.ipc.InspectHostMemory(t.Pid)); err != nil {
		return err
	}
	if err := in.walk(ctx, t.Pid); err != nil {
		return err
	}
	in.processes.FindOrphans(t)
	recordMAC(in.tree)
	if err := in.sockets.Inspect(ctx); err != nil {
		return err
	}
	if err := in.anonymous.InspectRings(); err != nil {
		return err
	}
	in.sockets.FindOtherEnds()
	in.devices.FindTerminals()
	in.locks.FindLeases()
	if err := in.ipc.InspectObjects(t.Pid); err != nil {
		return err
	}
	if err := weighVolumes(ctx, in.tree); err != nil {
		return err
	}
	return in.files.Finish()
}

// confirmBlockers refuses the states that CRIU cannot dump and that do not go away within a few seconds.
func (in *inspection) confirmBlockers(ctx context.Context) error {
	suspectSessions(in.tree)
	suspectSharing(in.tree)
	return in.tree.Suspects.Confirm(ctx, &in.tree.Findings)
}
