package points

import (
	"bytes"
	"context"
	"errors"
	"io"
	"log/slog"
	"net"
	"slices"
	"sync"
	"time"

	"drover/internal/crypto/blocksum"
	"drover/internal/crypto/pki"
	"drover/internal/errs"
	"drover/internal/model/migration"
	"drover/internal/model/workload"
	"drover/internal/wait"
	"drover/internal/wallclock"
	workerapi "drover/worker/api"
)

// Taker takes the points of one tree, one after the other.
type Taker interface {
	// Take writes to out the changes from the previous point to a new one, or everything on the first call. After an
	// error the Taker is unusable. with synchronises the point with those of other trees.
	Take(ctx context.Context, out io.Writer, with *Party) (Taken, error)
	Close()
}

// WholeTaker is a Taker whose points can hold the tree's programs.
type WholeTaker interface {
	// SetWhole says whether all hosts that get the next point can restore such a one.
	SetWhole(whole bool)
}

// ErrOver means that the workload no longer runs on this host, so no more points are taken.
var ErrOver = errors.New("it does not run here any more")

// Taken describes a point that was taken.
type Taken struct {
	Time   time.Time     // its instant
	Pause  time.Duration // how long the tree was paused
	Output *HeldOutput   // nil unless the point has the connections

	Stops   int // workload.Points.Stops
	Stopped time.Duration

	Contents workerapi.Contents
	Started  time.Time // workerapi.Point.Started
}

// GuardConfig holds a Guard's dependencies.
type GuardConfig struct {
	Host string // this one
	// Taker returns a Taker for a local workload.
	Taker func(ctx context.Context, name string) (Taker, error)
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
	numbers numbers

	mu  sync.Mutex
	all map[string]*guarded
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
	order workerapi.Protection
	said  workload.Points
	cut   context.CancelFunc // ends the point that is under way; nil between two
	rests time.Time          // no point is begun before
	// atOnce says that the order is for a tree that has come back, has new keys, or names a host that lacks the last point.
	atOnce bool
	// waiting is HeldOutput.Waiting of the last point, nil if that failed.
	waiting <-chan struct{}

	hands sync.Mutex    // is held while a point is taken; guards what follows
	taker Taker         // nil before the first point, and after one that failed
	base  time.Time     // the instant of the last point
	slow  bool          // it went over a slow link
	retry time.Duration // from the last point to the next if that one failed, else 0
	// resting are hosts that get no points until then.
	resting map[string]time.Time
}

// restAfterPause is how long no point starts after Pause. By then the workload's state shows the migration.
const restAfterPause = 5 * time.Second

// firstRetry is how soon a point that failed is taken again. It doubles each time, up to the protection's interval.
const firstRetry = 2 * time.Second

// NewGuard makes a guard that protects nothing yet.
func NewGuard(cfg GuardConfig) *Guard {
	g := &Guard{cfg: cfg, all: map[string]*guarded{}, numbers: numbers{path: cfg.Numbers}}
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
		g.all[name] = w
		g.tasks.Go(func() {
			defer close(w.ended)
			g.run(w)
		})
	}
	if order.Hold != 0 && order.Hold < w.order.Hold || order.Order != 0 && order.Order < w.order.Order && order.Epoch <= w.order.Epoch {
		return errs.New(errs.Conflict, "protect %s: this host has a later order", name)
	}
	if dropsHost(w.order, order) && w.cut != nil { // the point under way may wait for a dead host
		w.cut()
	}
	if !bytes.Equal(order.Key, w.order.Key) || order.RecoveryKey != w.order.RecoveryKey || order.Wraps != w.order.Wraps || !order.Offsite.Same(w.order.Offsite) {
		w.atOnce = true
	}
	if order.Hold != w.order.Hold {
		w.atOnce, w.said.Covered = true, false
	}
	w.atOnce = w.atOnce || order.Epoch != w.order.Epoch || slices.ContainsFunc(order.To, func(to workerapi.PointHost) bool {
		return !slices.ContainsFunc(w.order.To, func(had workerapi.PointHost) bool { return had.Host == to.Host })
	})
	w.atOnce = w.atOnce || order.Order != w.order.Order // a recovery waits for hosts of a later order than its point's
	w.atOnce = w.atOnce || slices.ContainsFunc(order.With, func(other string) bool { return !slices.Contains(w.order.With, other) })
	w.order, w.said.Every, w.said.Order, w.said.Failing = order, order.Every, order.Order, onlyOf(order, w.said.Failing)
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
		w.atOnce = true
		w.wake()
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

