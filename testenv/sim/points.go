package sim

import (
	"errors"
	"slices"
	"time"

	"drover/coordinator/api"
	"drover/coordinator/protection"
	"drover/coordinator/services"
	"drover/internal/model/migration"
	"drover/internal/model/retention"
	"drover/internal/model/safety"
	"drover/internal/model/workload"
	workerapi "drover/worker/api"
)

// point is a restore point.
type point struct {
	epoch  migration.Epoch
	time   time.Time // by the clock of the host that it was taken on
	source string
	made   int           // its place in the order in which points were taken
	line   int           // of the tree
	order  uint64        // that it was taken under
	at     time.Duration // when, in truth
}

// line is what trees do from a start to the next recovery. Points of another line that are newer than the one it was
// started from are of a past that was given up.
type line struct{ parent, from int }

// store is what a host keeps of the workload's points, as worker/points' Store: two sides, of which
// the older one becomes the next point.
type store struct {
	sides [2]side
	next  stage // what is to be done yet with the newest point
	to    int   // its side
}

// side is one of the two copies.
type side struct {
	point *point // nil if it is not whole
	safe  bool   // it is on the disk, and known there for whole
}

type stage uint8

const (
	settled stage = iota
	unsafe
	alone // the other side does not have it yet
)

func (s *store) newest() int {
	a, b := s.sides[0], s.sides[1]
	switch {
	case b.point == nil || a.point == b.point && a.safe:
		return 0
	case a.point == nil || a.point == b.point:
		return 1
	case a.point.as("").Compare(b.point.as("")) > 0:
		return 0
	}
	return 1
}

// goOn does the next step with a point that has come: it is put on the disk, then the other side gets it.
func (s *store) goOn() {
	switch other := &s.sides[1-s.to]; s.next {
	case unsafe:
		s.sides[s.to].safe, s.next = true, alone
	case alone:
		*other, s.next = side{point: s.sides[s.to].point}, settled
	}
}

// restarts leaves what a worker finds that starts.
func (s *store) restarts() {
	for i := range s.sides {
		if !s.sides[i].safe {
			s.sides[i].point = nil
		}
	}
	s.next = settled
}

func (p *point) as(dir string) workerapi.Point {
	return workerapi.Point{Workload: name, Epoch: p.epoch, Source: p.source, Time: p.time, Dir: dir, Order: p.order}
}

// guard is what a host does for the workload that runs there, as worker/points' Guard.
type guard struct {
	order  protection.Order
	number uint64
	next   time.Duration
	newest time.Time
}

// takePoint takes a point if it is time for one, and sends it.
func (h *host) takePoint() {
	w, g, p := h.w, h.guard, &h.place
	switch {
	case g == nil || !h.serves() || w.now < g.next:
		return
	case p.state != running && p.state != migrating:
		h.guard = nil
		return
	case p.state == migrating || !p.tree.runs() || !h.follower.pin():
		return
	}
	w.made++
	taken := &point{epoch: g.order.Epoch, time: h.clock().Add(time.Duration(w.made)), source: h.name, made: w.made, line: w.line, order: g.number, at: w.now}
	if h.wrongly {
		taken.line = h.line
	}
	g.next = w.now + g.order.Every
	for _, to := range g.order.To {
		if !h.apart {
			w.net.send(&message{kind: sent, to: w.hostOf(to.Host), point: taken})
		}
	}
}

// keep takes in a point. One that comes late has lost its connection, and so has one that was not there whole when its
// source went down.
func (h *host) keep(p *point) {
	w, s := h.w, &h.store
	if !h.serves() || !w.hostOf(p.source).up {
		return
	}
	for s.next != settled { // it waits for its turn
		s.goOn()
	}
	newest := s.newest()
	if has := s.sides[newest].point; has != nil && (has.epoch > p.epoch || has.source == p.source && has.made >= p.made) {
		return
	}
	to := 1 - newest
	s.sides[to] = side{}
	if w.chance(100) {
		w.cover.try(pointCut)
		w.say(h.name, "point %d breaks off", p.made)
		return
	}
	w.cover.try(pointKept)
	w.say(h.name, "keeps point %d of %s at epoch %s", p.made, p.source, p.epoch)
	s.sides[to].point, s.to, s.next = p, to, unsafe
	if g := w.hostOf(p.source).guard; g != nil {
		g.newest = p.time
	}
}

// heard is what a leader has heard of a host.
type heard struct {
	ever   bool
	at     time.Duration
	status workload.Status
	kept   []workerapi.KeptPoints
}

