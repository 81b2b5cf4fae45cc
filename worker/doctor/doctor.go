package doctor

import (
	"context"
	"log/slog"
	"slices"

	"drover/engine"
	"drover/internal/errs"
	"drover/internal/linux/proc"
	"drover/internal/model/workload"
	workerapi "drover/worker/api"
	"drover/worker/doctor/check"
	"drover/worker/driver/kinds"
	"drover/worker/network/servers"
)

// Doctor checks this host and its workloads. Workloads, Facts, Digests and RunDir must be set.
type Doctor struct {
	Workloads func(ctx context.Context) ([]workload.Status, error)
	Facts     func(ctx context.Context) (workerapi.HostFacts, error)
	Digests   *DigestCache    // caches the hashes of files that were compared
	Peers     *servers.Finder // finds the workloads that talk to each other
	RunDir    string          // the worker's run directory
	// MayMoveCold fails if a tree could not be stopped and started again here.
	MayMoveCold func(context.Context, workload.Status) error
	// Tunnel tests cluster networks. If it is nil, this host refuses workloads that are in one.
	Tunnel Tunnel
	// Attached checks start files and jobs. It may be nil.
	Attached Attached
	// Local checks the local files. It may be nil.
	Local Local
	// Firewall compares who can reach a workload. It may be nil.
	Firewall Firewall
}

// Inspect returns a local workload's inventory. It fails with errs.NotFound for an unknown workload, and with
// errs.Conflict if it has no tree.
func (d Doctor) Inspect(ctx context.Context, name string) (workerapi.Inventory, error) {
	all, facts, err := d.host(ctx)
	if err != nil {
		return workerapi.Inventory{}, err
	}
	i := slices.IndexFunc(all, func(w workload.Status) bool { return w.Name == name })
	if i < 0 {
		return workerapi.Inventory{}, errs.New(errs.NotFound, "there is no service %s on %s", name, facts.Name).WithNext("list them with `drover list`")
	}
	w := all[i]
	if w.Pid == 0 || !check.Alive(w.State) {
		return workerapi.Inventory{}, errs.New(errs.Conflict, "service %s on %s is %s: it has no processes to look at", name, facts.Name, w.State).WithNext("drover show %s says how it ended", name)
	}
	if lacksMainThread(w.Pid) { // /proc shows nothing of such a process
		return workerapi.Inventory{}, errs.New(errs.Refused, "service %s %s", name, endedMainThread.Detail).WithNext("%s", endedMainThread.Fix)
	}
	all = slices.DeleteFunc(slices.Clone(all), func(o workload.Status) bool { // the running members carry such a member's volumes
		return w.Project != nil && o.ProjectName() == w.Project.Name && o.State == workload.Exited
	})
	inv, err := d.inspect(ctx, w, all, facts)
	if d.Attached != nil && slices.ContainsFunc(inv.Findings, isRefusal) && d.Attached.AwaitJobs(ctx) { // a job may have been in the way
		inv, err = d.inspect(ctx, w, all, facts)
	}
	if isEnding(w.Pid) { // errors and findings then say only that parts of it were gone
		return workerapi.Inventory{}, errs.New(errs.Conflict, "service %s on %s has ended while it was looked at", name, facts.Name).WithNext("drover show %s says how it ended", name)
	}
	return inv, err
}

// isEnding reports whether a process has exited, or is so far into exiting that it has left its namespaces. The init
// process of a pid namespace stays in that state until all others in the namespace are gone.
func isEnding(pid int) bool {
	return proc.Namespace(pid, "mnt") == "" && !lacksMainThread(pid)
}

// inspect returns the inventory of a workload that has a tree. here lists this host's workloads.
func (d Doctor) inspect(ctx context.Context, w workload.Status, here []workload.Status, facts workerapi.HostFacts) (workerapi.Inventory, error) {
	if w.State != workload.Migrating && w.State != workload.HeldState { // a move has a hold of its own
		defer kinds.Driver(w.Spec).Inspector.HoldChecks(ctx, slog.New(slog.DiscardHandler), w.Spec, w.Cgroup)() // a check in the way is a finding
	}
	in, err := d.inspectWithVolumes(ctx, w, here, facts)
	if err == nil {
		err = d.checkSource(ctx, in, w, here)
	}
	if err == nil {
		err = d.inspectLocal(ctx, in.tree, w)
	}
	if err == nil {
		err = d.inspectFirewall(ctx, in.tree)
	}
	if err != nil {
		return workerapi.Inventory{}, err
	}
	checkPause(&in.tree.Findings, facts, in.tree.Inv.Dirty, in.tree.VolumeNames)
	inv := in.tree.Inventory()
	inv.Started, inv.Paused, inv.KeepStopped = w.Started, w.State == workload.Stopped, w.KeepStopped
	inv.Findings = workerapi.Decide(inv.Findings, withProjectDecisions(w, here))
	inv.ColdFindings = workerapi.Decide(d.coldFindings(ctx, w, here, facts.Name), w.Spec)
	return inv, nil
}

