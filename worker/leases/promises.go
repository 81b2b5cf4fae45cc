package leases

import (
	"context"
	"sync"
	"time"

	"drover/internal/linux/freezer"
	"drover/internal/model/lease"
	"drover/internal/wait"
)

// guarantorAt is a guarantor and the address of its worker.
type guarantorAt struct{ host, address string }

// seekPromises renews the leases that no leader has renewed in time, until ctx is done. It runs beside the requests to the
// coordinators, so that neither waits for a machine that the other cannot reach.
func (h *Holder) seekPromises(ctx context.Context) {
	for wait.Sleep(ctx, lease.RenewEvery(lease.Min)) {
		h.promiseRound(ctx)
	}
}

// promiseRound asks each guarantor once, and renews a lease as soon as all of its guarantors have promised.
func (h *Holder) promiseRound(ctx context.Context) {
	sent := freezer.Now()
	requests, shortest := h.overdue(sent)
	ctx, cancel := context.WithTimeout(ctx, askWithin(shortest))
	defer cancel()
	promisedBy := map[string][]string{} // by workload; guarded by h.changing
	var asking sync.WaitGroup
	for to, grants := range requests {
		asking.Go(func() {
			var promised []string
			conn, err := h.cfg.Dial(ctx, to.host, to.address)
			if err == nil {
				promised, err = askGuarantor(ctx, conn, grants)
			}
			if err != nil {
				h.cfg.Log.Debug("a guarantor has made no promises", "guarantor", to.host, "error", err)
			}
			h.changing.Lock()
			defer h.changing.Unlock()
			for _, name := range promised {
				promisedBy[name] = append(promisedBy[name], to.host)
				e := h.all[name]
				if held := e.Promised(grants[name], promisedBy[name], sent); held != e.Held && !e.Obsolete(h.cfg.Tree(name)) {
					h.note(name, h.renew(name, e, held))
				}
			}
		})
	}
	asking.Wait()
}

// overdue returns the leases that have missed a renewal, by guarantor and workload, and the length of the shortest.
func (h *Holder) overdue(now time.Duration) (requests map[guarantorAt]map[string]lease.Grant, shortest time.Duration) {
	h.mu.Lock()
	defer h.mu.Unlock()
	requests, shortest = map[guarantorAt]map[string]lease.Grant{}, lease.Default
	for name, e := range h.all {
		if e.Fallback == nil || e.Until-now > e.For-2*lease.RenewEvery(e.For) {
			continue
		}
		shortest = min(shortest, e.For)
		for host, address := range e.Fallback.Guarantors {
			to := guarantorAt{host, address}
			if requests[to] == nil {
				requests[to] = map[string]lease.Grant{}
			}
			requests[to][name] = e.Grant()
		}
	}
	return requests, shortest
}
