package doctor

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"drover/engine"
	"drover/internal/errs"
	"drover/internal/model/workload"
	workerapi "drover/worker/api"
	"drover/worker/doctor/check"
	"drover/worker/driver/unit"
	"drover/worker/keeper"
	"drover/worker/network/servers"
	treeresources "drover/worker/resources"
)

// This file lists the checks in the order in which users see their findings. The order matters, because a refused move
// prints only the first fix.

// checkDump checks whether CRIU can dump the surveyed tree, and returns the options that it needs for that. caps is the
// worker's bounding set.
func (in *inspection) checkDump(caps uint64) (engine.Options, []workerapi.Finding) {
	tree := in.tree
	f := &check.Findings{Host: tree.Inv.Host}
	o := engine.Options{
		Outlets: in.sockets.LogSockets, Tuns: len(in.devices.Tuns) > 0,
		Service: tree.IsService, Seated: tree.UsesPlaceholder, PidNS: tree.InGivenPidNS,
	}
	checkWorker(f, caps)
	in.processes.Check(f)
	in.anonymous.Check(f)
	in.sockets.CheckFamilies(f)
	in.devices.Check(f)
	in.sockets.CheckPipes(f)
	in.sockets.Unix.CheckPeers(f)
	if refused := in.devices.CheckTerminals(f); !refused {
		in.processes.CheckSession(f, &o)
	}
	in.sockets.CheckTCP(f, &o)
	in.sockets.Unix.CheckResettable(f, tree.Inv)
	in.ipc.CheckHostMemory(f, &o)
	in.ipc.CheckObjects(f, &o)
	in.files.CheckDeleted(f, &o)
	o.GhostLimit = max(o.GhostLimit, in.files.CheckPrograms(f))
	in.anonymous.CheckDroppedEvents(f)
	tree.CheckInjection(f)
	in.locks.Check(f, &o)
	in.processes.CheckShadowStacks(f, &o)
	if len(f.List) == 0 {
		f.OK("tree", "%d processes: nothing in the way of a dump", len(tree.Inv.Processes))
	}
	return o, f.List
}

// checkSource runs the checks that a move needs on its source beyond checkDump, and completes the inventory. here lists
// this host's workloads.
func (d Doctor) checkSource(ctx context.Context, in *inspection, w workload.Status, here []workload.Status) error {
	tree := in.tree
	if err := inspectTaskState(tree); err != nil {
		return errs.Wrap(err, "look at service %s", w.Name)
	}
	if err := in.confirmBlockers(ctx); err != nil {
		return err
	}
	if err := errors.Join(findFollowers(tree, setMentions(w)), in.sockets.CheckOwners()); err != nil {
		return errs.Wrap(err, "look at the sockets of service %s", w.Name)
	}
	watched := keeper.Tree{Spec: w.Spec, State: w.State, OutputHeld: w.OutputHeld, HasTaskState: slices.Contains(tree.Inv.Needs, workerapi.TaskState)}
	if in.sockets.HasExtras || slices.ContainsFunc(tree.Inv.Listeners, func(l workerapi.Listener) bool { return l.Follows }) {
		watched.HasTaskState = true
	}
	if err := (&treeresources.Host{RunDir: d.RunDir}).Keeper(w.Name).MayDump(ctx, watched); err != nil {
		tree.Findings.Refuse("keeper", errs.NextOf(err), "%s", err)
		tree.Findings.OnlyLive() // for a leader of protocol.Previous, which does not know this check
	}
	checkWatches(tree)
	in.files.CheckDatabases()
	checkInodes(tree)
	measureMemory(tree)
	checkReservations(tree)
	checkTailCommands(tree)
	tree.Inv.NeedsPrevious = true
	if err := in.files.Digest(ctx, d.Digests); err != nil {
		return errs.Wrap(err, "read the files of service %s", w.Name)
	}
	if err := measureRoot(ctx, tree, w); err != nil {
		return errs.Wrap(err, "look at the root of service %s", w.Name)
	}
	startFiles, err := d.inspectAttached(ctx, tree, w)
	if err != nil {
		return err
	}
	if err := unit.InspectManager(ctx, tree, w, here); err != nil {
		return errs.Wrap(err, "look for the manager of service %s", w.Name)
	}
	if err := findKernelFeatures(ctx, tree); err != nil { // it needs what the manager says
		return errs.Wrap(err, "look at the memory of service %s", w.Name)
	}
	if err := inspectSettings(tree, w); err != nil {
		return errs.Wrap(err, "look at the settings of service %s", w.Name)
	}
	if err := inspectNetwork(tree, w, in.devices.Tuns); err != nil {
		return errs.Wrap(err, "look at the network of service %s", w.Name)
	}
	if err := inspectSet(ctx, tree, in.sockets, cmp.Or(d.Peers, &servers.Finder{}), w, here); err != nil {
		return errs.Wrap(err, "look for the services that %s talks to", w.Name)
	}
	unit.CheckNodeName(tree)
	unit.CheckSambaName(tree)
	if err := recordPaths(ctx, tree, startFiles, bindsOf(tree)); err != nil {
		return err
	}
	recordAccounts(tree)
	if tree.Container != nil {
		in.asOnHost()
	}
	if err := in.ipc.CheckSharers(w); err != nil {
		return errs.Wrap(err, "look who shares the memory of service %s", w.Name)
	}
	if err := d.noteRunningJobs(ctx, tree); err != nil {
		return err
	}
	return errs.Wrap(inspectVolumesSource(ctx, tree, w, here), "look at the volumes of service %s", w.Name)
}

