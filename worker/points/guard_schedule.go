package points

import (
	"context"
	"errors"
	"time"

	"drover/internal/schedule"
	"drover/internal/wait"
)

// firstRetry is how soon a point that failed is taken again. It doubles each time, up to the protection's interval.
const firstRetry = 2 * time.Second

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
			if next = schedule.Earlier(next, time.Now().Add(w.order.Every)); w.atOnce {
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
	if g.suspended[w.name] > 0 && !w.rests.After(begun) {
		w.rests = begun.Add(restAfterPause)
	}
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
	covered := err == nil && taken.Hold(order) != 0
	if covered {
		taken.Output.Release()
	}
	apart, alone := errors.Is(err, ErrApart), errors.Is(err, ErrAlone)
	if err != nil && !apart {
		with.Fail(g.whyNone(w, begun, err))
	}
	switch next = begun.Add(order.Every); {
	case err != nil && !apart && !alone:
		if !errors.Is(err, errNotBegun) {
			w.letGo()
		}
		w.retry = wait.Backoff(w.retry, firstRetry, order.Every)
		next = schedule.Later(begun.Add(w.retry), time.Now().Add(time.Second))
	case errors.Is(err, ErrOutOfStep): // the point does not count, and no other member asks for a retry
		w.retry = wait.Backoff(w.retry, firstRetry, order.Every)
		next = schedule.Earlier(next, time.Now().Add(w.retry))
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
		w.said.Late, w.said.Missed = "", 0
	case errors.Is(err, ErrOver):
		g.dismissLocked(w)
	case w.ctx.Err() != nil: // the order has ended, which has cut the point short
	case w.rests.After(begun):
		w.said.Late = errMoved.Error()
	default:
		if w.said.Late == "" {
			g.cfg.Log.Warn("no restore point could be taken; it is tried again", "workload", w.name, "error", err)
		}
		w.said.Late, w.said.Missed = with.Explain(err).Error(), w.said.Missed+1
	}
	return next
}

// letGo detaches from the tree, so the next point is a full one. The caller holds w.hands.
func (w *guarded) letGo() {
	if w.taker != nil {
		w.taker.Close()
	}
	w.taker = nil
	w.sender.StartOver()
}
