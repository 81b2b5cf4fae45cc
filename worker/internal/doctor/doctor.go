package doctor

import (
	"cmp"
	"context"
	"slices"

	"drover/engine"
	"drover/internal/errs"
	"drover/internal/linux/proc"
	"drover/internal/model/workload"
	workerapi "drover/worker/api"
	"drover/worker/internal/doctor/digest"
	"drover/worker/internal/files/tmpfs"
	"drover/worker/internal/network/peers"
	treeresources "drover/worker/internal/state/resources"
	"drover/worker/internal/tree/cgroup"
	"drover/worker/internal/tree/execs"
	"drover/worker/internal/tree/memory"
)

// Doctor checks this host and its workloads. All fields but Peers and MayMoveCold must be set.
type Doctor struct {
	Workloads func(ctx context.Context) ([]workload.Status, error)
	Facts     func(ctx context.Context) (workerapi.HostFacts, error)
	Digests   *digest.Cache // of files that were compared
	Peers     *peers.Finder // remembers which workloads have talked to each other
	RunDir    string        // the worker's
	// MayMoveCold fails if a tree could not be stopped and started again here.
	MayMoveCold func(context.Context, workload.Status) error
	// Tunnel may be nil, and then no workload of a cluster network can come.
	Tunnel Tunnel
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
		return workerapi.Inventory{}, errs.New(errs.NotFound, "there is no workload %s on %s", name, facts.Name).WithNext("list them with `drover workloads`")
	}
	w := all[i]
	if w.Pid == 0 || !alive(w.State) {
		return workerapi.Inventory{}, errs.New(errs.Conflict, "workload %s on %s is %s: it has no tree to look at", name, facts.Name, w.State).WithNext("drover show %s says how it ended", name)
	}
	if lacksMainThread(w.Pid) { // /proc shows nothing of such a process
		return workerapi.Inventory{}, errs.New(errs.Refused, "workload %s %s", name, endedMainThread.detail).WithNext("%s", endedMainThread.fix)
	}
	inv, err := d.inspect(ctx, w, all, facts)
	if isEnding(w.Pid) { // errors and findings then say only that parts of it were gone
		return workerapi.Inventory{}, errs.New(errs.Conflict, "workload %s on %s has ended while it was looked at", name, facts.Name).WithNext("drover show %s says how it ended", name)
	}
	return inv, err
}

// isEnding reports whether a process has ended, or is so far with it that it has left its namespaces. The first process
// of a pid namespace waits for all others after that.
func isEnding(pid int) bool { return proc.Namespace(pid, "mnt") == "" && !lacksMainThread(pid) }

// inspect returns the inventory of a workload that has a tree. all are this host's workloads.
func (d Doctor) inspect(ctx context.Context, w workload.Status, all []workload.Status, facts workerapi.HostFacts) (workerapi.Inventory, error) {
	name := w.Name
	l, err := lookAndFind(ctx, w, all, facts)
	if err != nil {
		return workerapi.Inventory{}, err
	}
	if err := l.lasting(ctx); err != nil {
		return workerapi.Inventory{}, err
	}
	l.watches()
	l.databases(ctx, (&treeresources.Host{RunDir: d.RunDir}).Keeper(name))
	l.inv.Started = w.Started
	l.inv.Paused, l.inv.KeepStopped = w.State == workload.Stopped, w.KeepStopped
	m := memory.Of(l.pids())
	l.inv.RSS, l.inv.Distinct = m.Apart, m.Distinct
	if l.hasOwnMounts() {
		l.inv.RSS += tmpfs.Used(w.Pid)
	}
	if err := l.needs(ctx); err != nil {
		return workerapi.Inventory{}, errs.Wrap(err, "look at the memory of workload %s", name)
	}
	if err := l.contents(ctx, d.Digests); err != nil {
		return workerapi.Inventory{}, errs.Wrap(err, "read the files of workload %s", name)
	}
	if err := l.root(ctx, w); err != nil {
		return workerapi.Inventory{}, errs.Wrap(err, "look at the root of workload %s", name)
	}
	if err := l.manager(ctx, w); err != nil {
		return workerapi.Inventory{}, errs.Wrap(err, "look for the service manager of workload %s", name)
	}
	if err := l.configuration(ctx); err != nil {
		return workerapi.Inventory{}, errs.Wrap(err, "look at the configuration of workload %s", name)
	}
	if err := l.settings(w); err != nil {
		return workerapi.Inventory{}, errs.Wrap(err, "look at the settings of workload %s", name)
	}
	if err := l.network(w); err != nil {
		return workerapi.Inventory{}, errs.Wrap(err, "look at the network of workload %s", name)
	}
	if err := l.set(ctx, cmp.Or(d.Peers, &peers.Finder{}), w, all); err != nil {
		return workerapi.Inventory{}, errs.Wrap(err, "look for the workloads that %s talks to", name)
	}
	if l.accounts(); l.container != nil {
		l.asOnHost()
	}
	if err := l.sharers(w); err != nil {
		return workerapi.Inventory{}, errs.Wrap(err, "look who shares the memory of workload %s", name)
	}
	if err := l.volumes(ctx, w, all); err != nil {
		return workerapi.Inventory{}, errs.Wrap(err, "look at the volumes of workload %s", name)
	}
	l.inv.ColdFindings = d.coldFindings(ctx, w, facts.Name)
	return l.inv, nil
}

