package fleet

import (
	"time"

	"drover/internal/model/reason"
	workerapi "drover/worker/api"
)

const (
	// SettledAfter is how long a worker must be the only one to report for its host before its report of a tree's exit
	// is recorded.
	SettledAfter = 4 * time.Second
	// aloneAfter and unknownAfter are how long the remaining machine is distrusted after two have reported for one
	// host. aloneAfter applies if it was trusted before. Any other needs unknownAfter, because it may be the clone
	// while the real host runs without a network.
	aloneAfter, unknownAfter = 30 * time.Second, 10 * time.Minute
)

// instances distinguishes the workers that report for one host. A restarted worker replaces its predecessor, which then
// stays silent. Two workers that alternate are two machines: someone has booted a clone of the host, and neither is
// trusted.
type instances struct {
	now      instance
	since    time.Time              // since when it has been the only one
	last     time.Time              // its last report
	before   map[instance]time.Time // others, and when they spoke last
	returns  int                    // how often one of them spoke again
	believed string                 // boot id of the last that was settled
}

// instance is one run of a worker.
type instance struct {
	boot    string
	started time.Time
}

// hear records a report by the worker with these facts. settled is true if it has been the only one for a while.
func (s *instances) hear(f workerapi.HostFacts, at time.Time) (settled bool) {
	who := instance{f.Boot, f.Started.UTC()}
	if s.before == nil {
		s.before, s.now, s.since = map[instance]time.Time{}, who, at
	}
	if who != s.now {
		if _, again := s.before[who]; again {
			s.returns++
		}
		s.before[s.now] = s.last
		s.now, s.since = who, at
		delete(s.before, who)
	}
	s.last = at
	for other, spoke := range s.before {
		if at.Sub(spoke) > unknownAfter {
			delete(s.before, other)
		}
	}
	if wait := s.distrust(); wait > 0 && at.Sub(s.since) >= wait {
		s.returns = 0
		clear(s.before)
	}
	settled = s.distrust() == 0 && at.Sub(s.since) >= SettledAfter
	if settled {
		s.believed, s.returns = who.boot, 0
	}
	return settled
}

// distrust returns how long the latest worker must be the only one before it is trusted, or 0 if there is no doubt. It
// tolerates two reappearances of a replaced worker, which one late report of an ended worker can cause.
func (s *instances) distrust() time.Duration {
	switch {
	case s.returns < 3:
		return 0
	case s.now.boot == s.believed:
		return aloneAfter
	}
	return unknownAfter
}

// twoMachines returns the reason for a host under whose name two machines report.
func twoMachines(host string) reason.Reason {
	return reason.New(reason.HostDoubled, "two machines speak as host %s: one is a copy of the other, and neither is believed", host).
		WithCommand("turn the copy off; to keep it as a host of its own, remove its state directory and join it under another name")
}