// Judge checks whether this host can take the tree that an inventory describes.
func (d Doctor) Judge(ctx context.Context, inv workerapi.Inventory) ([]workerapi.Finding, error) {
	all, facts, err := d.host(ctx)
	if err != nil {
		return nil, err
	}
	if takesRoot(inv) {
		inv.Files = beyondRoot(inv)
	}
	var attached []workerapi.Finding
	var carried []string
	if d.Attached != nil {
		if attached, carried, err = d.Attached.CheckTarget(ctx, facts.Name, &inv); err != nil {
			return nil, errs.Wrap(err, "compare the start files of service %s on %s", inv.Workload, facts.Name)
		}
	}
	local, comes, err := d.expectLocal(ctx, facts.Name, &inv)
	if err != nil {
		return nil, err
	}
	dst, err := inspectTarget(ctx, inv, facts, all, d.Digests)
	dst.services.Expect(inv, carried)
	if err != nil {
		return nil, errs.Wrap(err, "look whether %s can take service %s", facts.Name, inv.Workload)
	}
	coming, err := d.expectAccounts(ctx, inv, &dst)
	if err != nil {
		return nil, err
	}
	reached, err := d.checkFirewall(ctx, inv)
	if err != nil {
		return nil, err
	}
	found, err := d.checkTarget(ctx, inv, dst)
	found = withoutDecisions(append(found, attached...), check.Differs, comes)
	return workerapi.Decide(slices.Concat(found, local, coming, reached), inv.Spec), err
}

// host returns this host's workloads and the facts about the host itself.
func (d Doctor) host(ctx context.Context) ([]workload.Status, workerapi.HostFacts, error) {
	all, err := d.Workloads(ctx)
	if err != nil {
		return nil, workerapi.HostFacts{}, err
	}
	facts, err := d.Facts(ctx)
	return all, facts, err
}

// DumpOptions inspects a tree before a dump. It returns the dump options, and the pids (in the tree's namespace) of
// processes stopped by a signal.
func DumpOptions(ctx context.Context, spec workload.Spec, t engine.Tree) (engine.Options, []int, error) {
	in, err := inspectTree(ctx, t, spec, 0, workerapi.HostFacts{})
	if err != nil {
		return engine.Options{}, nil, err
	}
	return in.tree.Inv.Options, in.tree.Inv.StoppedPids, nil
}

// coldFindings says whether this host could stop a workload for a cold move, and start it again after a rollback.
func (d Doctor) coldFindings(ctx context.Context, w workload.Status, here []workload.Status, host string) []workerapi.Finding {
	f, err := &check.Findings{Host: host}, w.Spec.MayStartAnew()
	if d.MayMoveCold != nil {
		err = d.MayMoveCold(ctx, w)
	}
	if others := setDependents(err, here); len(others) > 0 {
		for _, other := range others {
			f.Refuse(workerapi.CheckCold, "move it together with "+other+", by --with; or "+errs.NextOf(err), "%s", err)
			f.List[len(f.List)-1].With = other
		}
	} else if err != nil {
		f.Refuse(workerapi.CheckCold, errs.NextOf(err), "%s", err)
	} else {
		f.OK(workerapi.CheckCold, "it is stopped here and started on the target: its memory and its connections do not move")
	}
	return f.List
}

// Lacking lists the required capabilities that this process cannot pass to CRIU, each with the reason why it is needed.
func Lacking() []string { return lackingCapabilities() }

// Listening returns the listeners in the network namespace of a process, or in the host's for pid 0.
func Listening(pid int) []workerapi.Listener { return check.Listening(pid) }

// Wants returns the programs or the root that this host needs from a tree's source, or nil if it needs none.
func Wants(ctx context.Context, inv workerapi.Inventory, digests *DigestCache) (*workerapi.Wanted, error) {
	return wantedPrograms(ctx, inv, digests)
}