// volumes checks what else on this host uses the workload's volumes.
func (l *inspection) volumes(ctx context.Context, w workload.Status, here []workload.Status) error {
	pids, _ := cgroup.Group(w.Cgroup).Pids()
	for _, pid := range pids {
		l.in[pid] = true
	}
	unsearched, theirs := crowded(w.Name, here)
	all, err := lookAtVolumes(ctx, l.spec, here, func(pid int) bool { return theirs[pid] || l.belongs(pid) || execs.Has(w.Name, pid) })
	if err != nil {
		return err
	}
	if err := l.judgeCommonVolumes(all, here); err != nil {
		return err
	}
	f := &findings{host: l.inv.Host, list: l.inv.Findings}
	judgeSourceVolumes(f, all)
	l.singleFiles(f)
	if len(all) > 0 && len(unsearched) > 0 {
		f.ok("volumes", "not checked whether these workloads write to its volumes, because they have too many descriptors: %s", some(unsearched))
	}
	l.inv.Findings = f.list
	for _, v := range all {
		if v.origin != nil {
			if l.inv.Carried == nil {
				l.inv.Carried = map[string]workerapi.Origin{}
			}
			l.inv.Carried[v.dir] = *v.origin
		}
	}
	return nil
}

// Judge checks whether this host can take a tree with that inventory.
func (d Doctor) Judge(ctx context.Context, inv workerapi.Inventory) ([]workerapi.Finding, error) {
	all, facts, err := d.host(ctx)
	if err != nil {
		return nil, err
	}
	if takesRoot(inv) {
		inv.Files = beyondRoot(inv)
	}
	p, err := survey(ctx, inv, facts, all, d.Digests)
	if err != nil {
		return nil, errs.Wrap(err, "look whether %s can take workload %s", facts.Name, inv.Workload)
	}
	first, err := judgeContainer(ctx, inv, facts.Name)
	if first = append(first, d.judgeTunnel(ctx, inv, facts.Name)...); inv.Cold {
		return append(first, judgeCold(inv, p)...), err
	}
	first = append(first, judgeOwnNetwork(inv, facts.Name)...)
	return slices.Concat(first, judgeTarget(inv, p), judgeRoomForMemory(inv, facts.Name, d.RunDir)), err
}

// host returns what this host says of its workloads and of itself.
func (d Doctor) host(ctx context.Context) ([]workload.Status, workerapi.HostFacts, error) {
	all, err := d.Workloads(ctx)
	if err != nil {
		return nil, workerapi.HostFacts{}, err
	}
	facts, err := d.Facts(ctx)
	return all, facts, err
}

// alive reports whether a workload in that state has a tree on its host.
func alive(s workload.State) bool {
	return s != workload.Exited && s != workload.Lost
}

// Look inspects a tree before a dump. It returns the dump options, and the pids (in the tree's namespace) of processes
// stopped by a signal.
func Look(ctx context.Context, spec workload.Spec, t engine.Tree) (engine.Options, []int, error) {
	l, err := lookAt(ctx, t, spec, 0, workerapi.HostFacts{})
	if err != nil {
		return engine.Options{}, nil, err
	}
	return l.inv.Options, l.inv.StoppedPids, nil
}
