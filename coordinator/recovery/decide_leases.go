package recovery

import (
	"slices"
	"time"

	"drover/coordinator/record"
	"drover/coordinator/status"
	"drover/internal/model/lease"
)

// This file decides, for one leader, which leases are granted and which have expired. It reads no clock and does
// no I/O, so the simulator runs it too.
//
// Four rules keep a recovered workload from running twice:
//
//   - A leader grants a lease only after a majority has answered that there is no newer leader.
//   - A new leader waits the whole time from its election. A verdict is valid only in the term in which the lease ran out.
//   - The coordinators rely on a lease only after the host has confirmed that it enforces it. The host enforces it until
//     they have recorded its removal.
//   - A lease that guarantors can renew has expired only once they have revoked it too; see lease.Guarantors.

// LeaseTable is one leader's state of the leases. Its times are from that leader's monotonic clock. The caller serialises
// all calls, and reads the clock after it has taken its lock.
type LeaseTable struct {
	term    uint64
	since   time.Time
	granted map[string]time.Time // by workload
	revoked map[string]uint64    // the lease's ID, by workload
}

// NewLeaseTable returns the table of a leader that has just been elected. An earlier leader may have granted any lease
// until now.
func NewLeaseTable(term uint64, now time.Time) *LeaseTable {
	return &LeaseTable{term: term, since: now, granted: map[string]time.Time{}, revoked: map[string]uint64{}}
}

// Leads reports whether a majority of the voters was still in this leader's term. terms are their replies, including
// the leader's own.
func (t *LeaseTable) Leads(terms []uint64, voters int) bool {
	agree := 0
	for _, term := range terms {
		if term == t.term {
			agree++
		}
	}
	return agree > voters/2
}

// Answer grants, releases or denies a host's claim. The caller must verify its leadership after the claim arrived, and
// read w after that.
func (t *LeaseTable) Answer(w record.Workload, host string, c lease.Claim, now time.Time) lease.Answer {
	switch {
	case w.Owner != host || w.Epoch != c.Epoch || w.Life == record.Lost:
		return lease.Answer{}
	case w.Lease == nil:
		return lease.Answer{Released: true}
	case t.Revoked(w):
		return lease.Answer{}
	}
	t.granted[w.Name] = now
	return lease.Answer{ID: w.Lease.ID, For: w.Lease.For}
}

// Fallback returns whom the host of a granted lease asks while no leader answers, or nil. hosts are the record's.
func (t *LeaseTable) Fallback(l lease.Lease, hosts map[string]record.Host) *lease.Fallback {
	if len(l.Guarantors.Current()) == 0 {
		return nil
	}
	f := &lease.Fallback{Term: t.term, Guarantors: map[string]string{}}
	for _, name := range l.Guarantors.Hosts {
		f.Guarantors[name] = hosts[name].Address // a removed host has none, and makes no promise
	}
	return f
}

// Appointment returns the change that gives a lease the wanted guarantors, or nil. A confirmed lease gets them only when
// its host claims the present ID, so that the host knows of no others than the present and the former ones.
func (t *LeaseTable) Appointment(w record.Workload, c lease.Claim, wanted []string) record.Change {
	if l := w.Lease; !slices.Equal(wanted, l.Guarantors.Current()) && (!l.Confirmed || c.Holds == l.ID) {
		return record.LeaseReissue{Name: w.Name, ID: l.ID, Guarantors: &lease.Guarantors{Hosts: wanted}}
	}
	return nil
}

// LeaseConfirmation returns the change to record for a granted claim, or nil.
func LeaseConfirmation(w record.Workload, c lease.Claim, watchdog time.Duration) record.Change {
	if l := w.Lease; c.Holds == l.ID && (!l.Confirmed || l.Watchdog != watchdog || l.Guarantors.Changing()) {
		return record.LeaseConfirm{Name: w.Name, ID: l.ID, Watchdog: watchdog}
	}
	return nil
}

// Granted returns the latest time at which a workload's lease may have been granted.
func (t *LeaseTable) Granted(name string) time.Time {
	if at, ok := t.granted[name]; ok {
		return at
	}
	return t.since
}

// Due returns the time by which a workload's tree has certainly stopped, unless its lease is renewed. ok is false if it
// has no confirmed lease.
func (t *LeaseTable) Due(w record.Workload) (at time.Time, ok bool) {
	if w.Lease == nil || !w.Lease.Confirmed {
		return at, false
	}
	return t.Granted(w.Name).Add(w.Lease.Wait()), true
}

// Revoke returns the proof that a workload's lease has expired, or nil if it has not. A revoked lease is never granted
// again.
func (t *LeaseTable) Revoke(w record.Workload, now time.Time) *record.Expiry {
	if due, ok := t.Due(w); !ok || now.Before(due) {
		return nil
	}
	t.revoked[w.Name] = w.Lease.ID
	return &record.Expiry{ID: w.Lease.ID, Term: t.term}
}

// Revoked says whether a workload's present lease was revoked.
func (t *LeaseTable) Revoked(w record.Workload) bool {
	return w.Lease != nil && t.revoked[w.Name] == w.Lease.ID
}

// AwaitsBoot reports whether a lost workload is left to its host for the time being: that is shutting down or has
// booted, and will start it on newer files than any restore point has. It gets as long as a lease lasts, also
// if the clock has been set back since.
func AwaitsBoot(w record.Workload, now time.Time) bool {
	return w.Life == record.Lost && w.End.Restarts() && !w.Protection.HoldOutput && now.Sub(w.Since).Abs() < max(w.Protection.Lease, 2*status.ReportDelay)
}
