package lease

import (
	"slices"
	"time"

	"drover/internal/model/migration"
)

// While no leader answers, a host renews a lease with promises. It needs one from every guarantor of the lease, which are
// hosts that store the workload's restore points. A leader counts the lease as expired only after one guarantor has
// revoked it, and has made no promise for Lease.Wait. So a guarantor's promise holds against a recovery on any host.

// Guarantors are the hosts whose promises renew a lease, as the record has them. A value is replaced, never changed.
type Guarantors struct {
	Hosts []string `json:"hosts,omitempty"` // sorted
	// Former are the hosts from before the last change, until the owner has confirmed that it no longer asks those.
	Former []string `json:"former,omitempty"`
}

// Current returns g.Hosts. Like the other methods, it accepts a nil receiver.
func (g *Guarantors) Current() []string {
	if g == nil {
		return nil
	}
	return g.Hosts
}

// Changing reports whether the owner may still ask the former guarantors.
func (g *Guarantors) Changing() bool { return g != nil && len(g.Former) > 0 }

// Settled returns g without the former guarantors.
func (g *Guarantors) Settled() *Guarantors {
	if len(g.Current()) == 0 {
		return nil
	}
	return &Guarantors{Hosts: g.Hosts}
}

// All returns the hosts that the owner may ask, sorted.
func (g *Guarantors) All() []string {
	if g == nil {
		return nil
	}
	return slices.Compact(slices.Sorted(slices.Values(slices.Concat(g.Hosts, g.Former))))
}

// StoppedBy reports whether the owner can get no further renewal once these hosts have revoked the lease.
func (g *Guarantors) StoppedBy(revoked []string) bool {
	stopped := func(asked []string) bool {
		return len(asked) == 0 || slices.ContainsFunc(asked, func(host string) bool { return slices.Contains(revoked, host) })
	}
	return g == nil || stopped(g.Hosts) && stopped(g.Former)
}

// Fallback tells a host whom to ask for promises.
type Fallback struct {
	Term       uint64            `json:"term"`       // of the leader that has granted the lease
	Guarantors map[string]string `json:"guarantors"` // the addresses of their workers, by host
}

// Grant identifies a lease as one leader has granted it.
type Grant struct {
	Epoch migration.Epoch `json:"epoch"`
	ID    uint64          `json:"id"`
	Term  uint64          `json:"term"`
}

// Covers reports whether the revocation of g also ends other. A grant by a later leader stands, because a verdict is
// valid only in the term of the revocation: either that leader knows of the verdict, or there is none.
func (g Grant) Covers(other Grant) bool {
	return other.Epoch < g.Epoch || other.Epoch == g.Epoch && other.ID <= g.ID && other.Term <= g.Term
}

// Grant returns what the host asks its guarantors to renew. It must have a Fallback.
func (h Held) Grant() Grant { return Grant{Epoch: h.Epoch, ID: h.ID, Term: h.Fallback.Term} }

// Promised returns the host's lease after it has asked for promises of g. by lists the hosts that have made one, and sent
// is the host's clock before it asked.
func (h Held) Promised(g Grant, by []string, sent time.Duration) Held {
	if h.Fallback == nil || h.Grant() != g {
		return h
	}
	for host := range h.Fallback.Guarantors {
		if !slices.Contains(by, host) {
			return h
		}
	}
	h.Until = max(h.Until, sent+h.For)
	return h
}

// Revocation asks a guarantor to make no more promises for a lease.
type Revocation struct {
	Owner string `json:"owner"`
	Grant
}

// Ledger is what a guarantor knows of its promises. Its times are from the guarantor's monotonic clock.
type Ledger struct {
	// Revoked has the newest revoked grant of each workload. It must outlast the guarantor's worker and its boot.
	Revoked map[string]Grant

	opened   time.Time
	promised map[promisee]time.Time
}

type promisee struct{ workload, host string }

// NewLedger returns the ledger of a worker that has just started. An earlier worker may have promised anything until
// now, so promises need not be stored.
func NewLedger(revoked map[string]Grant, now time.Time) *Ledger {
	return &Ledger{Revoked: revoked, opened: now, promised: map[promisee]time.Time{}}
}

// Promise notes a promise to a host, unless the lease was revoked.
func (l *Ledger) Promise(workload, host string, g Grant, now time.Time) bool {
	if l.Revoked[workload].Covers(g) {
		return false
	}
	l.promised[promisee{workload, host}] = now
	return true
}

// Revoke ends the promises for a lease, and returns how long ago the last one may have been made. The caller must store
// Revoked before it passes that on.
func (l *Ledger) Revoke(workload string, r Revocation, now time.Time) (idle time.Duration) {
	switch was := l.Revoked[workload]; {
	case r.Epoch > was.Epoch:
		l.Revoked[workload] = r.Grant
	case r.Epoch == was.Epoch:
		l.Revoked[workload] = Grant{Epoch: r.Epoch, ID: max(r.ID, was.ID), Term: max(r.Term, was.Term)}
	}
	if last, ok := l.promised[promisee{workload, r.Owner}]; ok {
		return now.Sub(last)
	}
	return now.Sub(l.opened)
}
