package plans

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"drover/coordinator/api"
	"drover/coordinator/placement"
	"drover/internal/model/migration"
	"drover/internal/model/reason"
	"drover/internal/model/workload"
)

const (
	// workAhead is for how long a link should have work: until the next decision, and the doctor's inspection after it.
	workAhead = 2 * time.Second
	// maxPerHost bounds the moves of a host's link; so do twice its processors.
	maxPerHost = 16
	// settlesWithin is how long after its verdict a move is expected to give memory back. One that hangs is not.
	settlesWithin = 30 * time.Second
)

// sharedLink is the traffic of all running moves in one direction of a host's network link.
type sharedLink struct {
	moves  int   // that have not ended
	copies int   // those of them that have no verdict yet
	left   int64 // bytes that they have yet to send
}

// flight is a move under way.
type flight struct {
	w              *api.Workload
	source, target string
	ours           bool           // of the plan that decides
	m              *api.Migration // nil while it is being admitted
}

func (f flight) copying() bool { return f.m == nil || !f.m.Phase.Decided() }

// left estimates how many bytes the move has yet to send.
func (d *decision) left(f flight) int64 {
	all := f.w.Status.RSS + d.s.Files[f.w.Name]
	switch {
	case f.m == nil || f.m.Phase == migration.Admitted:
		return all
	case f.m.Phase != migration.Copying:
		return 0
	}
	p := &f.m.Progress
	if len(p.Rounds) > 0 {
		return int64(p.PagesLeft) * api.PageSize
	}
	return max(int64(p.PagesLeft)*api.PageSize, all-api.Sent(p.PagesSent, p.WireBytes))
}

// traffic tracks all running moves, whether a plan or a person started them.
type traffic struct {
	own, all sharedLink
	out, in  map[string]sharedLink
	byGroup  map[string][]flight
	shorts   map[string]int     // by source: short moves that have no verdict yet
	speeds   map[string]float64 // by source, once asked for
	bound    map[string]string  // by workload: the target of its move that has no verdict yet
}

func newTraffic() traffic {
	return traffic{
		out: map[string]sharedLink{}, in: map[string]sharedLink{}, byGroup: map[string][]flight{},
		shorts: map[string]int{}, speeds: map[string]float64{}, bound: map[string]string{},
	}
}

func (d *decision) speedFrom(host string) float64 {
	if d.speeds[host] == 0 {
		d.speeds[host] = d.s.links.from(d.fleet.Host(host).Host)
	}
	return d.speeds[host]
}

func (l sharedLink) with(f flight, left int64) sharedLink {
	if l.moves++; f.copying() {
		l.copies++
		l.left += left
	}
	return l
}

// count adds a move to the traffic, and to what placement knows of its target.
func (d *decision) count(f flight) {
	left := d.left(f)
	d.all, d.out[f.source], d.in[f.target] = d.all.with(f, left), d.out[f.source].with(f, left), d.in[f.target].with(f, left)
	if f.ours {
		d.own = d.own.with(f, left)
	}
	if f.w.Group != "" {
		d.byGroup[f.w.Group] = append(d.byGroup[f.w.Group], f)
	}
	h, memory := d.fleet.Host(f.target), f.w.Status.Memory()
	if f.copying() {
		d.bound[f.w.Name] = f.target
		h.Workloads++
		if d.short(f.w) {
			d.shorts[f.source]++
		}
	}
	if f.m == nil || f.m.Phase == migration.Admitted || f.copying() && h.LastSeen.Before(entered(f.m, migration.Copying)) {
		h.Reserved += workload.MemoryNeed(memory) // later the target's own figures know of it
	}
	if f.copying() || d.s.Now.Sub(ended(f.m)) < settlesWithin {
		h.Returning += workload.MemoryNeed(memory) - workload.Rebuilt(memory)
	}
	h.Copies, h.Full = d.in[f.target].copies, d.full(h, d.in[f.target], d.plan.Spec.PerTarget, d.s.links.into(f.target))
}