// hear takes in a heartbeat. superseded says that the host's tree must not run.
func (l *leader) hear(h *host) (superseded bool) {
	h.bury()
	now := heard{ever: true, at: l.w.now, status: h.status()}
	if g := h.guard; g != nil {
		now.status.Points = &workload.Points{Every: g.order.Every, Newest: g.newest, Order: g.number}
	}
	if p := h.store.sides[h.store.newest()].point; p != nil {
		now.kept = []workerapi.KeptPoints{{Workload: name, Epoch: p.epoch, Newest: p.time, Count: 1, Order: p.order}}
	}
	l.heard[h.index] = now
	wl := l.state.Workloads[name]
	return services.Outlived(wl, l.state.Migrations[wl.Migration], h.name, now.status)
}

// silence is coordinator's.
const silence = 5 * time.Second

// silentFor is coordinator's presence.silentFor.
func (l *leader) silentFor(h *host) time.Duration {
	last := l.since
	if l.heard[h.index].ever {
		last = l.heard[h.index].at
	}
	if d := l.w.now - last; d > silence {
		return d
	}
	return 0
}

// view is what deciding about points rests on; its maps are used again.
func (l *leader) view() protection.View {
	w := l.w
	if l.hosts == nil {
		l.hosts, l.status, l.orders = make(map[string]protection.Host, 3), map[string]workload.Status{}, map[string]protection.Order{}
	}
	clear(l.hosts)
	clear(l.status)
	v := protection.View{Now: begin.Add(w.now), Workloads: w.state.Workloads, Hosts: l.hosts, Status: l.status, Told: l.orders}
	for i, h := range w.hosts {
		if _, member := w.state.Hosts[h.name]; !member {
			continue
		}
		said := &l.heard[i]
		host := protection.Host{Name: h.name, Address: h.name + ":1", Silent: l.silentFor(h), DiskFree: int64(10 + i), Points: said.kept}
		if said.ever {
			host.Heard = begin.Add(said.at)
		}
		v.Hosts[h.name] = host
	}
	wl := w.state.Workloads[name]
	if st := l.heard[w.hostOf(wl.Owner).index].status; st.Name == name && st.Epoch == wl.Epoch {
		v.Status[name] = st
	}
	return v
}

// protect has hosts told each second which points to take and to keep, as coordinator's protectWorkloads.
func (l *leader) protect() {
	w := l.w
	if w.now < l.nextProtect {
		return
	}
	l.nextProtect = w.now + time.Second
	v := l.view()
	if v.Early() {
		return
	}
	actions, _ := protection.Next(v)
	for _, a := range actions {
		if a.Do == protection.Note {
			_ = w.apply(l, a.Change) // the next round decides anew
			continue
		}
		h := w.hostOf(a.Host)
		pause := &l.pauses[h.index]
		if a.Do == protection.Begin {
			pause = &l.pauses[len(w.hosts)]
		}
		if w.now < *pause {
			continue
		}
		*pause = w.now + 5*time.Second
		if a.Do == protection.Drop {
			l.checkDrop(h)
		}
		a.Order.At, a.Order.Until = v.Now, v.Now.Add(24*time.Hour)
		if a.Change != nil && w.apply(l, a.Change) != nil {
			continue
		}
		w.net.send(&message{kind: tell, to: h, lead: l, order: &a, number: l.checkOrder(a)})
	}
}

// checkOrder checks an order to take points, and returns its number.
func (l *leader) checkOrder(a protection.Action) uint64 {
	recorded := l.w.state.Workloads[name].Points
	var hosts []string
	for _, on := range recorded.All() {
		hosts = append(hosts, on.Host)
	}
	for _, to := range a.Order.Hosts() {
		if err := safety.Recorded(hosts, to); err != nil {
			l.w.check.breaks("%v", err)
		}
	}
	if recorded == nil {
		return 0
	}
	return recorded.Order
}

// told is an order about points, carried out by its host.
func (h *host) told(m *message) {
	w := h.w
	if !h.heeds() {
		return
	}
	switch m.order.Do {
	case protection.Begin:
		if h.guard != nil && m.number < h.guard.number {
			return
		}
		w.say(h.name, "is told to take points at epoch %s", m.order.Order.Epoch)
		h.guard = &guard{order: m.order.Order, number: m.number, next: w.now}
		if !w.chance(w.inject.perOp) { // else the answer is lost
			m.lead.orders[name], m.lead.pauses[len(w.hosts)] = m.order.Order, 0
		}
	case protection.Drop:
		w.cover.try(pointsDropped)
		w.say(h.name, "is told to drop its points")
		h.store = store{}
	}
}