// Pause cancels the current point and detaches from a tree that is about to move. Points resume if it runs here again.
func (g *Guard) Pause(name string) {
	g.mu.Lock()
	w := g.all[name]
	if w != nil {
		w.rests = time.Now().Add(restAfterPause)
		if w.cut != nil {
			w.cut()
		}
	}
	g.mu.Unlock()
	if w != nil {
		w.hands.Lock()
		defer w.hands.Unlock()
		w.letGo()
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
	said := w.said
	return &said
}

// run takes a point every so often until w's ctx is done.
func (g *Guard) run(w *guarded) {
	detach := func() {
		w.hands.Lock()
		defer w.hands.Unlock()
		w.letGo()
	}
	defer detach()
	for next := time.Now(); ; {
		select {
		case <-w.ctx.Done():
			return
		case <-w.exited:
			detach()
			continue
		case <-w.changed: // it may be asked for more often now
			g.mu.Lock()
			if next = wallclock.Earlier(next, time.Now().Add(w.order.Every)); w.atOnce {
				next = time.Now()
			}
			g.mu.Unlock()
			continue
		case <-g.outputWaits(w):
		case <-time.After(time.Until(next)):
		}
		next = g.round(w)
	}
}

// once takes a point and says when to take the next. The caller holds w.hands.
func (g *Guard) once(w *guarded, with *Party) (next time.Time) {
	begun := time.Now()
	g.mu.Lock()
	if w.rests.After(begun) {
		defer g.mu.Unlock()
		with.Fail(errMoved)
		return w.rests
	}
	ctx, cut := context.WithCancel(w.ctx)
	w.cut, w.atOnce = cut, false
	order, first := w.order, w.taker == nil
	g.mu.Unlock()
	taken, sent, err := g.point(ctx, w, order, with)
	covered := err == nil && taken.hold(order) != 0
	if covered {
		taken.Output.Release()
	}
	apart, alone := errors.Is(err, errApart), errors.Is(err, errAlone)
	if err != nil && !apart {
		with.Fail(g.whyNone(w, begun, err))
	}
	switch next = begun.Add(order.Every); {
	case err != nil && !apart && !alone:
		if !errors.Is(err, errNotBegun) {
			w.letGo()
		}
		w.retry = wait.Backoff(w.retry, firstRetry, order.Every)
		next = wallclock.Later(begun.Add(w.retry), time.Now().Add(time.Second))
	case errors.Is(err, errNotStill): // the point does not count, and no other member asks for a retry
		w.retry = wait.Backoff(w.retry, firstRetry, order.Every)
		next = wallclock.Earlier(next, time.Now().Add(w.retry))
	default:
		w.retry = 0
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	w.cut()
	w.cut = nil
	switch w.waiting, w.said.Covered = nil, covered && order.Hold == w.order.Hold; {
	case covered:
		w.waiting = taken.Output.Waiting
	case order.Hold != 0 && err == nil && first: // holding begins with the second point
		next = begun
	case order.Hold != 0: // clients may be waiting
		next = time.Now().Add(time.Second)
	}
	if err == nil || apart || alone {
		w.said.Pause, w.said.Sent = taken.Pause, sent
		w.said.Stops, w.said.Stopped = taken.Stops, taken.Stopped
	}
	if err == nil || apart && !alone {
		w.said.Newest = taken.Time
	}
	switch {
	case err == nil:
		w.said.Late = ""
	case errors.Is(err, ErrOver):
		g.dismissLocked(w)
	case w.ctx.Err() != nil: // the order has ended, which has cut the point short
	case w.rests.After(begun):
		w.said.Late = errMoved.Error()
	default:
		if w.said.Late == "" {
			g.cfg.Log.Warn("no restore point could be taken; it is tried again", "workload", w.name, "error", err)
		}
		w.said.Late = err.Error()
	}
	return next
}

// point takes a point and sends it to its hosts. errApart means that only some hosts have it, and errAlone that the
// other workloads have no point of the same instant.
func (g *Guard) point(
	ctx context.Context, w *guarded, order workerapi.Protection, with *Party,
) (taken Taken, sent int64, err error) {
	all, lacking, err := g.offer(ctx, w, order)
	if errors.Is(err, errAll) {
		hangUp(all)
		w.letGo()
		all, lacking, err = g.offer(ctx, w, order)
	}
	defer func() { hangUp(all) }()
	if err != nil {
		return taken, 0, errors.Join(errNotBegun, err)
	}
	if w.taker == nil {
		if w.taker, err = g.cfg.Taker(ctx, w.name); err != nil {
			return taken, 0, err
		}
	}
	if t, can := w.taker.(WholeTaker); can {
		t.SetWhole(!slices.ContainsFunc(all, func(s *sending) bool { return !s.whole }))
	}
	out, err := compressed(all, w.slow)
	if err != nil {
		return taken, 0, err
	}
	taken, err = w.taker.Take(ctx, out, with)
	if err = errors.Join(err, out.Close()); err != nil {
		for _, s := range all {
			if s.err != nil && ctx.Err() == nil {
				g.noteHost(w, s.host, s.err)
			}
		}
		return taken, 0, err
	}
	w.slow = slices.ContainsFunc(all, (*sending).isSlow)
	number := g.number(all)
	var ends sync.WaitGroup
	for _, s := range all {
		sent += s.frames.n
		if s.err == nil {
			s.hold, s.number, s.contents, s.started = taken.hold(order), number, taken.Contents, taken.Started
			ends.Go(func() { s.err = s.finish(taken.Time) })
		}
	}
	ends.Wait()
	have := 0
	for _, s := range all {
		if g.noteHost(w, s.host, s.err); s.err == nil {
			have++
			continue
		}
		lacking = errors.Join(lacking, s.err)
		w.rest(s.host)
	}
	if have == 0 {
		return taken, sent, lacking
	}
	if lacking != nil {
		err = errors.Join(errApart, lacking)
	}
	w.base = taken.Time
	if with != nil {
		err = errors.Join(err, share(ctx, all, with))
	}
	return taken, sent, err
}

// number returns the number of the point that is being sent to all.
func (g *Guard) number(all []*sending) uint64 {
	stored := uint64(0)
	for _, s := range all {
		stored = max(stored, s.number)
	}
	n, err := g.numbers.next(stored)
	if err != nil {
		g.cfg.Log.Debug("the numbers of restore points are not saved", "error", err)
	}
	return n
}

// restHost is how long a host that failed to take a point is skipped, unless it is the only one. It may need a full
// point, which all the others would then receive too.
const restHost = time.Minute

func (w *guarded) rest(host string) {
	if w.resting == nil {
		w.resting = map[string]time.Time{}
	}
	w.resting[host] = time.Now().Add(restHost)
}

// errNotBegun means that no point was started, so the next can still be incremental.
var errNotBegun = errors.New("no host takes a point")

// errApart says that not every host has the new point that should have it.
var errApart = errors.New("a host does not have the newest point")

// dialTime is how long a host may take to be reached: the others wait for it.
const dialTime = 5 * time.Second

// offer announces a point to every host, and returns those that accept it. lacking explains why the others do not. It
// fails if none accepts, and with errAll if one lacks the previous point.
func (g *Guard) offer(ctx context.Context, w *guarded, order workerapi.Protection) (all []*sending, lacking, err error) {
	what := offer{
		Workload: w.name, Epoch: order.Epoch, Source: g.cfg.Host, Base: w.base, Keep: order.Keep, With: order.With, Key: order.Key,
		Wrapped: order.Wrapped, Offsite: order.Offsite, Order: order.Order, Line: order.Line, Branch: order.Branch,
	}
	if !slices.ContainsFunc(order.To, func(to workerapi.PointHost) bool { return !time.Now().Before(w.resting[to.Host]) }) {
		clear(w.resting) // skipping them all would spare nobody
	}
	for _, to := range order.To {
		if len(order.To) > 1 && order.Hold == 0 && time.Now().Before(w.resting[to.Host]) {
			lacking = errors.Join(lacking, errs.New(errs.Unavailable, "%s could not take the last one; it is tried again within %s", to.Host, restHost))
			continue
		}
		s, err := g.offerTo(ctx, to, what)
		switch {
		case errors.Is(err, errAll):
			return all, nil, err
		case err != nil:
			lacking = errors.Join(lacking, err)
			g.noteHost(w, to.Host, err)
		default:
			all = append(all, s)
		}
	}
	if len(all) == 0 {
		return nil, nil, lacking
	}
	return all, lacking, nil
}

func (g *Guard) offerTo(ctx context.Context, to workerapi.PointHost, what offer) (*sending, error) {
	dialing, cancel := context.WithTimeout(ctx, dialTime)
	defer cancel()
	conn, err := g.cfg.Dial(dialing, to, pki.Transfer{
		Migration: migration.ID(what.Workload), Epoch: what.Epoch, Source: g.cfg.Host, Target: to.Host, Direction: pki.Points,
	})
	if err != nil {
		return nil, errs.Wrap(err, "reach %s at %s", to.Host, to.Address)
	}
	key := blocksum.NewKey()
	what.SumKey = key[:]
	s, err := offerTo(ctx, to.Host, conn, what)
	if err != nil {
		conn.Close()
		return nil, err
	}
	return s, nil
}

func hangUp(all []*sending) {
	for _, s := range all {
		s.conn.Close()
	}
}

// letGo detaches from the tree, so the next point is a full one. The caller holds w.hands.
func (w *guarded) letGo() {
	if w.taker != nil {
		w.taker.Close()
	}
	w.taker, w.base = nil, time.Time{}
}