// countEnded notes the memory that a move has given back since its target's last heartbeat.
func (d *decision) countEnded(m *api.Migration) {
	if d.s.Now.Sub(ended(m)) >= settlesWithin {
		return
	}
	if h := d.fleet.Host(m.Target); h.LastSeen.Before(ended(m)) {
		memory := d.workload(m.Workload).Status.Memory()
		if h.Returning += workload.MemoryNeed(memory); m.Phase == migration.Done {
			h.Returning -= workload.Rebuilt(memory)
		}
	}
}

// full says whether a link takes no further move of this plan now.
func (d *decision) full(h *placement.Host, l sharedLink, limit int, speed float64) bool {
	switch {
	case !d.plan.Spec.ByLinks:
		return l.moves >= limit
	case l.copies < defaultPerHost: // one move alone leaves the link idle between its rounds
		return false
	}
	return l.copies >= mostCopies(h) || float64(l.left) >= speed*workAhead.Seconds()
}

func mostCopies(h *placement.Host) int { return max(defaultPerHost, min(2*h.Facts.CPUs, maxPerHost)) }

// planFull says which limit keeps the plan from beginning any move; it has no code if none does.
func (d *decision) planFull() reason.Reason {
	switch spec := &d.plan.Spec; {
	case !spec.ByLinks && d.own.moves >= spec.Parallel:
		return d.waitsForTurn("the plan moves %d at once", spec.Parallel)
	case d.all.copies >= cmp.Or(d.s.Limit, api.MaxMoving):
		d.awaited[anyMove] = true
		return d.waitsForTurn("the fleet moves %d at once", cmp.Or(d.s.Limit, api.MaxMoving)).WithCommand("drover plan limit")
	}
	return reason.Reason{}
}

// heldBack says which rule of its group or limit of its host a workload waits for; it has no code if there is none.
func (d *decision) heldBack(w *api.Workload) reason.Reason {
	if limit, others := d.s.Groups[w.Group].Moving, d.byGroup[w.Group]; limit > 0 && len(others) >= limit {
		d.awaited[Concern{Group: w.Group}] = true
		return d.groupFull(w.Group, limit, others)
	}
	h := d.fleet.Host(w.Owner)
	beside := d.short(w) && d.shorts[w.Owner] < shortAtOnce && d.out[w.Owner].copies < mostCopies(h)
	if beside || !d.full(h, d.out[w.Owner], d.plan.Spec.PerSource, d.speedFrom(w.Owner)) {
		return reason.Reason{}
	}
	d.awaited[Concern{Source: w.Owner}] = true
	if d.plan.Spec.ByLinks {
		return d.waitsForTurn("the link of %s is busy with other moves", w.Owner)
	}
	return d.waitsForTurn("the plan moves %d at once away from %s", d.plan.Spec.PerSource, w.Owner)
}

// groupFull says which moves of its group a workload waits for, and when the first of them is expected to end.
func (d *decision) groupFull(group string, limit int, others []flight) reason.Reason {
	var names []string
	var until time.Time
	for _, f := range others {
		names = append(names, f.w.Name)
		if end := d.expectedEnd(f); end.After(d.s.Now) && (until.IsZero() || end.Before(until)) {
			until = end
		}
	}
	slices.Sort(names)
	why := d.waitsForTurn("group %s moves %d at once, and is moving %s", group, limit, strings.Join(names[:min(len(names), 5)], ", "))
	why.Code, why.Until = reason.WaitsForGroup, until
	return why
}

// expectedEnd estimates when the probation of a move will be over.
func (d *decision) expectedEnd(f flight) time.Time {
	probation := migration.DefaultProbation
	if f.m != nil {
		probation = cmp.Or(f.m.Options.Probation, probation)
	}
	if !f.copying() {
		return ended(f.m).Add(probation)
	}
	speed := d.speedFrom(f.source) / float64(d.out[f.source].copies)
	if f.m != nil && f.m.Options.Bandwidth > 0 {
		speed = min(speed, float64(f.m.Options.Bandwidth))
	}
	return d.s.Now.Add(sending(d.left(f), speed) + probation + time.Second).Truncate(time.Second)
}

// sending returns how long it takes to send bytes at speed, capped at a year.
func sending(bytes int64, speed float64) time.Duration {
	return time.Duration(min(float64(bytes)/speed, 365*24*3600) * float64(time.Second))
}
