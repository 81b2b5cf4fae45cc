package leasesim

import (
	"cmp"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"drover/coordinator/record"
	"drover/internal/model/lease"
	"drover/internal/model/safety"
	"drover/internal/model/workload"
	"drover/internal/protocol"
)

func TestAnOutageOfTheCoordinatorsFreezesNothing(t *testing.T) {
	for seed := range uint64(30) {
		w := newWorld(t, seed, workload.Spec{Name: name}, nil, map[string]int{})
		w.calm, w.record.Format = true, protocol.Current
		w.pointHosts = [][]string{{"beta"}, {"beta", "gamma"}}[seed%2]
		w.after(2*w.length, func() { w.stopCoordinators(8 * w.length) })
		w.after(4*w.length, w.host("beta").restartWorker)
		w.after(5*w.length, w.host("alpha").restartWorker)
		for ; w.now < 12*w.length; w.now += step {
			if err := w.step(); err != nil || !w.host("alpha").heard() {
				t.Fatalf("seed %d: alpha is not heard at %s: %v\n%s", seed, w.now, err, strings.Join(w.trace, "\n"))
			}
		}
		if w.tried["renewed by promises"] == 0 || !w.workload().Lease.Confirmed {
			t.Errorf("seed %d: no promise has renewed the lease %+v", seed, w.workload().Lease)
		}
	}
}

// guarantor is a host's part in promises, on both sides.
type guarantor struct {
	ledger    *lease.Ledger
	stored    map[string]lease.Grant // the revocations on its disk
	promiseAt time.Duration          // when it next asks for promises
	workers   int                    // that it has started
}

// monotonic is the clock of its ledger.
func (h *host) monotonic() time.Time { return time.Unix(0, 0).Add(h.clock()) }

// restartWorker loses the replies under way, and all of the ledger that is not on the disk.
func (h *host) restartWorker() {
	h.request++
	h.workers++
	revoked := map[string]lease.Grant{}
	maps.Copy(revoked, h.stored)
	h.ledger = lease.NewLedger(revoked, h.monotonic())
}

// seekPromises asks the guarantors at any time, which is more often than a worker does.
func (h *host) seekPromises() {
	w := h.w
	if h.held.Fallback == nil || !h.connected() || w.now < h.promiseAt {
		return
	}
	h.promiseAt = w.now + 2*lease.RenewEvery(h.held.For)
	grant, sent, worker := h.held.Grant(), h.clock(), h.workers
	var by []string
	for _, asked := range slices.Sorted(maps.Keys(h.held.Fallback.Guarantors)) {
		other := w.host(asked)
		w.later(15, func() {
			if !other.connected() {
				return
			}
			if !other.ledger.Promise(name, h.name, grant, other.monotonic()) {
				w.note(other.name, "promise refused")
				return
			}
			w.later(15, func() {
				if worker != h.workers || !h.up() {
					return
				}
				by = append(by, asked)
				before := h.held
				if h.held = h.held.Promised(grant, by, sent); h.held != before && !h.talks() {
					w.tried["renewed by promises"]++
				}
			})
		})
	}
}

// revoke asks the guarantors to revoke a lease, and passes on the answers that have come.
func (l *leader) revoke(sees record.Workload, then func(idle map[string]time.Duration)) {
	w, idle := l.w, map[string]time.Duration{}
	r := lease.Revocation{Owner: sees.Owner, Grant: lease.Grant{Epoch: sees.Lease.Epoch, ID: sees.Lease.ID, Term: l.term}}
	w.later(10, func() {
		for _, asked := range sees.Lease.Guarantors.All() {
			if h := w.host(asked); h.talks() && (w.calm || w.IntN(4) > 0) {
				idle[asked] = h.ledger.Revoke(name, r, h.monotonic())
				h.stored = maps.Clone(h.ledger.Revoked)
			}
		}
		w.later(10, func() { then(idle) })
	})
}

// taken checks a recovery that the record has just accepted. was is the workload before it.
func (w *world) taken(was record.Workload, expiry *record.Expiry) {
	if expiry == nil {
		return
	}
	if len(expiry.Revoked.Current()) > 0 {
		w.note(was.Owner, "recovered with the guarantors' word")
	}
	if was.Lease.Guarantors.Changing() {
		w.note(was.Owner, "recovered while the guarantors change")
	}
	if h := w.host(was.Owner); h.held.ID != 0 {
		w.broken = cmp.Or(w.broken, safety.LeaseEnded(h.name, h.held.Until-h.clock()))
	}
}

// stopCoordinators ends all coordinators, and has them elect a leader at the given time.
func (w *world) stopCoordinators(until time.Duration) {
	w.outage = max(w.outage, until)
	w.after(w.outage-w.now, w.elect)
}

func (w *world) drawPointHosts() {
	if w.record.Level() > protocol.Previous {
		w.pointHosts = slices.DeleteFunc([]string{"alpha", "beta", "gamma"}, func(string) bool { return w.IntN(3) == 0 })
	}
}

func (w *world) pointHostsBut(owner string) []string {
	return slices.DeleteFunc(slices.Clone(w.pointHosts), func(host string) bool { return host == owner })
}
