package service

import (
	"context"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"drover/internal/errs"
	"drover/internal/model/workload"
	workerapi "drover/worker/api"
	"drover/worker/attached"
	"drover/worker/execs"
	"drover/worker/files"
	"drover/worker/files/local"
	"drover/worker/host"
	"drover/worker/network"
	"drover/worker/network/firewall"
	"drover/worker/network/servers"
	"drover/worker/records"
	"drover/worker/resources"
	"drover/worker/tree/cgroup"
)

// Host manages this host's workloads. It is safe for concurrent use; changes to one workload are serialised.
type Host struct {
	cfg   Config
	here  *resources.Host
	execs *execs.Set

	// Each part uses only those above it.
	registry   *Registry
	attached   *attached.Controller // nil in a drill
	servers    *servers.Book        // nil in a drill
	access     *firewall.Book       // likewise
	local      *local.Controller    // likewise
	keepers    *Keepers
	services   *managerController
	arrivals   *Checker
	projects   *projectController
	follower   *Follower
	outputs    *Outputs
	repairer   *Repairer
	dumper     *Dumper
	orders     *Executor
	fencer     *Fencer
	mover      *Mover
	capturer   *Capturer
	restorer   *Restorer
	reconciler *Reconciler
}

// Open loads the records, reconnects to the keepers and reconciles what happened to the trees while no worker ran.
func Open(ctx context.Context, cfg Config) (*Host, error) {
	mount, err := cgroup.Mount()
	if err != nil {
		return nil, err
	}
	if cfg.Log == nil {
		cfg.Log = slog.Default()
	}
	if cfg.Fit == nil {
		cfg.Fit = func() error { return nil }
	}
	if cfg.Leased == nil {
		cfg.Leased = func(string) bool { return false }
	}
	if cfg.Prober == nil {
		cfg.Prober = &network.Prober{}
	}
	stored, err := records.OpenStore(cfg.StateDir)
	if cfg.parent == nil {
		stored.SoftReboots = host.CurrentBoot(cfg.RunDir, cfg.Log).Soft
	}
	if err == nil {
		err = stored.ForgetOldCluster()
	}
	if err != nil {
		return nil, err
	}
	h := newHost(cfg, stored, mount)
	for _, d := range []string{"keepers", "images", "netns"} {
		if err := os.MkdirAll(filepath.Join(cfg.RunDir, d), 0o700); err != nil {
			return nil, errs.New(errs.Failed, "make the run directory: %w", err)
		}
	}
	if err := h.attached.Load(); err != nil {
		return nil, err
	}
	if err := h.local.Load(); err != nil {
		return nil, err
	}
	if err := h.access.Load(); err != nil {
		return nil, err
	}
	h.here.Peers.Join(stored)
	h.servers.Update() // before a protected service is started
	if err := h.reconciler.Run(ctx); err != nil {
		h.Close()
		return nil, err
	}
	if cfg.parent == nil {
		h.sweepDrills(ctx)
		execs.Sweep(ctx, mount)
		h.here.Go(func(ctx context.Context) { cfg.Drift.Watch(ctx, "migrate", h.reconciler.MigrateRunning) })
		h.here.Go(h.services.Guard)
		h.here.Go(h.services.GuardData)
		h.here.Go(h.here.Asides.Measure)
		h.here.Go(h.local.Run)
		h.here.Go(func(ctx context.Context) { cfg.Drift.Watch(ctx, "local", h.local.Check) })
		h.here.Go(func(ctx context.Context) { cfg.Drift.Watch(ctx, "attached", h.attached.Reconcile) })
		h.here.Go(func(ctx context.Context) { cfg.Drift.Watch(ctx, "arrivals", h.arrivals.Check()) })
		h.here.Go(func(ctx context.Context) { cfg.Drift.Watch(ctx, "accounts", h.attached.WatchAccounts) })
		h.here.Go(func(ctx context.Context) { cfg.Drift.Watch(ctx, "projects", h.projects.Check) })
		h.here.Go(func(ctx context.Context) { cfg.Drift.Watch(ctx, "keepers", h.keepers.AgeCheck()) })
	}
	if h.servers != nil {
		h.here.Go(func(ctx context.Context) { cfg.Drift.Watch(ctx, "servers", h.servers.Check) })
		h.here.Go(func(ctx context.Context) { cfg.Drift.Watch(ctx, "access", h.access.Check) })
	}
	h.here.Go(h.tendOutput)
	h.here.Go(h.here.Roots.Expire)
	return h, nil
}

