package sim

import (
	"slices"
	"time"

	"drover/coordinator/api"
	"drover/coordinator/protection"
	"drover/coordinator/record"
	"drover/internal/model/restart"
	"drover/internal/model/safety"
	workerapi "drover/worker/api"
)

// heeds says whether a host hears the coordinators, and they it.
func (h *host) heeds() bool { return h.serves() && !h.cut }

// disaster is what befalls hosts of a protected workload, and what people do about it.
func (in *injector) disaster() {
	w := in.w
	h := w.hosts[w.draw(3)]
	if w.draw(2) == 1 {
		h = w.hostOf(w.state.Workloads[name].Owner)
	}
	switch w.draw(8) {
	case 0:
		w.wait(time.Duration([]int{2, 6, 12, 20}[w.draw(4)]) * time.Second)
	case 1:
		if h.up {
			w.cover.try(hostRebooted)
			in.hostDies(h)
			w.notice()
		}
	case 2:
		in.burn(h)
	case 3:
		if h.serves() {
			h.cut, h.apart = true, w.draw(3) > 0
			w.cover.try(hostCut)
			w.say(h.name, "is cut off, from other hosts too: %t", h.apart)
			w.notice()
		}
	case 4:
		if h.cut {
			w.say(h.name, "is reached again")
			h.cut, h.apart = false, false
		}
	case 5:
		w.operatorTidies()
	default:
		w.operatorRecovers()
	}
}

// notice may let as much time pass as it takes somebody to notice that a host is silent, and to do something about it.
func (w *world) notice() {
	if after := w.draw(4); after > 1 {
		w.wait(time.Duration(after*after*2) * time.Second)
		w.operatorRecovers()
	}
}

// wait lets that much time pass, in which hosts are heard of.
func (w *world) wait(d time.Duration) {
	for end := w.now + d; w.now < end && w.check.broken == nil; {
		w.pass(time.Second)
	}
}

// burn takes a host for good, with its disk. It may not have a part in a migration: docs/architecture.md says
// what becomes of those.
func (in *injector) burn(h *host) {
	w := in.w
	for _, other := range w.hosts {
		for _, s := range other.sessions {
			if !s.Ended() {
				return
			}
		}
		if other.burnt || other.place.state == migrating || other.place.state == reserved {
			return
		}
	}
	if !h.up || w.state.Workloads[name].Migration != "" {
		return
	}
	in.hostDies(h)
	w.cover.try(hostBurnt)
	w.say(h.name, "will not come back")
	h.burnt, h.journal.records, h.journal.torn, h.store, h.disk, h.place, h.wrongly = true, nil, nil, store{}, disk{}, place{}, false
	h.unit, h.follower.service = unit{}, restart.Service{}
}

// operatorRecovers is drover recover, of a workload that is lost or may be.
func (w *world) operatorRecovers() {
	wl, l := w.state.Workloads[name], w.lead
	owner := w.hostOf(wl.Owner)
	silent := w.silent(wl.Owner)
	if l.starts || w.check.finished {
		return
	}
	var o api.RecoverOptions
	if silent && (!owner.up || !w.calm && w.draw(2) == 1) { // who looks at the machine knows; others believe what they say
		o.Off, o.Reason = owner.name, "it is dark"
	}
	proof, err := protection.ProofOf(wl, silent, o.Off)
	switch {
	case err != nil || proof == protection.Lives:
		return
	case proof == protection.Vouched && owner.heeds():
		w.cover.try(wordRefused)
		return
	case proof == protection.Vouched && protection.SendsPoints(wl, l.newestPoint(), l.silentFor(owner), begin.Add(w.now)) != nil:
		w.cover.try(wordRefused)
		w.say("operator", "is told that %s sends points: it is not off", owner.name)
		return
	}
	points, known := l.pointsOf()
	if len(points) == 0 {
		return
	}
	from, err := protection.ChoosePoint(wl, points, o, func(host string) int64 { return int64(w.hostOf(host).index) })
	if err != nil || !w.mayStart(w.hostOf(from.Host)) {
		return
	}
	if unheard := l.unheard(); protection.NoNewer(wl, from, o, unheard) != nil {
		w.cover.try(newerAwaited)
		if !slices.ContainsFunc(unheard, func(u protection.Unheard) bool { return w.hostOf(u.Host).burnt }) {
			return
		}
		w.say("operator", "accepts the older point on %s", from.Host)
		o.Point = from.Time
	}
	if w.check.chosenPoint(from, !o.Point.IsZero()); w.check.broken != nil {
		return
	}
	vouched := proof == protection.Vouched
	w.takeFrom(wl, w.hostOf(from.Host), func() { w.recoverFrom(wl, from, known, o, vouched) })
}

