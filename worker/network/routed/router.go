package routed

import (
	"cmp"
	"context"
	"encoding/json"
	"log/slog"
	"net/netip"
	"os/exec"
	"path/filepath"
	"reflect"
	"sync"
	"sync/atomic"
	"time"

	"drover/internal/errs"
	"drover/internal/model/routes"
	"drover/internal/wait"
	"drover/worker/host"
	"drover/worker/network"
	"drover/worker/network/wireguard"
)

// Defaults of Settings.
const (
	DefaultPort          = 7203
	DefaultMark          = 53763
	DefaultTable         = 7203
	DefaultAnnounceTable = 7204
)

// Settings are what a host's configuration says about networks. The zero value has the defaults.
type Settings struct {
	Address string // of the tunnel: an IP address or a name
	Port    int
	// Mark and Table steer packets to the queue of a move's target. AnnounceTable is for a routing daemon to export.
	Mark, Table, AnnounceTable int
	Hook                       string // the program that claims addresses from a provider
	// NoSourceFilter says that the network accepts an announced address as a source from any host.
	NoSourceFilter bool
}

// Config is what a Router is opened with.
type Config struct {
	Settings
	Host             string
	StateDir, RunDir string
	NetNS            func(workload string) string // returns the path of a workload's namespace
	StartHelper      func(*exec.Cmd) error        // starts a process that outlives the worker
	Log              *slog.Logger
	Drift            *host.DriftBoard // may be nil
}

// Router applies the cluster's routes to this host's kernel. It changes nothing until the cluster has a network. It is
// safe for concurrent use.
type Router struct {
	cfg     Config
	report  atomic.Pointer[routes.Report]
	policy  policy
	claims  *claimer
	prober  *prober
	store   *viewStore
	carrier *wireguard.Link // changed with mu held
	address lookup          // used by repair alone
	unsure  bool            // used by repair alone: it must read the kernel's state again
	due     chan struct{}   // the tunnel's address is to be looked up

	mu         sync.Mutex
	view       routes.View
	cordoned   bool
	arriving   map[netip.Addr]bool // attached, and not released yet
	heard      time.Time           // when the leader last confirmed the view
	end        underlay
	tunnel     tunnel // zero unless the view is applied
	number     int    // the last one that a view gave this host; see noteLocked
	keys       *wireguard.Keys
	key        wireguard.PrivateKey // the one of keys that fits the view
	loaded     loaded
	diversions map[netip.Addr]netip.Addr
	translated translatedConns
}

// Open returns a Router that has applied the routes last stored on this host. A failure shows in Report, and Run tries
// again.
func Open(ctx context.Context, cfg Config) *Router {
	cfg.Port, cfg.Mark = cmp.Or(cfg.Port, DefaultPort), cmp.Or(cfg.Mark, DefaultMark)
	cfg.Table, cfg.AnnounceTable = cmp.Or(cfg.Table, DefaultTable), cmp.Or(cfg.AnnounceTable, DefaultAnnounceTable)
	r := &Router{cfg: cfg, due: make(chan struct{}, 1), arriving: map[netip.Addr]bool{}, diversions: map[netip.Addr]netip.Addr{}}
	r.policy = policy{mark: cfg.Mark, table: cfg.Table}
	r.claims = &claimer{program: cfg.Hook, host: cfg.Host, log: cfg.Log, cluster: r, wake: make(chan struct{}, 1)}
	r.prober = &prober{host: cfg.Host, port: cfg.Port, log: cfg.Log, netNS: cfg.NetNS, attach: r.attachProbe}
	r.store = newViewStore(cfg.StateDir, cfg.Log)
	r.view, r.cordoned = r.store.load()
	r.carrier = &wireguard.Link{NetNS: cfg.NetNS(carrierName), Start: cfg.StartHelper}
	r.keys = wireguard.OpenKeys(filepath.Join(cfg.StateDir, "tunnel-key.json"), cfg.Host, cfg.Log)
	r.followKeysLocked()
	r.prober.removeNamespace(ctx)
	r.repair(ctx, true)
	return r
}

// Report returns what this host tells the leader.
func (r *Router) Report() (routes.Report, routes.Version) {
	report := *r.report.Load()
	report.Unclaimed = r.claims.unclaimed()
	r.mu.Lock()
	defer r.mu.Unlock()
	return report, r.view.Version
}

// Trouble says why clients may not reach a workload of a network, or returns "".
func (r *Router) Trouble(workload string) string {
	if problem := r.report.Load().Problem; problem != "" {
		return "its host does not route its network: " + problem
	}
	return r.claims.trouble(workload)
}

