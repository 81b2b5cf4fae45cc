package protection

import (
	"maps"
	"time"

	"drover/coordinator/record"
	"drover/internal/model/workload"
)

const (
	// A point host that still answers is replaced once it has been full, or has failed to store points, for troubleLasts.
	// The shorter heldTroubleLasts applies to workloads with held output, whose clients wait meanwhile.
	troubleLasts, heldTroubleLasts = 20 * time.Second, 5 * time.Second
	// troubleHolds is how long a host that failed to store points is excluded from storing the workload's points.
	troubleHolds = 10 * time.Minute
	// firstCheckAfter delays a new leader's first check of the point hosts, so that recoveries have priority for the
	// doctor.
	firstCheckAfter = time.Minute
)

// trouble is a point host's inability to store a workload's points.
type trouble struct {
	since, last time.Time // when the leader first and last saw it
	failures    int       // the owner's count of failures when the trouble began
	refusal     Refusal
}

// watchLocked updates p.troubles for the hosts that are supposed to store points.
func (p *protections) watchLocked(v View) {
	if p.troubles == nil {
		p.troubles = map[candidate]trouble{}
	}
	for name, order := range v.Told {
		w, said := v.Workloads[name], v.Status[name].Points
		if w.Protection == nil || order.Epoch != w.Epoch || said == nil {
			continue
		}
		for _, host := range order.Hosts() {
			of := candidate{name, host, w.Epoch}
			if t, has := p.troubles[of].next(w, v.Hosts[host], said, v.Now); has {
				p.troubles[of] = t
			} else {
				delete(p.troubles, of)
			}
		}
	}
	maps.DeleteFunc(p.troubles, func(of candidate, t trouble) bool {
		return v.Workloads[of.workload].Epoch != of.epoch || v.Now.Sub(t.last) > troubleHolds
	})
}

// next returns the new state of a host's trouble with storing restore points. has is false if the host has none.
// Silence does not count as trouble, because it has its own timeout.
func (t trouble) next(w record.Workload, h Host, said *workload.Points, now time.Time) (_ trouble, has bool) {
	failed, failing := said.Failing[h.Name]
	if h.Silent > 0 || !failing && !h.Full {
		return t, false
	}
	if t.last = now; t.since.IsZero() {
		t.since, t.failures = now, failed.Count
	}
	lasts := troubleLasts
	if w.Protection.HoldOutput {
		lasts = heldTroubleLasts
	}
	switch {
	case now.Sub(t.since) < lasts:
	case h.Full:
		t.refusal = Refusal{Why: "has no room for more", Mend: "free some disk on " + h.Name + ", or raise its points_limit", Stores: true}
	case failed.Count != t.failures:
		t.refusal = Refusal{Why: "stores none: " + failed.Why, Mend: "fix that on " + h.Name, Stores: true}
	}
	return t, true
}

// machine has the facts of a host whose change makes the doctor check the host again.
type machine struct {
	started time.Time // when its worker started
	criu    string
	unfit   bool
}

func (pr *Protector) machine(host string) machine {
	facts := pr.fleet.Report(host).Facts
	return machine{facts.Started.UTC(), facts.Engine.Version, facts.Engine.Unfit != ""}
}

// dueLocked returns the point hosts of running workloads that the doctor should check, because their last result is
// missing or has expired. A result expires early if the host's machine facts have changed.
func (pr *Protector) dueLocked(v View) (all []candidate) {
	p := &pr.protections
	if p.opinions == nil {
		p.opinions = map[candidate]opinion{}
	}
	for name, order := range v.Told {
		w := v.Workloads[name]
		if w.Protection == nil || w.Migration != "" || order.Epoch != w.Epoch || v.Status[name].State != workload.Running ||
			v.Hosts[w.Owner].Silent > 0 {
			continue
		}
		for _, host := range order.Hosts() {
			of := candidate{name, host, w.Epoch}
			switch o, checked := p.opinions[of]; {
			case v.Hosts[host].Silent > 0:
			case w.Protection.HoldOutput && o.refusals == 0 && (!checked || o.of == pr.machine(host)):
				p.opinions[of] = opinion{until: v.Now.Add(opinionHolds), of: pr.machine(host)} // no check: clients would wait while the doctor inspects the tree
			case !checked && v.Now.Sub(pr.fleet.Since) > firstCheckAfter, checked && v.Now.After(o.until):
				all = append(all, of)
			case checked && (o.of != pr.machine(host) || o.lacks != (Refusal{}) && o.revision != w.Spec.Revision):
				o.until = v.Now
				p.opinions[of] = o
			}
		}
	}
	return all
}
