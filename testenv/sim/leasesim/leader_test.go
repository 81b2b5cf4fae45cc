package leasesim

import (
	"cmp"
	"time"

	"drover/coordinator/record"
	"drover/coordinator/recovery"
	"drover/internal/model/lease"
)

// leader is one term of a coordinator. It goes on with the record that it last saw when another has been elected.
type leader struct {
	w      *world
	term   uint64
	rate   int
	clock  time.Time // monotonic: it stops while the machine is suspended
	asleep time.Duration
	table  *recovery.LeaseTable
	sees   record.Workload
	busy   bool // with a recovery
}

// elect has two of the three voters choose a new leader.
func (w *world) elect() {
	l := &leader{w: w, term: max(w.terms[0], w.terms[1]) + 1, rate: w.rate(), sees: w.workload()}
	l.clock = time.Unix(w.Int64N(1e9), 0)
	l.table = recovery.NewLeaseTable(l.term, l.clock.Add(step)) // it ticks once more in this step
	absent := w.IntN(3)
	w.terms[(absent+1)%3], w.terms[(absent+2)%3] = l.term, l.term
	w.leaders = append(w.leaders, l)
}

func (l *leader) hear(h *host, c lease.Claim, reply func(lease.Answer)) {
	w := l.w
	if l != w.leader() {
		w.tried["deposed leader is asked"]++
	}
	if w.now < l.asleep || !l.table.Leads(w.terms[:], len(w.terms)) {
		return
	}
	w.later(30, func() { // the voters' answers are under way
		if l.table.Revoked(l.sees) {
			w.note(h.name, "denied while revoked")
		}
		a := l.table.Answer(l.sees, h.name, c, l.clock)
		if a.ID != 0 {
			a.Fallback = l.table.Fallback(*l.sees.Lease, w.record.Hosts)
			appointment := l.table.Appointment(l.sees, c, w.pointHostsBut(h.name))
			if change := cmp.Or(appointment, recovery.LeaseConfirmation(l.sees, c, h.watchdog)); change != nil {
				w.later(4, func() { _ = w.apply(change) })
			}
		}
		w.later(10, func() { reply(a) })
	})
}

func (l *leader) tick() {
	w := l.w
	if w.now < max(l.asleep, w.outage) {
		return
	}
	if l.clock = l.clock.Add(step * time.Duration(l.rate) / 1000); l.busy || !l.sees.Auto() {
		return
	}
	expiry := l.table.Revoke(l.sees, l.clock)
	if expiry == nil && (l.sees.Life != record.Lost || recovery.AwaitsBoot(l.sees, w.wall.Add(w.now))) {
		return
	}
	to := w.hosts[w.IntN(len(w.hosts))]
	if to.name == l.sees.Owner || !to.talks() || expiry == nil && !w.relinquishes(l.sees) {
		return
	}
	l.busy = true
	if expiry == nil || l.sees.Lease.Guarantors == nil {
		l.decide(l.sees, to, expiry)
		return
	}
	sees := l.sees
	l.revoke(sees, func(idle map[string]time.Duration) {
		revoked, _ := sees.Lease.Outwaited(idle)
		expiry.Revoked = &lease.Guarantors{Hosts: revoked}
		if !sees.Lease.Guarantors.StoppedBy(revoked) { // the record must refuse the verdict
			w.note(sees.Owner, "still promised")
			w.later(2, func() { _ = w.apply(record.LeaseReissue{Name: name, ID: expiry.ID}) })
		}
		l.decide(sees, to, expiry)
	})
}

// decide proposes the recovery.
func (l *leader) decide(sees record.Workload, to *host, expiry *record.Expiry) {
	w := l.w
	verdict := record.WorkloadRecover{Name: name, Epoch: sees.Epoch, To: to.name, Expiry: expiry}
	w.later(2, func() {
		if l.busy = l != w.leader(); w.apply(verdict) == nil {
			w.note(to.name, "recovered")
			w.taken(sees, expiry)
		} else {
			w.note(to.name, "verdict refused")
		}
	})
	if expiry != nil && !w.calm && w.IntN(3) == 0 { // it takes the proposal for failed
		w.later(2, func() { _ = w.apply(record.LeaseReissue{Name: name, ID: expiry.ID}) })
	}
}