// chosenPoint checks the point that a recovery has chosen.
func (ck *checker) chosenPoint(from api.Point, named bool) {
	h := ck.w.hostOf(from.Host)
	p := h.store.sides[slices.Index([]string{"a", "b"}, from.Dir)].point
	if err := safety.NoNewerUnheard(h.observed(p, true), ck.w.points(ck.w.lead.reaches), named); err != nil {
		ck.breaks("%v", err)
	}
}

// recoverFrom records a recovery and orders its restore. known is the newest point that a host has reported.
func (w *world) recoverFrom(wl record.Workload, from api.Point, known int, o api.RecoverOptions, vouched bool) {
	l, owner, copies := w.lead, w.hostOf(wl.Owner), w.check.copies()
	change := record.WorkloadRecover{Name: name, Epoch: wl.Epoch, To: from.Host, Point: from.Time, PointEpoch: from.Epoch, Asked: !o.Point.IsZero()}
	if vouched {
		change.Off, change.Reason = o.Off, o.Reason
	}
	if t := owner.place.tree; vouched && (t != nil && t.alive || w.services && owner.up) {
		w.cover.try(wordWrong)
		owner.wrongly, owner.line = true, w.line
	}
	if w.apply(l, change) != nil {
		return
	}
	stays := w.services && from.Host == wl.Owner // that host refuses if its supervisor was faster
	if err := safety.ProvenDead(copies.list(), wl.Owner, vouched || owner.wrongly); err != nil && !stays {
		w.check.breaks("%v", err)
	}
	if owner.declaredOff = owner.declaredOff || vouched; vouched && !owner.up {
		w.cover.try(wordTrue)
	}
	if w.state.Workloads[name].FilesUnsure {
		w.cover.turn(filesUnsure)
	}
	if wl.Recovery != nil && wl.Recovery.Failed {
		w.cover.try(triedAgain)
	}
	w.say("operator", "recovers the workload from %s on %s at epoch %d, on a word: %t", wl.Owner, from.Host, wl.Epoch+1, vouched)
	l.starts = true
	message := &message{kind: order, to: w.hostOf(from.Host), start: &start{lead: l, to: w.hostOf(from.Host), epoch: wl.Epoch + 1, from: from.Dir, known: known}}
	w.net.send(message)
	if w.chance(100) {
		w.cover.try(recoveryRepeated)
		again := *message
		w.net.send(&again)
	}
}

// newestPoint is coordinator's presence.newestPoint.
func (l *leader) newestPoint() *api.NewestPoint {
	var out *api.NewestPoint
	wl := l.w.state.Workloads[name]
	for i, h := range l.w.hosts {
		for _, k := range l.heard[i].kept {
			if (h.name != wl.Owner || wl.Ended()) && (out == nil || k.Compare(workerapi.KeptPoints{Epoch: out.Epoch, Newest: out.Time}) > 0) {
				out = &api.NewestPoint{Time: k.Newest, Epoch: k.Epoch, Hosts: []string{h.name}}
			}
		}
	}
	return out
}

// mayStart is coordinator's noOther: hosts that answer have no tree that lives, and the one that is to start it has not
// even a stopped one.
func (w *world) mayStart(target *host) bool {
	for _, h := range w.hosts {
		if p := &h.place; h.heeds() && p.state != gone && p.state != "" && p.state != exited && (p.state != fenced || h == target) {
			return false
		}
	}
	return true
}

