package record

import (
	"time"

	"drover/internal/model/lease"
)

// Auto says whether the workload is to be recovered without a person.
func (w Workload) Auto() bool { return w.Protection != nil && w.Protection.Lease > 0 }

// leaseFor returns the lease that w has from now on. A new epoch or length gives a new lease, which its host must
// confirm. A migration's source keeps its lease until the verdict, and the target gets one when the migration ends. A
// service keeps its lease while its manager restarts it.
func (s *State) leaseFor(w Workload) *lease.Lease {
	switch l := w.Lease; {
	case !w.Auto() || w.Life != Started && !(w.Life == Exited && w.End.Restarts() && w.Spec.Traits().Restarts):
		return nil
	case l != nil && l.Epoch == w.Epoch && l.For == w.Protection.Lease:
		return l
	case w.Migration != "" || w.Life != Started:
		return nil
	}
	next := &lease.Lease{ID: s.nextLeaseID(), Epoch: w.Epoch, For: w.Protection.Lease}
	if w.Lease != nil && w.Lease.Epoch == w.Epoch {
		next.Guarantors = w.Lease.Guarantors.Settled()
	}
	return next
}

// nextLeaseID returns a number that no earlier command has used.
func (s *State) nextLeaseID() uint64 { return s.Index + 1 }

// changeLease applies change to a workload's lease. It fails unless the current lease has the given ID.
func (s *State) changeLease(name string, id uint64, change func(*lease.Lease)) error {
	w := s.Workloads[name]
	if w.Lease == nil || w.Lease.ID != id {
		return conflict("%s has no lease %d", name, id)
	}
	l := *w.Lease
	change(&l)
	w.Lease = &l
	s.put(w)
	return nil
}

// LeaseConfirm records that a workload's host enforces its lease, and asks no former guarantors.
type LeaseConfirm struct {
	Name     string        `json:"name"`
	ID       uint64        `json:"id"`
	Watchdog time.Duration `json:"watchdog_ns,omitempty"`
}

func (LeaseConfirm) kind() Type        { return TypeLeaseConfirm }
func (c LeaseConfirm) subject() string { return c.Name }

func (c LeaseConfirm) apply(s *State, _ meta) error {
	return s.changeLease(c.Name, c.ID, func(l *lease.Lease) {
		l.Confirmed, l.Watchdog = true, c.Watchdog
		l.Guarantors = l.Guarantors.Settled()
	})
}

// LeaseReissue gives a lease a new ID, so that it can be granted again after the leader has revoked it. A recovery that
// rests on the old ID is refused from then on.
type LeaseReissue struct {
	Name string `json:"name"`
	ID   uint64 `json:"id"`
	// Guarantors, unless nil, replaces the lease's by its Hosts, which the owner confirms by the new ID. If the lease is
	// confirmed, the owner must have claimed it under its present ID.
	Guarantors *lease.Guarantors `json:"guarantors,omitempty"`
}

func (LeaseReissue) kind() Type        { return TypeLeaseReissue }
func (r LeaseReissue) subject() string { return r.Name }

func (r LeaseReissue) apply(s *State, _ meta) error {
	return s.changeLease(r.Name, r.ID, func(l *lease.Lease) {
		l.ID = s.nextLeaseID()
		if r.Guarantors == nil {
			return
		}
		next := lease.Guarantors{Hosts: r.Guarantors.Hosts}
		if l.Confirmed {
			next.Former = l.Guarantors.Current()
		}
		l.Guarantors = &next
	})
}

// Expiry is a leader's statement that a lease has expired and that it will not grant it again.
type Expiry struct {
	ID   uint64 `json:"id"`
	Term uint64 `json:"term"` // in any other term another leader may have granted it
	// Revoked has, as its Hosts, the guarantors that have revoked the lease, and whose last promise has ended.
	Revoked *lease.Guarantors `json:"revoked,omitempty"`
}

// proves returns an error unless e is about w's current lease, from the current Raft term, and has its guarantors' word.
// Only then does the expiry prove that w's tree has stopped.
func (e Expiry) proves(w Workload, c meta) error {
	switch {
	case w.Lease == nil || w.Lease.ID != e.ID:
		return conflict("%s has no lease %d", w.Name, e.ID)
	case e.Term != c.term:
		return conflict("the lease of %s ran out in term %d, and may have been renewed since", w.Name, e.Term)
	case !w.Lease.Guarantors.StoppedBy(e.Revoked.Current()):
		return conflict("the guarantors of %s may still renew its lease", w.Name)
	}
	return nil
}
