package protection

import (
	"bytes"
	"cmp"
	"context"
	"log/slog"
	"net"
	"slices"
	"sync"
	"time"

	"drover/internal/crypto/pki"
	"drover/internal/crypto/recoverykey"
	"drover/internal/errs"
	"drover/internal/model/workload"
	"drover/internal/wait"
	workerapi "drover/worker/api"
	"drover/worker/points"
)

// GuardConfig holds a Guard's dependencies.
type GuardConfig struct {
	Host string // this one
	// Taker returns a Taker for a local workload.
	Taker func(ctx context.Context, name string) (points.Taker, error)
	// Gone reports whether a workload has left this host, or was removed. It may be nil.
	Gone func(name string) bool
	// Dial opens a channel to a host that keeps points.
	Dial func(ctx context.Context, to workerapi.PointHost, t pki.Transfer) (net.Conn, error)
	Log  *slog.Logger
	// Numbers is the file in which the numbers of points outlast the worker; "" for none.
	Numbers string
}

// Guard takes the restore points of this host's protected workloads. It is safe for concurrent use.
type Guard struct {
	cfg     GuardConfig
	ctx     context.Context // ends with Close
	end     context.CancelFunc
	tasks   sync.WaitGroup
	numbers points.Numbers

	mu  sync.Mutex
	all map[string]*guarded
	// running also has the workloads whose order has ended, until they have detached from their trees.
	running map[*guarded]bool
	// suspended counts, by workload, the calls of Suspend that have not been resumed.
	suspended map[string]int
}

// guarded is one workload that is protected.
type guarded struct {
	name    string
	ctx     context.Context // ends with end
	end     context.CancelFunc
	ended   chan struct{}
	changed chan struct{} // has a token after a new order
	exited  chan struct{} // has a token after the end of a tree

	// guarded by Guard.mu
	order       workerapi.Protection
	status      workload.Points
	cancelPoint context.CancelFunc // ends the point that is under way; nil between two
	restsUntil  time.Time          // no point is begun before
	// atOnce says that the order is for a tree that has come back, has new keys, or names a host that lacks the last point.
	atOnce bool
	// waiting is HeldOutput.Waiting of the last point, nil if that failed.
	waiting <-chan struct{}

	taking sync.Mutex   // is held while a point is taken; guards what follows
	taker  points.Taker // nil before the first point, and after one that failed
	sender points.Sender
	retry  time.Duration // from the last point to the next if that one failed, else 0
}

// restAfterPause is the least time for which no point starts after Suspend. A point would fail during the migration.
const restAfterPause = 5 * time.Second

// NewGuard makes a guard that protects nothing yet.
func NewGuard(cfg GuardConfig) *Guard {
	g := &Guard{cfg: cfg, all: map[string]*guarded{}, running: map[*guarded]bool{}, suspended: map[string]int{}, numbers: points.Numbers{Path: cfg.Numbers}}
	g.ctx, g.end = context.WithCancel(context.Background())
	return g
}

// Close stops taking points. Those already stored are kept.
func (g *Guard) Close() {
	g.end()
	g.tasks.Wait()
}