// restoreFrom takes the point that an order to start the workload names. It fails if it is whole no more.
func (h *host) restoreFrom(s *start) bool {
	w, i := h.w, 0
	if s.from == "b" {
		i = 1
	}
	p := h.store.sides[i].point
	if p == nil {
		return false
	}
	if err := safety.NotBefore(p.made, s.known); err != nil {
		w.check.breaks("%v", err)
	}
	w.lines = append(w.lines, line{parent: p.line, from: p.made})
	w.line = len(w.lines) - 1
	w.cover.try(recovered)
	return true
}

// replied is what a host does about the reply to its heartbeat.
func (h *host) replied(superseded bool) {
	w, t := h.w, h.place.tree
	wl := w.state.Workloads[name]
	if superseded && h.place.state == running { // worker/service' Superseded
		if w.services && wl.Owner == h.name && !h.declaredOff {
			w.check.breaks("%s fences the tree of its own service, and nobody has declared it off", h.name)
		}
		w.cover.try(treeFenced)
		w.say(h.name, "fences its tree: the workload is %s's", w.state.Workloads[name].Owner)
		h.place.state, h.place.id, h.place.role, h.place.hold = fenced, "", "", nil
		t.frozen, t.fenced = true, true
	}
	if m := w.state.Migrations[wl.Migration]; w.services && (superseded && !h.follower.superseded() || h.wrongly && m.Target == h.name) {
		return // a later reply is about it
	}
	h.wrongly = false
	c := w.check.copies()
	if err := safety.Yields(c.list(), h.name, w.state.Workloads[name].Owner); err != nil {
		w.check.breaks("%v", err)
	}
}

// wrongly lists hosts that somebody has wrongly said to be off, and that have not been heard of since.
func (ck *checker) wrongly() (all []string) {
	for _, h := range ck.w.hosts {
		if h.wrongly {
			all = append(all, h.name)
		}
	}
	return all
}

// protect lets those act who have to do with a protected workload.
func (w *world) protect() {
	if w.calm {
		if w.operatorTidies(); !w.services || w.tendService() {
			w.operatorRecovers()
		}
	}
	w.lead.protect()
	for _, h := range w.hosts {
		h.takePoint()
	}
}

// operatorTidies is what people do about what is left of a workload: they let a tree go on whose host was taken for
// dead for nothing, remove one that lives elsewhere, and remove a host that will not come back.
func (w *world) operatorTidies() {
	wl := w.state.Workloads[name]
	owner := w.hostOf(wl.Owner)
	if wl.Migration != "" || w.lead.starts {
		return
	}
	if wl.Ended() && owner.heeds() && owner.place.state == fenced && w.apply(w.lead, record.WorkloadRaise{Name: name, Epoch: wl.Epoch, Owner: owner.name}) == nil {
		w.say("operator", "lets the tree on %s go on", owner.name)
		w.lead.starts = true
		w.net.send(&message{kind: order, to: owner, start: &start{lead: w.lead, to: owner, epoch: wl.Epoch + 1, continues: true}})
		return
	}
	for _, h := range w.hosts {
		if h != owner && h.heeds() && h.place.state == fenced && (w.calm || owner.heeds() && owner.place.state == running) {
			w.say("operator", "removes the stopped tree on %s", h.name)
			h.unit.stop()
			h.vacate(h.place.epoch)
		}
	}
	if _, member := w.state.Hosts[owner.name]; owner.burnt && member && w.lead.silentFor(owner) > 0 {
		if w.apply(w.lead, record.HostRemove{Name: owner.name, Off: true}) == nil {
			w.cover.try(hostRemoved)
			w.say("operator", "removes %s, which is off", owner.name)
		}
	}
}

// recoverable says whether the workload does not live and could be started from a point.
func (ck *checker) recoverable() error {
	if !ck.w.protected {
		return nil
	}
	c := ck.copies()
	return safety.Recovered(c.list(), ck.w.points(func(h *host) bool { return h.up }), ck.finished)
}
