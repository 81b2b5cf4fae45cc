package service

import (
	"context"
	"log/slog"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"golang.org/x/sync/singleflight"

	"drover/internal/errs"
	"drover/internal/model/workload"
	workerapi "drover/worker/api"
	"drover/worker/attached"
	"drover/worker/driver"
	"drover/worker/driver/kinds"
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

// Host has the services of this host, and what they have in common. It answers calls by the name of a service. It is safe
// for concurrent use.
type Host struct {
	cfg   Config
	log   *slog.Logger
	here  *resources.Host
	boot  string // the kernel's boot id; a record with another one describes a tree that a reboot has ended
	execs *execs.Set

	driver func(workload.Spec) driver.Driver

	// What follows the services to other hosts. All four are nil in a drill.
	attached *attached.Controller
	servers  *servers.Book
	access   *firewall.Book
	local    *local.Controller

	projects *composeProjects

	// These are set only in a drill.
	isTrial  bool                                      // each restore ends with snapshot.ErrTried at best
	forDrill func(context.Context, local.Stored) error // gets the local files of a point

	ctx    context.Context // of the background tasks; ends with Close
	cancel context.CancelFunc
	tasks  sync.WaitGroup

	stopLimit time.Duration // how long a program may take to end; 0 is defaultLimit

	restarts     singleflight.Group // the orders to restart that are under way, by name
	notTakenOver sync.Map           // a failedTakeOver, by name
	copied       sync.Map           // for each protected service, the volumes.Member with the directories of its points
	refusals     sync.Map           // the last refusal of a dump for a point, by name
	forgetting   sync.Mutex         // is held while the ended copies of a set are removed
	projectAsked map[string]bool    // the services for which addProjectLocked has had an answer

	mu       sync.Mutex // guards services
	services map[string]*Service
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
	if cfg.ownsMachine() {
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
	if err := h.reconcile(ctx); err != nil {
		h.Close()
		return nil, err
	}
	if cfg.ownsMachine() {
		h.sweepDrills(ctx)
		execs.Sweep(ctx, mount)
		h.here.Go(func(ctx context.Context) { cfg.Drift.Watch(ctx, "migrate", h.migrateRunning) })
		h.here.Go(h.guardManagers)
		h.here.Go(h.guardData)
		h.here.Go(h.here.Asides.Measure)
		h.here.Go(h.local.Run)
		h.here.Go(func(ctx context.Context) { cfg.Drift.Watch(ctx, "local", h.local.Check) })
		h.here.Go(func(ctx context.Context) { cfg.Drift.Watch(ctx, "attached", h.attached.Reconcile) })
		h.here.Go(func(ctx context.Context) { cfg.Drift.Watch(ctx, "arrivals", h.arrivalCheck()) })
		h.here.Go(func(ctx context.Context) { cfg.Drift.Watch(ctx, "accounts", h.attached.WatchAccounts) })
		h.here.Go(func(ctx context.Context) { cfg.Drift.Watch(ctx, "projects", h.projects.Check) })
		h.here.Go(func(ctx context.Context) { cfg.Drift.Watch(ctx, "keepers", h.keeperAgeCheck()) })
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
	h := &Host{cfg: cfg, log: cfg.Log, boot: bootID(), execs: &execs.Set{}, services: map[string]*Service{}}
	h.ctx, h.cancel = context.WithCancel(context.Background())
	h.projects = &composeProjects{host: h}
	h.here = &resources.Host{
		Store: stored, RunDir: cfg.RunDir, Mount: mount, CRIU: cfg.CRIU, Binary: cfg.Binary, Debug: cfg.Debug, Log: cfg.Log, Prober: cfg.Prober, Router: cfg.Router,
		Asides: resources.NewAsides(stored.Dir()), Roots: resources.NewRootCache(stored.Dir(), cfg.Log),
		Hidden: []string{cfg.StateDir, cfg.RunDir}, Peers: &resources.Peers{}, Wants: cfg.Wants, Vacant: cfg.Vacant,
		CRIUConnections: cfg.CRIUConnections, CRIUTasks: cfg.CRIUTasks,
		LeavesNetwork: h.endHeldOutput,
		Go:            func(work func(context.Context)) { h.inBackground(func() { work(h.ctx) }) },
	}
	h.driver = kinds.Driver
	if p := cfg.Parts; p != nil {
		h.driver = p.Driver
		h.boot = p.Boot
		h.here.Mount = p.Cgroups
		h.here.NewKeeper = p.Keeper
		h.here.NewAddress = p.Address
	}
	if p := cfg.parent; p != nil {
		h.here.Hidden = slices.Concat(p.Hidden, h.here.Hidden)
		h.here.Peers = p.Peers
		h.here.Drill = true
	}
	if cfg.ownsMachine() {
		h.attached = attached.New(h.here, h.boot)
		h.attached.Unmanaged = h.Unmanaged
	}
	if cfg.Host != "" && cfg.ownsMachine() {
		h.servers = servers.New(h.here, cfg.Host)
		h.access = firewall.NewBook(h.here, cfg.Host)
	}
	if cfg.ownsMachine() {
		h.local = local.New(cfg.Host, h.here, h.Unmanaged)
		h.attached.OnStartFiles = h.local.NoteStart
		h.attached.HasHadOthers = h.local.HasHadOthers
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
	return h
}

// Close stops watching. Trees and keepers live on.
func (h *Host) Close() {
	h.here.Peers.Leave(h.here.Store)
	h.cancel()
	h.tasks.Wait()
	h.dropHeldOutputs()
	h.servers.Close()
	h.access.Close()
}

// inBackground runs a task that must return once h.ctx has ended.
func (h *Host) inBackground(task func()) { h.tasks.Go(task) }

// service returns the named service. If there is none, it creates one that has no record yet.
func (h *Host) service(name string) *Service {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.services[name] == nil {
		h.services[name] = newService(h, name)
	}
	return h.services[name]
}

// listed returns the named service, or errs.NotFound if this host does not list it.
func (h *Host) listed(name string) (*Service, error) {
	if !h.Has(name) {
		return nil, errs.New(errs.NotFound, "service %s is not on this host", name).WithNext("list them with `drover list`")
	}
	return h.service(name), nil
}

// allServices returns the services that this worker has dealt with, in no order.
func (h *Host) allServices() []*Service {
	h.mu.Lock()
	defer h.mu.Unlock()
	return slices.Collect(maps.Values(h.services))
}

// Has reports whether the host lists a workload, in whatever state.
func (h *Host) Has(name string) bool { return h.here.Store.Get(name).Listed() }

// bootID returns the kernel's boot id.
func bootID() string {
	b, _ := os.ReadFile("/proc/sys/kernel/random/boot_id")
	if len(b) < 36 {
		return ""
	}
	return string(b[:36])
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
	outdated, _ := resources.OutdatedOn(h.here).List() // guardData reports that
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