// Protect starts taking points of a workload, or replaces its order.
func (g *Guard) Protect(name string, order workerapi.Protection) error {
	if err := checkOrder(name, order); err != nil {
		return err
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	w := g.all[name]
	if w == nil {
		w = &guarded{name: name, ended: make(chan struct{}), changed: make(chan struct{}, 1), exited: make(chan struct{}, 1)}
		w.ctx, w.end = context.WithCancel(g.ctx)
		w.sender = points.Sender{
			SenderConfig: points.SenderConfig{Host: g.cfg.Host, Dial: g.cfg.Dial, Numbers: &g.numbers, Log: g.cfg.Log},
			Workload:     name, OnHost: func(host string, err error) { g.noteHost(w, host, err) },
		}
		g.all[name], g.running[w] = w, true
		g.tasks.Go(func() {
			defer close(w.ended)
			g.run(w)
			g.mu.Lock()
			defer g.mu.Unlock()
			delete(g.running, w)
		})
	}
	if order.Hold != 0 && order.Hold < w.order.Hold || order.Order != 0 && order.Order < w.order.Order && order.Epoch <= w.order.Epoch {
		return errs.New(errs.Conflict, "protect %s: this host has a later order", name)
	}
	if dropsHost(w.order, order) && w.cancelPoint != nil { // the point under way may wait for a dead host
		w.cancelPoint()
	}
	if !bytes.Equal(order.Key, w.order.Key) || order.RecoveryKey != w.order.RecoveryKey || order.Wraps != w.order.Wraps || !order.Offsite.Same(w.order.Offsite) {
		w.atOnce = true
	}
	if order.Hold != w.order.Hold {
		w.atOnce = true
		w.status.Covered = false
	}
	w.atOnce = w.atOnce || order.Epoch != w.order.Epoch || slices.ContainsFunc(order.To, func(to workerapi.PointHost) bool {
		return !slices.ContainsFunc(w.order.To, func(had workerapi.PointHost) bool { return had.Host == to.Host })
	})
	w.atOnce = w.atOnce || order.Order != w.order.Order // a recovery waits for hosts of a later order than its point's
	w.atOnce = w.atOnce || slices.ContainsFunc(order.With, func(other string) bool { return !slices.Contains(w.order.With, other) })
	w.order, w.status.Every, w.status.Order, w.status.Failing = order, order.Every, order.Order, onlyOf(order, w.status.Failing)
	w.wake()
	if first := g.all[names(w)[0]]; first != nil && w.atOnce { // its loop takes the points of all
		first.atOnce = true
		first.wake()
	}
	return nil
}

// Hurry has a workload's next point taken now, if it is protected here.
func (g *Guard) Hurry(name string) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if w := g.all[name]; w != nil {
		first := cmp.Or(g.all[names(w)[0]], w) // its loop takes the points of all
		first.atOnce = true
		first.wake()
	}
}

// TreeEnded frees the taker of a workload's ended tree without waiting for the next point, which may be hours away. The
// order stays, for the workload's next tree. TreeEnded does not block.
func (g *Guard) TreeEnded(name string) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if w := g.all[name]; w != nil {
		select {
		case w.exited <- struct{}{}:
		default:
		}
	}
}

func (w *guarded) wake() {
	select {
	case w.changed <- struct{}{}:
	default:
	}
}

func checkOrder(name string, order workerapi.Protection) error {
	switch {
	case order.Every < time.Second/10:
		return errs.New(errs.Invalid, "protect %s: a point every %s is too frequent", name, order.Every)
	case len(order.To) == 0:
		return errs.New(errs.Invalid, "protect %s: no host is to keep its points", name)
	}
	return nil
}

// Unprotect stops taking points of a workload, and waits until the taker has detached from the tree.
func (g *Guard) Unprotect(ctx context.Context, name string) error {
	g.mu.Lock()
	w := g.all[name]
	delete(g.all, name)
	g.mu.Unlock()
	if w == nil {
		return nil
	}
	w.end()
	return wait.On(ctx, w.ended)
}

// dismissLocked ends the order of a workload of which no more points can be taken.
func (g *Guard) dismissLocked(w *guarded) {
	if g.all[w.name] == w {
		delete(g.all, w.name)
	}
	w.end()
}

// Suspend cancels the current point and detaches from a tree that is about to move. Until resume is called no point of
// the workload begins, even under an order that has yet to arrive. Call resume when the migration has the tree, which
// then refuses points itself.
func (g *Guard) Suspend(name string) (resume func()) {
	var attached []*guarded
	g.mu.Lock()
	g.suspended[name]++
	for w := range g.running {
		if w.name != name {
			continue
		}
		attached = append(attached, w)
		w.restsUntil = time.Now().Add(restAfterPause)
		if w.cancelPoint != nil {
			w.cancelPoint()
		}
	}
	g.mu.Unlock()
	for _, w := range attached {
		w.taking.Lock()
		w.detach()
		w.taking.Unlock()
	}
	return func() {
		g.mu.Lock()
		defer g.mu.Unlock()
		g.suspended[name]--
		if g.suspended[name] == 0 {
			delete(g.suspended, name)
		}
	}
}

// Status returns the status of a workload's points, or nil if none are taken.
func (g *Guard) Status(name string) *workload.Points {
	g.mu.Lock()
	defer g.mu.Unlock()
	w := g.all[name]
	if w == nil {
		return nil
	}
	said := w.status
	return &said
}

// WrappedKey returns the wrapped keys of a workload's next points, or nil.
func (g *Guard) WrappedKey(name string) recoverykey.Wrapped {
	g.mu.Lock()
	defer g.mu.Unlock()
	if w := g.all[name]; w != nil {
		return w.order.Wrapped
	}
	return nil
}
