package protection

import (
	"context"
	"errors"
	"slices"
	"time"

	"drover/internal/schedule"
	"drover/internal/wait"
	workerapi "drover/worker/api"
	"drover/worker/barrier"
	"drover/worker/points"
)

// firstRetry is how soon a point that failed is taken again. It doubles each time, up to the protection's interval.
const firstRetry = 2 * time.Second

// run takes a point every so often until w's ctx is done.
func (g *Guard) run(w *guarded) {
	detach := func() {
		w.taking.Lock()
		defer w.taking.Unlock()
		w.detach()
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
			next = schedule.Earlier(next, time.Now().Add(w.order.Every))
			if w.atOnce {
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

// takePoint takes a point and says when to take the next. The caller holds w.taking.
func (g *Guard) takePoint(w *guarded, with *barrier.Party) (next time.Time) {
	begun := time.Now()
	g.mu.Lock()
	if g.suspended[w.name] > 0 && !w.restsUntil.After(begun) {
		w.restsUntil = begun.Add(restAfterPause)
	}
	if w.restsUntil.After(begun) {
		defer g.mu.Unlock()
		with.Fail(errMoved)
		return w.restsUntil
	}
	ctx, cut := context.WithCancel(w.ctx)
	w.cancelPoint = cut
	w.atOnce = false
	order := w.order
	first := w.taker == nil
	g.mu.Unlock()
	taken, sent, err := g.point(ctx, w, order, with)
	covered := err == nil && taken.Hold(order) != 0
	if covered {
		taken.Output.Release()
	}
	apart := errors.Is(err, points.ErrApart)
	alone := errors.Is(err, barrier.ErrAlone)
	if err != nil && !apart {
		with.Fail(g.whyNone(w, begun, err))
	}
	switch next = begun.Add(order.Every); {
	case err != nil && !apart && !alone:
		if !errors.Is(err, errNotBegun) {
			w.detach()
		}
		w.retry = wait.Backoff(w.retry, firstRetry, order.Every)
		next = schedule.Later(begun.Add(w.retry), time.Now().Add(time.Second))
	case errors.Is(err, barrier.ErrOutOfStep): // the point does not count, and no other member asks for a retry
		w.retry = wait.Backoff(w.retry, firstRetry, order.Every)
		next = schedule.Earlier(next, time.Now().Add(w.retry))
	default:
		w.retry = 0
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	w.cancelPoint()
	w.cancelPoint = nil
	switch w.waiting, w.status.Covered = nil, covered && order.Hold == w.order.Hold; {
	case covered:
		w.waiting = taken.Output.Waiting
	case order.Hold != 0 && err == nil && first: // holding begins with the second point
		next = begun
	case order.Hold != 0: // clients may be waiting
		next = time.Now().Add(time.Second)
	}
	if err == nil || apart || alone {
		w.status.Pause = taken.Pause
		w.status.Sent = sent
		w.status.Stops = taken.Stops
		w.status.Stopped = taken.Stopped
	}
	if err == nil || apart && !alone {
		w.status.Newest = taken.Time
	}
	switch {
	case err == nil:
		w.status.Late = ""
		w.status.Missed = 0
	case errors.Is(err, points.ErrOver):
		g.dismissLocked(w)
	case w.ctx.Err() != nil: // the order has ended, which has cut the point short
	case w.restsUntil.After(begun):
		w.status.Late = errMoved.Error()
	default:
		if w.status.Late == "" {
			g.cfg.Log.Warn("no restore point could be taken; it is tried again", "workload", w.name, "error", err)
		}
		w.status.Late = with.Explain(err).Error()
		w.status.Missed++
	}
	return next
}

// detach detaches from the tree, so the next point is a full one. The caller holds w.taking.
func (w *guarded) detach() {
	if w.taker != nil {
		w.taker.Close()
	}
	w.taker = nil
	w.sender.StartOver()
}

// dropsHost reports whether an order lacks a host that held output waits for under the order before.
func dropsHost(before, order workerapi.Protection) bool {
	return before.Hold != 0 && slices.ContainsFunc(before.To, func(had workerapi.PointHost) bool {
		return !slices.ContainsFunc(order.To, func(to workerapi.PointHost) bool { return to.Host == had.Host })
	})
}

// outputWaits returns a channel that has a token when w's output waits for a point, nil if none is held.
func (g *Guard) outputWaits(w *guarded) <-chan struct{} {
	g.mu.Lock()
	defer g.mu.Unlock()
	return w.waiting
}