// points returns all whole points that are not of a past that was given up. lives says which hosts do.
func (w *world) points(lives func(*host) bool) (all []safety.Point) {
	for _, h := range w.hosts {
		for _, s := range h.store.sides {
			if s.point != nil && w.stands(s.point) {
				all = append(all, h.observed(s.point, lives(h)))
			}
		}
	}
	return all
}

// observed returns a point on the host as the rules see it.
func (h *host) observed(p *point, lives bool) safety.Point {
	return safety.Point{Host: h.name, Made: p.made, Whole: true, Lives: lives, Epoch: uint64(p.epoch), Order: p.order, Age: h.w.now - p.at}
}

// stands says whether a point is of the past of what the workload is now.
func (w *world) stands(p *point) bool {
	until := p.made
	for at := w.line; at >= 0; at = w.lines[at].parent {
		if p.line == at && p.made <= until {
			return true
		}
		until = w.lines[at].from
	}
	return false
}

// checkDrop checks an order to drop a host's points, by what the leader knows of hosts.
func (l *leader) checkDrop(h *host) {
	w := l.w
	before := w.points(func(h *host) bool { return l.silentFor(h) == 0 })
	for _, other := range w.hosts { // one that has just burnt is not silent yet
		if other.burnt && l.silentFor(other) == 0 && len(l.heard[other.index].kept) > 0 {
			before = append(before, safety.Point{Host: other.name, Whole: true, Lives: true})
		}
	}
	var now []safety.Point
	for _, p := range before {
		if p.Host != h.name {
			now = append(now, p)
		}
	}
	until := w.state.Workloads[name].Points.On(h.name).Until
	err := errors.Join(safety.PointKept(before, now), safety.DroppedOnOrder(h.name, !until.IsZero() && !until.After(begin.Add(w.now))))
	if kept := l.heard[h.index].kept; err == nil && len(kept) > 0 && kept[0].Epoch < w.state.Workloads[name].Epoch && !w.anyBurnt() {
		err = safety.LastOutlives(before, now, retention.Grace(true))
	}
	if err != nil {
		w.check.breaks("%v", err)
	}
}

func (w *world) anyBurnt() bool {
	return slices.ContainsFunc(w.hosts, func(h *host) bool { return h.burnt })
}

// checkUnknown checks what a leader would do whose record lacks the workload, as after the loss of all coordinators.
func (l *leader) checkUnknown() error {
	if !l.w.protected {
		return nil
	}
	v := l.view()
	v.Workloads, v.Told = nil, nil
	actions, _ := protection.Next(v)
	for _, a := range actions {
		if a.Do == protection.Drop {
			return safety.DroppedOnOrder(a.Host, false)
		}
	}
	return nil
}

// unheard are the members that may have points and do not answer, as coordinator's PointsOf finds them.
func (l *leader) unheard() (all []protection.Unheard) {
	wl := l.w.state.Workloads[name]
	for _, h := range l.w.hosts {
		u := protection.Unheard{Host: h.name}
		if kept := l.heard[h.index].kept; len(kept) > 0 {
			u.Said = kept[0]
		}
		if _, member := l.w.state.Hosts[h.name]; member && !l.reaches(h) && (u.Said.Workload != "" || wl.Points.On(h.name).Host != "") {
			all = append(all, u)
		}
	}
	return all
}

func (l *leader) reaches(h *host) bool { return l.silentFor(h) == 0 && h.heeds() }

// pointsOf is coordinator's: the points on hosts that answer.
func (l *leader) pointsOf() (all []api.Point, known int) {
	for _, h := range l.w.hosts {
		if len(l.heard[h.index].kept) == 0 && l.w.state.Workloads[name].Points.On(h.name).Host == "" || !l.reaches(h) {
			continue
		}
		for i, s := range h.store.sides {
			if s.point == nil {
				continue
			}
			all = append(all, api.Point{Host: h.name, Point: s.point.as([]string{"a", "b"}[i])})
			if l.w.stands(s.point) {
				known = max(known, s.point.made)
			}
		}
	}
	return all, known
}

// protection is that of a schedule.
func (w *world) protection() {
	wl := w.state.Workloads[name]
	wl.Protection = &api.Protection{Every: []time.Duration{time.Second, 5 * time.Second}[w.draw(2)], Copies: 1 + w.draw(2)}
	w.state.Workloads[name] = wl
	w.protected, w.lines = true, []line{{parent: -1}}
	for _, h := range w.hosts { // docs/systemd.md: the old host does not start a protected service
		h.armed, h.masked = false, true
	}
	w.hosts[0].place.tree.service = false
	w.inject.perStep = max(w.inject.perStep, 60)
	w.cover.protected++
}