// newHost makes the parts of a Host and connects them. It starts nothing.
func newHost(cfg Config, stored *records.Store, mount string) *Host {
	h := &Host{cfg: cfg, execs: &execs.Set{}}
	h.here = &resources.Host{
		Store: stored, RunDir: cfg.RunDir, Mount: mount, CRIU: cfg.CRIU, Binary: cfg.Binary, Debug: cfg.Debug, Log: cfg.Log, Prober: cfg.Prober, Router: cfg.Router,
		Asides: resources.NewAsides(stored.Dir()), Roots: resources.NewRootCache(stored.Dir(), cfg.Log),
		Hidden: []string{cfg.StateDir, cfg.RunDir}, Peers: &resources.Peers{}, Wants: cfg.Wants, Vacant: cfg.Vacant,
		CRIUConnections: cfg.CRIUConnections, CRIUTasks: cfg.CRIUTasks,
		LeavesNetwork: func(name string) { h.outputs.End(name) },
		Go:            func(work func(context.Context)) { h.registry.Go(func() { work(h.registry.Context()) }) },
	}
	if p := cfg.parent; p != nil {
		h.here.Hidden, h.here.Peers, h.here.Drill = slices.Concat(p.Hidden, h.here.Hidden), p.Peers, true
	}
	h.registry = newRegistry(h.here)
	if cfg.parent == nil {
		h.attached = attached.New(h.here, h.registry.Boot)
		h.attached.Unmanaged = h.Unmanaged
	}
	if cfg.Host != "" && cfg.parent == nil {
		h.servers = servers.New(h.here, cfg.Host)
		h.access = firewall.NewBook(h.here, cfg.Host)
	}
	if cfg.parent == nil {
		h.local = local.New(cfg.Host, h.here, h.Unmanaged)
		h.attached.OnStartFiles, h.attached.HasHadOthers = h.local.NoteStart, h.local.HasHadOthers
		h.attached.Accounts().HostName = cfg.Host
		if cfg.Wants != nil {
			h.here.Wants = func(ctx context.Context, inv workerapi.Inventory) (*workerapi.Wanted, error) {
				inv, err := h.local.WithoutComing(ctx, inv)
				if err != nil {
					return nil, err
				}
				return cfg.Wants(ctx, inv)
			}
		}
	}
	h.keepers = &Keepers{Here: h.here, Log: cfg.Log}
	h.services = &managerController{
		Here: h.here, Log: cfg.Log, Registry: h.registry, Keepers: h.keepers, Drift: cfg.Drift,
	}
	h.arrivals = &Checker{Registry: h.registry, Records: stored, Attached: h.attached}
	h.projects = &projectController{
		Here: h.here, Registry: h.registry, Attached: h.attached, Supervise: func(e *Entry) { h.follower.Supervise(e) },
	}
	h.follower = &Follower{
		Here: h.here, Log: cfg.Log, Registry: h.registry, Keepers: h.keepers, Services: h.services, Leased: cfg.Leased,
		OnExit: cfg.OnExit, Projects: h.projects,
	}
	h.outputs = &Outputs{Here: h.here, Registry: h.registry}
	h.repairer = &Repairer{
		Here: h.here, Log: cfg.Log, Registry: h.registry, Outputs: h.outputs, Drift: cfg.Drift,
	}
	h.dumper = &Dumper{
		Here: h.here, Log: cfg.Log, Registry: h.registry, Keepers: h.keepers, Inspect: cfg.Inspect, Frozen: cfg.Frozen,
		Features: cfg.features,
	}
	h.orders = &Executor{
		Here: h.here, Log: cfg.Log, Registry: h.registry, Services: h.services, Follower: h.follower,
		Outputs: h.outputs, Dumper: h.dumper,
	}
	h.fencer = &Fencer{
		Here: h.here, Log: cfg.Log, Registry: h.registry, Services: h.services, Follower: h.follower, Execs: h.execs,
		Dumper: h.dumper,
	}
	h.mover = &Mover{
		Here: h.here, Log: cfg.Log, Registry: h.registry, Keepers: h.keepers, Services: h.services,
		Follower: h.follower, Outputs: h.outputs, Dumper: h.dumper, Fit: cfg.Fit, Listening: cfg.Listening,
		Leased: cfg.Leased, Attached: h.attached, Local: h.local, Servers: h.servers, Access: h.access,
	}
	h.capturer = &Capturer{
		Here: h.here, Log: cfg.Log, Registry: h.registry, Services: h.services, Follower: h.follower,
		Outputs: h.outputs, Dumper: h.dumper, Mover: h.mover, Execs: h.execs, Find: cfg.Find, Doctor: cfg.Doctor,
		Fit: cfg.Fit, Features: cfg.features, Attached: h.attached, Local: h.local, Servers: h.servers, Access: h.access,
	}
	h.restorer = &Restorer{
		Here: h.here, Log: cfg.Log, Registry: h.registry, Services: h.services, Follower: h.follower,
		Features: cfg.features, RestoresLazily: cfg.restoresLazily, Attached: h.attached, Local: h.local, Servers: h.servers, Access: h.access,
	}
	h.reconciler = &Reconciler{
		Here: h.here, Log: cfg.Log, Registry: h.registry, Services: h.services, Follower: h.follower, Dumper: h.dumper,
		Orders: h.orders, MayHaveRun: cfg.MayHaveRun,
	}
	return h
}

