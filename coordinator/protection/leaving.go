package protection

import (
	"slices"
	"time"

	"drover/coordinator/node"
	"drover/coordinator/record"
	"drover/internal/model/reason"
)

// A drain stops waiting for a workload's points after maxFailures failed transfers, or when nothing has been under way
// for idleAtMost. The leader still tries to move them.
const (
	maxFailures = 3
	idleAtMost  = 2 * time.Minute
)

// departure tracks the transfer of a workload's points away from a cordoned host.
type departure struct {
	busy     time.Time // when something was last under way for them
	failures int
	why      string // of the last failure
}

// stuck says why nobody should wait for the points any longer, or "".
func (d departure) stuck(now time.Time) string {
	switch {
	case d.failures >= maxFailures:
		return d.why
	case now.Sub(d.busy) > idleAtMost:
		return "its host has taken no order to send its points elsewhere"
	}
	return ""
}

// stored is the leader's latest assessment of the restore points on a host.
type stored struct {
	checked          bool     // the host was cordoned at the time of the assessment
	leaving, staying []string // workloads
	why              string   // of a hand-over that fails
	unexplained      []string
	protects         map[string]bool // the workloads of other hosts whose points it has
}

// surveyLocked sums up the points on each host.
func (p *protections) surveyLocked(v View) {
	before := p.departures
	p.departures, p.stored = map[Call]departure{}, map[string]stored{}
	for host, h := range v.Hosts {
		s := stored{checked: h.Cordoned, protects: map[string]bool{}}
		for _, kept := range v.Unexplained(host) {
			s.unexplained = append(s.unexplained, kept.Workload)
		}
		for _, name := range v.Leaving(host) {
			call := Call{Do: Move, Host: host, Workload: name}
			d, w := before[call], v.Workloads[name]
			if d.busy.IsZero() || w.Migration != "" && v.Hosts[w.Owner].Silent == 0 || p.busy.Taken(host+" "+name) {
				d.busy = v.Now
			}
			if p.departures[call] = d; d.stuck(v.Now) == "" {
				s.leaving = append(s.leaving, name)
			} else {
				s.why = d.stuck(v.Now)
			}
			if s.why == "" {
				s.why = d.why
			}
		}
		for _, kept := range h.Points {
			w := v.Workloads[kept.Workload]
			s.protects[kept.Workload] = w.Owner != host && w.Explains(host, kept)
			if h.Cordoned && !slices.Contains(s.leaving, kept.Workload) && v.Needs(host, kept) {
				s.staying = append(s.staying, kept.Workload)
			}
		}
		p.stored[host] = s
	}
}

// protectors returns the hosts whose points of a workload would outlast its owner.
func (p *protections) protectors(name string) (hosts []string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for host, s := range p.stored {
		if s.protects[name] {
			hosts = append(hosts, host)
		}
	}
	return hosts
}

// movedLocked counts a failed transfer of points away from a host. It does nothing if err is nil.
func (p *protections) movedLocked(call Call, err error) {
	if d, ok := p.departures[call]; ok && err != nil {
		d.failures, d.why = d.failures+1, node.Short(err.Error())
		p.departures[call] = d
	}
}

func (pr *Protector) storedOn(h record.Host) stored {
	p := &pr.protections
	p.mu.Lock()
	s := p.stored[h.Name]
	p.mu.Unlock()
	if !h.Cordoned {
		s.leaving, s.staying = nil, nil
	} else if !s.checked {
		for _, kept := range pr.fleet.Report(h.Name).Facts.Points {
			s.leaving = append(s.leaving, kept.Workload)
		}
	}
	return s
}

// HostReasons returns the problems with a host's restore points: points that are damaged, that have yet to leave the
// host or cannot leave, or that belong to no recorded protection, and a lack of space.
func (pr *Protector) HostReasons(h record.Host) (all []reason.Reason) {
	all = damageReasons(h.Name, pr.fleet.Report(h.Name).Facts.Points, pr.reported)
	s, because := pr.storedOn(h), ""
	if s.why != "" {
		because = ": " + s.why
	}
	if len(s.leaving) > 0 {
		why := reason.New(reason.WaitsForPoints, "restore points of %s are yet to go from %s to other hosts%s", node.Listed(s.leaving), h.Name, because).
			WithCommand("drover list points %s shows where they are", s.leaving[0])
		why.Since = h.CordonAt
		all = append(all, why)
	}
	if len(s.staying) > 0 {
		if because == "" {
			because = ": no other host can keep them"
		}
		why := reason.New(reason.PointsStay, "restore points of %s stay on %s%s", node.Listed(s.staying), h.Name, because).
			WithCommand("drover ok-to-stop %s says whether it can go down", h.Name)
		why.Since = h.CordonAt
		all = append(all, why)
	}
	if len(s.unexplained) > 0 {
		all = append(all, unexplained(h.Name, s.unexplained))
	}
	if facts := pr.fleet.Report(h.Name).Facts; facts.PointsFull && len(facts.Points) > 0 {
		all = append(all, reason.New(reason.PointsFull, "host %s has no room for more restore points, and deletes older ones", h.Name).
			WithCommand("free some disk on %s, or raise points_limit in its worker.yaml", h.Name))
	}
	return all
}

func unexplained(host string, names []string) reason.Reason {
	return reason.New(reason.PointsUnexplained, "host %s has restore points of %s, for which the record has no protection; they are kept",
		host, node.Listed(names)).
		WithCommand("drover help take-over says how to use those of a lost cluster, and drover help rm how to delete them")
}