// Take applies the leader's reply to a heartbeat. u is nil if the routes have not changed.
func (r *Router) Take(u *routes.Update, cordoned bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if u != nil && !r.acceptsLocked(*u) {
		return
	}
	r.heard = time.Now()
	ports := cordoned != r.cordoned
	if r.cordoned = cordoned; u == nil && (!ports || len(r.view.Networks) == 0) {
		return
	}
	if u == nil {
		u = &routes.Update{View: routes.View{Version: r.view.Version, Networks: r.view.Networks, Tunnel: r.view.Tunnel}, Since: r.view.Version}
	}
	was := map[string]routes.Route{}
	for name := range u.Routes {
		was[name] = r.view.Routes[name]
	}
	if len(u.Members) > 0 {
		for name, route := range r.view.Routes {
			if _, changed := u.Members[route.Owner]; changed {
				was[name] = route
			}
		}
	}
	_, own := u.Members[r.cfg.Host]
	whole := u.Since == routes.Version{} || own || !reflect.DeepEqual(u.Networks, r.view.Networks) || u.Tunnel != r.view.Tunnel || r.tunnel.index == 0
	r.view.Apply(*u)
	if whole {
		r.followKeysLocked()
		r.noteLocked(r.syncLocked())
	} else if err := r.changeLocked(was, len(u.Members) > 0, ports); err != nil {
		r.noteLocked(err)
	}
	if r.store.markDirty(); !r.end.at.IsValid() || whole {
		nudge(r.due)
	}
}

// acceptsLocked reports whether an update may replace the view.
func (r *Router) acceptsLocked(u routes.Update) bool {
	// A record that has never had a network cannot explain those of the workloads here. One from a backup that predates
	// the encryption must not put their traffic on the wire.
	hasNoNetworks := u.Version == routes.Version{}
	decrypts := r.view.Tunnel.Encryption == routes.Encrypted && u.Tunnel.Encryption == routes.Pending
	if hasNoNetworks && r.ownsAnyLocked() || decrypts && len(u.Networks) > 0 && len(r.view.Routes) > 0 {
		return false
	}
	return u.Follows(r.view.Version)
}

// nudge wakes the reader of a channel of capacity 1, without blocking.
func nudge(c chan struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}

func (r *Router) ownsAnyLocked() bool {
	for _, route := range r.view.Routes {
		if route.Owner == r.cfg.Host && exists(LinkOf(route.Address)) {
			return true
		}
	}
	return false
}

// noteLocked records for Report the outcome of applying the view. If the view has no number for this host, as in a
// cluster that takes over, the report asks for the former number: the links and connections here still use the address
// derived from it.
func (r *Router) noteLocked(err error) {
	r.number = cmp.Or(r.view.Members[r.cfg.Host].Number, r.number)
	report := routes.Report{Member: routes.Member{Number: r.number, Tunnel: r.end.at}, MTU: r.end.mtu}
	report.Key, report.Rotation = r.offerLocked()
	if err != nil {
		report.Problem = err.Error()
		if next := errs.NextOf(err); next != "" {
			report.Problem += "; " + next
		}
		r.cfg.Drift.Set("networks", host.Unrepaired("the routes of the cluster's networks", err))
	} else {
		r.cfg.Drift.Set("networks")
	}
	r.report.Store(&report)
}

// tidyEvery is how often Run forgets connections that have ended, and repeats a write that has failed.
const tidyEvery = 3 * time.Second

// Run keeps the routes in force, stores them and claims announced addresses, until ctx is done. It leaves the kernel's
// state as it is.
func (r *Router) Run(ctx context.Context) {
	var work sync.WaitGroup
	defer work.Wait()
	work.Go(func() { r.claims.run(ctx) })
	work.Go(func() { r.store.run(ctx, r.encodeView) })
	work.Go(func() {
		for wait.Sleep(ctx, tidyEvery) {
			r.pruneTranslated()
		}
	})
	changes := network.WatchChanges()
	defer changes.Close()
	for {
		select {
		case <-ctx.Done():
			return
		case <-r.due:
			r.unsure = true
		case <-time.After(host.DriftEvery):
		}
		r.repair(ctx, changes.Occurred() || wireguard.ServerHasDied())
	}
}

