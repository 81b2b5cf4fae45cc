// Package leases asks for the leases of a host's trees, and has them enforced. A lease is the coordinators' permission
// for a tree to run until a certain time.
//
// Three processes each freeze a tree at its lease's end: its keeper, the host's guard (guard.go) and the worker. The
// kernel fences the tree without any of them (network.TimedFence), and a watchdog resets a machine whose guard hangs.
// Only the worker renews: by a leader's answer, or else by the promises of other hosts (promises.go). Guarantor makes
// this host's promises. Start with Holder.
//
// The kernel's fence is BPF programs on the tree's cgroup and link, which drop its packets and ARP for its address. All
// parts count by CLOCK_BOOTTIME, so setting the clock changes nothing and a suspend counts.
package leases

import (
	"context"
	"errors"
	"io/fs"
	"log/slog"
	"maps"
	"net"
	"net/netip"
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"drover/internal/durable"
	"drover/internal/errs"
	"drover/internal/linux/freezer"
	"drover/internal/model/lease"
	"drover/internal/model/reason"
	"drover/internal/model/workload"
	"drover/internal/wait"
	"drover/worker/host"
	"drover/worker/network"
	"drover/worker/tree/cgroup"
)

const (
	// retryEvery is the time between two requests that fail, and between two checks of the guard.
	retryEvery = 100 * time.Millisecond
	// setUpFor is how long one round may go on setting leases up or taking them down. Renewals wait meanwhile.
	setUpFor = 200 * time.Millisecond
)

// Config is what a Holder needs.
type Config struct {
	Dir      string // for the leases
	Boot     string // the kernel's boot id
	Watchdog string // the device, "" for none
	// Tree returns the status of a workload, zero if the host has none. It must wait for nothing.
	Tree func(name string) workload.Status
	// Fence says where a tree's packets are to be stopped.
	Fence func(workload.Status) (network.TimedFence, error)
	Ask   func(context.Context, lease.Request) (lease.Reply, error)
	// Dial opens a channel to another host's Guarantor.
	Dial func(ctx context.Context, host, address string) (net.Conn, error)
	// StartGuard starts a process that outlives this one and calls Guard. watchdog may be nil.
	StartGuard func(dir string, lock, watchdog *os.File) error
	Log        *slog.Logger
	Drift      *host.DriftBoard // may be nil
}

// Holder holds the leases of one host. It has one request to the coordinators under way at a time, so their answers take
// effect in order.
type Holder struct {
	cfg      Config
	store    store
	wake     chan struct{}
	offered  atomic.Pointer[[]string]
	troubles map[string]string // by workload
	setUpFor time.Duration

	changing sync.Mutex // is held while leases and their fences are changed, and not while a coordinator is asked

	mu  sync.Mutex // guards the map all; a holder of the mutex changing may read the map without mu
	all map[string]entry

	starting sync.Mutex // serialises ensureGuard
}

// Open takes over the leases that an earlier worker has left.
func Open(cfg Config) (*Holder, error) {
	h := &Holder{
		cfg: cfg, store: store(cfg.Dir), wake: make(chan struct{}, 1), troubles: map[string]string{}, setUpFor: setUpFor,
	}
	h.offered.Store(new([]string))
	var err error
	h.all, err = h.store.load()
	for name, e := range h.all {
		if e.Boot != cfg.Boot {
			delete(h.all, name)
			err = errors.Join(err, durable.Remove(h.store.file(name)))
		}
	}
	return h, err
}

// Offer tells the holder which workloads have leases in the record. It is only a hint: the answer to a claim decides.
func (h *Holder) Offer(names []string) {
	if before := h.offered.Swap(&names); !slices.Equal(*before, names) {
		select {
		case h.wake <- struct{}{}:
		default:
		}
	}
}

// Run renews the leases until ctx is done. They then expire, unless another worker takes over in time.
func (h *Holder) Run(ctx context.Context) {
	var beside sync.WaitGroup
	defer beside.Wait()
	supervise := sync.OnceFunc(func() {
		beside.Go(func() { h.supervise(ctx) })
		beside.Go(func() { h.seekPromises(ctx) })
		beside.Go(func() { h.cfg.Drift.Watch(ctx, "leases", h.checkFences) })
	})
	for ctx.Err() == nil {
		var next <-chan time.Time
		h.mu.Lock()
		held := len(h.all)
		h.mu.Unlock()
		if held+len(*h.offered.Load()) > 0 {
			supervise()
			began := time.Now()
			wait := h.round(ctx)
			next = time.After(wait - time.Since(began))
		}
		select {
		case <-next:
		case <-h.wake:
		case <-ctx.Done():
		}
	}
}