// checkTarget runs all checks on a target. The checks that it calls directly query the host themselves. If the
// container manager cannot be asked, it returns that error along with the other findings.
func (d Doctor) checkTarget(ctx context.Context, inv workerapi.Inventory, dst target) ([]workerapi.Finding, error) {
	f := &check.Findings{Host: dst.machine.Facts.Name}
	err := checkContainer(ctx, f, inv)
	d.checkTunnel(ctx, f, inv)
	if inv.Cold {
		return append(f.List, checkColdTarget(inv, dst)...), err
	}
	checkInstalled(f, inv, dst.processes.MissingUsers(inv))
	checkNamespace(f, inv)
	f.List = append(f.List, checkLiveTarget(inv, dst)...)
	checkTarget(f, inv, d.RunDir)
	return f.List, err
}

// checkLiveTarget checks whether the host that dst describes can restore the running tree.
func checkLiveTarget(inv workerapi.Inventory, dst target) []workerapi.Finding {
	f := &check.Findings{Host: dst.machine.Facts.Name}
	dst.machine.CheckName(f, inv)
	dst.machine.CheckVersions(f, inv)
	checkRingsOnTarget(f, inv)
	dst.machine.CheckCPU(f, inv)
	dst.processes.CheckSpeculation(f, inv)
	checkFree(f, inv, dst.machine.Facts)
	dst.volumes.CheckDisks(f, inv)
	dst.files.CheckRoot(f, inv)
	dst.files.CheckDirectories(f, inv)
	dst.volumes.Check(f, inv)
	dst.files.CheckMounts(f, inv)
	dst.sockets.CheckPaths(f)
	dst.files.CheckFiles(f, inv)
	dst.processes.CheckPids(f, inv)
	checkTakenTerminals(f, dst.terminals)
	dst.network.Check(f, inv)
	dst.processes.CheckUsers(f, inv)
	dst.processes.CheckAccounts(f, inv, dst.services.HasUnit())
	dst.processes.CheckSettings(f, inv, dst.services.HasUnit(), dst.machine.Caps)
	if !dst.machine.HasFencedCopy(inv.Workload) { // systemd takes that for a running unit
		unit.CheckUnit(f, inv, dst.services.Unit)
	}
	dst.services.CheckHardening(f, inv)
	dst.sockets.CheckLogSockets(f, inv)
	unit.CheckHostServices(f, inv, unit.Provides)
	checkWorker(f, dst.machine.Caps)
	dst.machine.CheckCapabilities(f, inv)
	return f.List
}

// checkColdTarget checks whether the host that dst describes can take a cold move, in which the workload is stopped,
// its files are copied, and it is started anew.
func checkColdTarget(inv workerapi.Inventory, dst target) []workerapi.Finding {
	f := &check.Findings{Host: dst.machine.Facts.Name}
	dst.machine.CheckName(f, inv)
	checkFreeForStart(f, inv, dst.machine.Facts)
	dst.volumes.CheckDisks(f, inv)
	dst.files.CheckRoot(f, inv)
	dst.files.CheckDirectories(f, inv)
	dst.volumes.Check(f, inv)
	dst.files.CheckMounts(f, inv)
	dst.sockets.CheckPaths(f)
	dst.files.CheckFilesForStart(f, inv)
	dst.network.Check(f, inv)
	dst.processes.CheckAccounts(f, inv, dst.services.HasUnit())
	if !dst.machine.HasFencedCopy(inv.Workload) {
		unit.CheckUnitForStart(f, inv, dst.services.Unit)
	}
	dst.services.CheckHardening(f, inv)
	checkWorker(f, dst.machine.Caps)
	return f.List
}

// bindsOf returns the host paths that a container has mounted.
func bindsOf(tree *check.Tree) (paths []string) {
	if tree.Container == nil {
		return nil
	}
	for _, b := range tree.Container.Binds {
		paths = append(paths, b.Host)
	}
	return paths
}