// repair applies the whole view again if the last attempt has failed, or the kernel lacks a part of it. changed says
// that the host's network may have changed since the last call.
func (r *Router) repair(ctx context.Context, changed bool) {
	r.mu.Lock()
	used, end := len(r.view.Networks) > 0, r.end
	r.mu.Unlock()
	changed, r.unsure = changed || r.unsure, false
	addr, err := r.address.find(ctx, r.cfg.Address, used)
	if changed || addr != end.at.Addr() {
		end = underlayAt(addr, r.cfg.Port)
	}
	missing := ""
	if !used {
		r.cfg.Drift.Set("ranges")
	} else if changed {
		var unread error
		if missing, unread = r.missing(); unread != nil {
			r.unsure = true
		}
	}
	if !r.syncIfDue(end, missing, changed, err) || missing == "" {
		return
	}
	if still, _ := r.missing(); still != missing {
		r.cfg.Log.Info("a part of the cluster's networks was missing or changed, and is repaired", "part", missing)
		r.unsure = true
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.unsure = true
	r.noteLocked(errs.New(errs.Conflict, "%s does not stay", missing).WithNext("stop the program that removes it"))
}

// syncIfDue does the part of repair that needs the lock, and reports whether it has applied the view. unknown is why
// the tunnel's address is not known.
func (r *Router) syncIfDue(end underlay, missing string, changed bool, unknown error) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	moved := end != r.end
	switch r.end = end; {
	case len(r.view.Networks) == 0 && r.tunnel.index == 0:
		r.noteLocked(nil)
	case unknown != nil:
		r.noteLocked(unknown)
	case moved || missing != "" || r.tunnel.index == 0 || r.report.Load().Problem != "":
		err := r.syncLocked()
		r.noteLocked(err)
		return err == nil
	case changed:
		r.passDockerLocked()
	}
	return false
}

// encodeView returns the contents of the viewStore's file, or nil if no leader has sent a view.
func (r *Router) encodeView() ([]byte, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.view.Version == (routes.Version{}) {
		return nil, nil
	}
	return json.Marshal(stored{storedFormat, r.view, r.cordoned})
}

// knownWithin is how long a workload's start waits for its network, which comes with the next heartbeats.
const knownWithin = 5 * time.Second

// Network returns the network of an address, once this host routes it. It fails with errs.Refused if the host cannot
// have a workload in it.
func (r *Router) Network(ctx context.Context, addr netip.Addr) (routes.Network, error) {
	for end := time.Now().Add(knownWithin); ; {
		r.mu.Lock()
		n, known := r.view.NetworkOf(addr)
		known = known && r.tunnel.index != 0
		r.mu.Unlock()
		switch {
		case known && n.Announce == routes.Hook && r.cfg.Hook == "":
			return n, errs.New(errs.Refused, "network %s is announced by a hook, and host %s has none", n.Name, r.cfg.Host).
				WithNext("set announce_hook in its worker's configuration, and restart the worker")
		case known:
			return n, nil
		case time.Now().After(end) || !wait.Sleep(ctx, 20*time.Millisecond):
			why := cmp.Or(r.report.Load().Problem, "no leader has told it of the network")
			return n, errs.New(errs.Refused, "host %s does not route %s: %s", r.cfg.Host, addr, why).WithNext("drover list networks shows the state of the hosts")
		}
	}
}

// Other returns the workload to which the record has given an address, unless that is the named one.
func (r *Router) Other(workload string, addr netip.Addr) string {
	r.mu.Lock()
	defer r.mu.Unlock()
	if name, _ := r.routeOfLocked(addr); name != workload {
		return name
	}
	return ""
}

// Owns reports whether the record, as this host knows it, gives a workload to this host.
func (r *Router) Owns(workload string) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.view.Routes[workload].Owner == r.cfg.Host
}

// routeOfLocked returns the workload that has an address, and its route. The record of an earlier release may give it to
// several. Every host then takes the first by name.
func (r *Router) routeOfLocked(addr netip.Addr) (holder string, _ routes.Route) {
	for name, route := range r.view.Routes {
		if route.Address == addr && (holder == "" || name < holder) {
			holder = name
		}
	}
	return holder, r.view.Routes[holder]
}

// holdersLocked returns the workload of routeOfLocked for every address.
func (r *Router) holdersLocked() map[netip.Addr]string {
	holders := make(map[netip.Addr]string, len(r.view.Routes))
	for name, route := range r.view.Routes {
		holders[route.Address] = min(name, cmp.Or(holders[route.Address], name))
	}
	return holders
}

// confirmed reports whether a leader has just said that this host owns a workload.
func (r *Router) confirmed(workload string) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.view.Routes[workload].Owner == r.cfg.Host && time.Since(r.heard) < confirmedFor
}

// entryHost returns the name of the host to which the outside network delivers an announced address, or "".
func (r *Router) entryHost(addr netip.Addr) string {
	number := entryOf(addr)
	r.mu.Lock()
	defer r.mu.Unlock()
	for name, m := range r.view.Members {
		if m.Number == number {
			return name
		}
	}
	return ""
}