// round asks once for all leases, and returns how long after its start the next round is due.
func (h *Holder) round(ctx context.Context) time.Duration {
	req, shortest := h.request()
	if len(req.Claims) == 0 {
		return lease.RenewEvery(lease.Min)
	}
	ctx, cancel := context.WithTimeout(ctx, askWithin(shortest))
	defer cancel()
	sent := freezer.Now()
	reply, err := h.cfg.Ask(ctx, req)
	if err != nil {
		h.cfg.Log.Debug("leases were not renewed", "error", err)
		return max(retryEvery, lease.RenewEvery(shortest)/4)
	}
	h.changing.Lock()
	defer h.changing.Unlock()
	wait, began := lease.RenewEvery(shortest), time.Now()
	for _, c := range req.Claims {
		if c.Holds == 0 && time.Since(began) > h.setUpFor {
			return 0
		}
		if a := reply[c.Workload]; a.ID != 0 {
			wait = min(wait, lease.RenewEvery(a.For))
		} else if c.Holds == 0 && !a.Released { // the leader is just recording its guarantors
			wait = min(wait, lease.RenewEvery(lease.Min))
		}
		err := h.apply(c, reply[c.Workload], sent)
		if h.note(c.Workload, err); h.all[c.Workload].ID != c.Holds {
			wait = 0 // the next claim confirms it
		}
	}
	return wait
}

// askWithin returns how long an answer may take, given the length of the shortest lease.
func askWithin(shortest time.Duration) time.Duration { return max(shortest/4, time.Second) }

// request drops the leases that are over, and returns the claims for all others, renewals first.
func (h *Holder) request() (req lease.Request, shortest time.Duration) {
	h.changing.Lock()
	defer h.changing.Unlock()
	shortest = lease.Default
	began := time.Now()
	for name, e := range h.all {
		if e.ID != 0 && !e.Obsolete(h.cfg.Tree(name)) {
			req.Claims = append(req.Claims, lease.Claim{Workload: name, Epoch: e.Epoch, Holds: e.ID, Trouble: h.troubles[name]})
			shortest = min(shortest, e.For)
		} else if time.Since(began) < h.setUpFor {
			if err := h.takeDown(name); err != nil {
				h.note(name, err)
			}
		}
	}
	for _, name := range *h.offered.Load() {
		_, has := h.all[name]
		if st := h.cfg.Tree(name); !has && leasable(st) {
			req.Claims = append(req.Claims, lease.Claim{Workload: name, Epoch: st.Epoch, Trouble: h.troubles[name]})
		}
	}
	req.Watchdog = h.store.watchdogTimeout()
	return req, shortest
}

func leasable(st workload.Status) bool {
	return st.State == workload.Running || st.State == workload.Stopped || st.State == workload.Migrating
}

// apply acts on the answer to a claim.
func (h *Holder) apply(c lease.Claim, a lease.Answer, sent time.Duration) error {
	e, has := h.all[c.Workload]
	switch held := e.After(c, a, sent); {
	case !has && held.ID != 0:
		return h.setUp(c.Workload, held)
	case !has:
		return nil
	case held.ID == 0, a.ID == 0 && !cgroup.Group(e.Fence.Cgroup).Populated() && !h.cfg.Tree(c.Workload).Restartable:
		return h.takeDown(c.Workload)
	case a.ID != 0:
		return h.renew(c.Workload, e, held)
	case held != e.Held:
		e.Held = held
		return h.put(c.Workload, e)
	}
	return nil
}

// renew replaces the lease of e by held.
func (h *Holder) renew(name string, e entry, held lease.Held) error {
	if late := freezer.Now() - e.Until; late > 0 {
		h.cfg.Log.Warn("a lease is renewed after its end: the tree is thawed", "workload", name, "frozen", late)
	}
	e.Held = held
	if err := h.extend(name, e); err != nil {
		return err
	}
	return errors.Join(h.follow(name, e), h.removeSpare(name))
}

// follow moves a lease's fence to the workload's present tree and address. The old fence stays until the new one is up.
func (h *Holder) follow(name string, e entry) error {
	st := h.cfg.Tree(name)
	if st.State != workload.Running {
		return nil
	}
	group := inode(st.Cgroup)
	if at, _ := netip.ParsePrefix(st.Spec.Address); group == 0 || group == e.Group && at.Addr() == e.Fence.Address {
		return nil
	}
	return h.replaceFence(name, e, st, group)
}

// checkFences raises again each fence that has been removed, for example together with its network link, and returns
// the problems that remain. It does not wait for a renewal, since the fence matters most when no renewal comes.
func (h *Holder) checkFences(context.Context) (problems []reason.Reason) {
	h.mu.Lock()
	all := maps.Clone(h.all)
	h.mu.Unlock()
	for name, e := range all {
		if e.ID == 0 || e.Fence.Stands() {
			continue
		}
		if err := h.restoreFence(name); err != nil {
			problems = append(problems, host.Unrepaired("the fence of the lease of "+name, err))
		}
	}
	return problems
}