// Close stops watching. Trees and keepers live on.
func (h *Host) Close() {
	h.here.Peers.Leave(h.here.Store)
	h.registry.Close()
	h.outputs.DropAll()
	h.servers.Close()
	h.access.Close()
}

// Access returns what keeps the workloads' ports as closed as on their former hosts.
func (h *Host) Access() *firewall.Book { return h.access }

// Servers returns the record of the workloads' local connections.
func (h *Host) Servers() *servers.Book { return h.servers }

// SetAside lists, sorted by path, the directories that hold files which were moved out of the way of an incoming
// volume.
func (h *Host) SetAside() ([]workerapi.SetAside, error) { return h.here.Asides.Sized() }

// OldData lists the volumes that workloads have left on this host, up to a limit.
func (h *Host) OldData() (all []workerapi.OldData) {
	const most = 500
	here := h.here.Store.All()
	outdated, _ := resources.OutdatedOn(h.here).List() // GuardData reports that
	for _, c := range outdated {
		if files.Exists(c.Path) {
			all = append(all, workerapi.OldData{Path: c.Path, Workload: c.Workload})
		}
	}
	for _, r := range here {
		if r.State != records.Gone {
			continue
		}
		for _, path := range slices.Compact(slices.Sorted(slices.Values(r.OldData))) {
			inUse := slices.ContainsFunc(here, func(other records.Record) bool { return slices.Contains(other.Spec.Carried(), path) })
			isEmptied := slices.ContainsFunc(outdated, func(c resources.OutdatedCopy) bool { return c.Within && c.From == path })
			if !inUse && !isEmptied && !strings.HasPrefix(path, "/run/") && files.Exists(path) {
				all = append(all, workerapi.OldData{Path: path, Workload: r.Spec.Name})
			}
		}
	}
	return all[:min(len(all), most)]
}

// TimedFence returns the firewall rule that cuts a tree off when its failover lease runs out. The caller installs it.
func (h *Host) TimedFence(st workload.Status) (f network.TimedFence, err error) {
	return h.here.Address(st.Spec).Timed(st.Cgroup)
}
