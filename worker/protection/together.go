package protection

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"drover/worker/barrier"
)

// Workloads whose points must share an instant are handled together, by the first one's loop. A point counts only once
// all have theirs, so the newest valid points always share an instant.

var (
	errMoved       = errors.New("the service is being moved")
	errUnprotected = errors.New("no more points of it are taken")
)

// retryForOthers is how long a workload waits before it checks again for the others that must be in the same restore
// point.
const retryForOthers = time.Second

// round takes a point of w, and of those that share its instants, and says when w's loop is to do so again.
func (g *Guard) round(w *guarded) (next time.Time) {
	if g.cfg.Gone != nil && g.cfg.Gone(w.name) { // it might wait for the others for ever, and nobody sees its order
		g.mu.Lock()
		defer g.mu.Unlock()
		g.dismissLocked(w)
		return time.Now().Add(w.order.Every)
	}
	all, missing := g.together(w)
	switch {
	case len(missing) > 0:
		return time.Now().Add(retryForOthers)
	case len(all) == 1:
		w.taking.Lock()
		defer w.taking.Unlock()
		return g.takePoint(w, nil)
	case all[0] != w:
		g.mu.Lock()
		defer g.mu.Unlock()
		return time.Now().Add(w.order.Every)
	}
	for i, one := range all {
		if !one.taking.TryLock() { // it has a round by itself, or with others, that began before the order
			for _, held := range all[:i] {
				held.taking.Unlock()
			}
			return time.Now().Add(retryForOthers)
		}
	}
	var members []string
	for _, one := range all {
		members = append(members, one.name)
	}
	b := barrier.NewInstant(members)
	var points sync.WaitGroup
	again := make([]time.Time, len(all))
	for i, one := range all {
		points.Go(func() {
			defer one.taking.Unlock()
			again[i] = g.takePoint(one, b.Party(one.name))
		})
	}
	points.Wait()
	return slices.MinFunc(again, time.Time.Compare) // one that has failed is tried again sooner
}

// together returns w's group, sorted by name. missing lists the members that lack a matching order; no point is taken
// until the coordinators have sent the same to all.
func (g *Guard) together(w *guarded) (all []*guarded, missing []string) {
	g.mu.Lock()
	defer g.mu.Unlock()
	group := names(w)
	for _, name := range group {
		if one := g.all[name]; one != nil && slices.Equal(names(one), group) {
			all = append(all, one)
		} else {
			missing = append(missing, name)
		}
	}
	if len(missing) > 0 {
		w.status.Late = fmt.Sprintf("it waits for %s, whose points are taken at the same instant", strings.Join(missing, ", "))
	}
	return all, missing
}

// names returns the workloads that share w's instants, with w, in order. Guard.mu is held.
func names(w *guarded) []string {
	all := append([]string{w.name}, w.order.With...)
	slices.Sort(all)
	return all
}

// whyNone says for others why there is no point of w.
func (g *Guard) whyNone(w *guarded, since time.Time, err error) error {
	g.mu.Lock()
	defer g.mu.Unlock()
	switch {
	case w.restsUntil.After(since):
		return errMoved
	case w.ctx.Err() != nil:
		return errUnprotected
	}
	return err
}