// restoreFence raises the fence of a lease again if it was removed. It skips a workload whose tree has ended, which the
// method follow handles.
func (h *Holder) restoreFence(name string) error {
	h.changing.Lock()
	defer h.changing.Unlock()
	e, st := h.all[name], h.cfg.Tree(name)
	if e.ID == 0 || !leasable(st) || e.Obsolete(st) || !cgroup.Group(st.Cgroup).Populated() || e.Fence.Stands() {
		return nil
	}
	h.cfg.Log.Warn("the fence of a lease was removed, and is raised again", "workload", name)
	return h.replaceFence(name, e, st, inode(st.Cgroup))
}

// replaceFence gives a lease a new fence around the tree of st, and then removes the old fence. group is the inode of
// the tree's cgroup.
func (h *Holder) replaceFence(name string, e entry, st workload.Status, group uint64) error {
	fence, err := h.cfg.Fence(st)
	if err != nil {
		return err
	}
	if err := e.Spare.Remove(); err != nil {
		return err
	}
	if err := fence.Raise(e.Until, func() error { e.Spare = fence; return h.put(name, e) }); err != nil {
		return errors.Join(err, fence.Remove())
	}
	e.Fence, e.Spare, e.Group = fence, e.Fence, group
	return errors.Join(h.extend(name, e), h.removeSpare(name)) // the new one, if it could not be recorded
}

// removeSpare removes the fence that a replacement has left over, if there is one.
func (h *Holder) removeSpare(name string) error {
	e := h.all[name]
	if e.Spare == (network.TimedFence{}) {
		return nil
	}
	if err := e.Spare.Remove(); err != nil {
		return err
	}
	e.Spare = network.TimedFence{}
	return h.put(name, e)
}

// setUp starts enforcing a new lease. After an error it leaves an entry with ID 0, which the next round takes down.
func (h *Holder) setUp(name string, held lease.Held) (err error) {
	st := h.cfg.Tree(name)
	if !leasable(st) || st.Epoch != held.Epoch {
		return nil
	}
	e := entry{Boot: h.cfg.Boot, Group: inode(st.Cgroup)}
	if e.Fence, err = h.cfg.Fence(st); err != nil {
		return err
	}
	// Give the fence a distant end, so that it lets packets pass until every step has succeeded. extend sets the real
	// end.
	if err := e.Fence.Raise(held.Until+lease.Max, func() error { return h.put(name, e) }); err != nil {
		return errs.New(errs.Refused, "put up the kernel's fence, which needs BPF: %w", err)
	}
	if err := h.ensureGuard(); err != nil {
		return err
	}
	e.Held = held
	h.cfg.Log.Info("a tree runs under a lease", "workload", name, "lease", held.For)
	return h.extend(name, e)
}

// extend sets a lease's new end, which may be earlier than the old one. The lease's ID is claimed only after the fence
// and the freezer have the new end.
func (h *Holder) extend(name string, e entry) error {
	if err := e.Fence.Extend(e.Until); err != nil {
		return err
	}
	if err := freezer.SetLease(e.Fence.Cgroup, e.Until); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return errors.Join(freezer.Enforce(e.Fence.Cgroup), h.put(name, e))
}

// takeDown lets a tree run without a lease, and removes all traces of the lease.
func (h *Holder) takeDown(name string) error {
	e := h.all[name]
	e.Held = lease.Held{}
	_ = h.put(name, e) // a full disk must not keep the tree frozen
	if err := errors.Join(e.Fence.Remove(), e.Spare.Remove(), freezer.DropLease(e.Fence.Cgroup)); err != nil {
		return err
	}
	h.mu.Lock()
	delete(h.all, name)
	h.mu.Unlock()
	return durable.Remove(h.store.file(name))
}

func (h *Holder) put(name string, e entry) error {
	if err := h.store.save(name, e); err != nil {
		return err
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	h.all[name] = e
	return nil
}

// note remembers what is wrong with a lease for the next claim, and logs it once.
func (h *Holder) note(name string, err error) {
	if err == nil {
		delete(h.troubles, name)
	} else if h.troubles[name] != err.Error() {
		h.troubles[name] = err.Error()
		h.cfg.Log.Error("a lease cannot be enforced", "workload", name, "error", err)
	}
}

// supervise enforces the leases and keeps a guard running, until ctx is done.
func (h *Holder) supervise(ctx context.Context) {
	tick := time.NewTicker(retryEvery)
	defer tick.Stop()
	for failing := false; ; {
		if wait.On(ctx, tick.C) != nil {
			return
		}
		h.mu.Lock()
		all := maps.Clone(h.all)
		h.mu.Unlock()
		cgroups, err := h.store.enforce(all)
		if len(cgroups) > 0 {
			err = errors.Join(err, h.ensureGuard())
		}
		if err != nil && !failing {
			h.cfg.Log.Error("leases are not fully guarded", "error", err)
		}
		failing = err != nil
	}
}
