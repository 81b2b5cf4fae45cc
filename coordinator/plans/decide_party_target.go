package plans

import (
	"cmp"
	"maps"
	"slices"

	"drover/coordinator/api"
	"drover/coordinator/placement"
	"drover/internal/model/reason"
	"drover/internal/model/workload"
)

// Limits on the doctor's concurrent checks for one plan.
const (
	checksPerHost = 8
	maxChecks     = 128
)

// chooseForAll sets the target of a party that has not begun, or else says why there is none. It reports whether that
// reason lasts.
func (d *decision) chooseForAll(p *party) (lasting bool) {
	q := d.questionForAll(p)
	if q.Exclude[anywhere] != "" {
		return true
	}
	var whyNot string
	var transient bool
	if p.to == anywhere {
		p.target = cmp.Or(d.earlierChoice(p, q), d.bestHost(q))
		if p.target != "" {
			return false
		}
		whyNot, transient = d.fleet.WhyNot(q)
	} else {
		rejection, fits := d.fleet.Host(p.to).Fit(q)
		if fits {
			p.target = p.to
			return false
		}
		whyNot, transient = rejection.String(), rejection.Passing
	}
	p.noTarget = reason.New(reason.NoHostFits, "no host can take it with all that it may need or serve: %s", whyNot).WithCommand(SplitAdvice)
	return !transient
}

// questionForAll asks for a host that takes all heads of a party, one after the other.
func (d *decision) questionForAll(p *party) placement.Question {
	largest := slices.MinFunc(p.heads, func(a, b int) int { return largestFirst(d.workloadAt(a), d.workloadAt(b)) })
	all := d.question(d.plan.Items[largest], d.workloadAt(largest))
	all.Exclude, all.Mates = map[string]string{}, nil
	others := -workload.Rebuilt(d.workloadAt(largest).Status.Memory())
	for _, i := range p.heads {
		for _, w := range d.setAt(i) {
			q := d.question(d.plan.Items[i], w)
			maps.Copy(all.Exclude, q.Exclude)
			all.Tried = append(all.Tried, q.Tried...)
			all.With = append(all.With, q.With...)
			all.Mates = append(all.Mates, q.Mates...)
			all.Rules.Apart = cmp.Or(all.Rules.Apart, q.Rules.Apart)
			others += workload.Rebuilt(w.Status.Memory())
		}
	}
	all.Memory += others
	if all.Lean > 0 {
		all.Lean += others
	}
	return all
}

// earlierChoice returns the host for which the doctor has begun to check a party, if that still suits it. The best host
// changes with every heartbeat.
func (d *decision) earlierChoice(p *party, q placement.Question) string {
	hosts := []string{p.checkedOn}
	for _, i := range p.heads {
		hosts = append(hosts, d.s.Seen[d.plan.Items[i].Workload].Target)
	}
	for _, name := range slices.Compact(hosts) {
		h := d.fleet.Host(name)
		if _, fits := h.Fit(q); fits && !h.Cordoned && !slices.Contains(q.Tried, name) {
			return name
		}
	}
	return ""
}

// bestHost returns the best host, even if it is busy, or "".
func (d *decision) bestHost(q placement.Question) string {
	c := d.fleet.Choose(q)
	if c.Now != "" && d.hangs(c.Soon) {
		return c.Now
	}
	return cmp.Or(c.Soon, c.Now)
}

// claim keeps room on a party's target for the heads that are yet to go.
func (d *decision) claim(p *party) {
	c := Claim{Host: p.target}
	for _, i := range p.heads {
		for _, w := range d.setAt(i) {
			c.Workloads = append(c.Workloads, w.Name)
			c.Memory += workload.Rebuilt(w.Status.Memory())
		}
	}
	p.claimed = c.Memory
	d.countClaim(c)
	d.do(c)
}

func (d *decision) countClaim(c Claim) {
	h := d.fleet.Host(c.Host)
	h.Reserved += c.Memory
	h.Workloads += len(c.Workloads)
	for _, name := range c.Workloads {
		d.expected[name] = c.Host
	}
}

// withParty is named for a head whose party has a target.
func (d *decision) withParty(p *party, q placement.Question) (to string, why reason.Reason, transient bool) {
	h := d.fleet.Host(p.target)
	if h.Cordoned && p.to == anywhere {
		return "", reason.New(reason.HostCordoned, "%s has been cordoned", h.Name).WithCommand("drover uncordon %s", h.Name), false
	}
	h.Reserved -= p.claimed // that room is the head's own
	defer func() { h.Reserved += p.claimed }()
	q.Only = nil
	return d.named(p.target, q)
}

// unchecked returns the heads that the doctor must accept for a party's target before the first one goes.
func (d *decision) unchecked(p *party) []int {
	if p.begun || len(p.heads) < 2 {
		return nil
	}
	return slices.DeleteFunc(slices.Clone(p.heads), func(i int) bool { return d.s.Seen[d.plan.Items[i].Workload].Target == p.target })
}

// check has the doctor check the parties that have not begun.
func (d *decision) check() {
	running := len(d.s.Checking)
	for _, p := range d.parties {
		if p.checkedOn != "" && p.checkedOn != p.target {
			continue
		}
		heads := p.unchecked
		doubtful := slices.DeleteFunc(slices.Clone(heads), func(i int) bool { return len(d.refused[d.plan.Items[i].Workload]) == 0 })
		if len(doubtful) > 0 { // what one host has refused, the next probably refuses too
			heads = doubtful
		}
		for _, i := range heads[:min(len(heads), checksPerHost)] {
			item, w := d.plan.Items[i], d.workloadAt(i)
			delayed := d.s.Now.Before(d.s.Delayed[Move{w.Name, p.target}].Until)
			if d.s.Checking[w.Name] != "" || delayed || w.Migration != "" || w.Status.End.Restarts() || running >= maxChecks {
				continue
			}
			running++
			d.do(Check{api.PlanItem{Workload: w.Name, To: p.target, Options: item.Options}})
		}
	}
}

// awaitChecks says why a head waits for the doctor.
func (d *decision) awaitChecks(p *party, i int) reason.Reason {
	if delay, ok := d.s.Delayed[Move{d.plan.Items[i].Workload, p.target}]; ok {
		return delay.Why
	}
	return reason.New(reason.WaitsForDoctor, "the doctor first checks all services of %s that may need each other", p.from)
}
