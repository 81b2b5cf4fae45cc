package sim

import (
	"drover/coordinator/record"
	"drover/coordinator/services"
	"drover/internal/model/migration"
	"drover/internal/model/restart"
	"drover/internal/model/workload"
)

// start is an order to restore the workload, as coordinator's order and settle: the record has given it to the host
// before. One that withdraws asks what came of an earlier one, and has it refused if it still comes.
type start struct {
	lead      *leader
	to        *host
	epoch     migration.Epoch
	withdraws bool
	from      string          // the side that has the restore point; "" if it is from a checkpoint, or what came of it is asked
	known     int             // the newest point that was known when the order was given
	continues bool            // the tree that was stopped there is to go on
	again     bool            // a tree is to be started on the files that are there
	said      workload.Status // what the host has answered
	failed    bool            // it was refused
}

// operatorRestores is drover restore, of a workload that does not live by the record, on some host.
func (w *world) operatorRestores() {
	wl, l, h := w.state.Workloads[name], w.lead, w.hosts[w.draw(3)]
	if wl.Migration != "" || l.starts || !h.heeds() || wl.Vouched() && l.silentFor(w.hostOf(wl.Owner)) > 0 {
		return
	}
	for _, other := range w.hosts { // they are asked first, as far as they answer
		if p := &other.place; other.serves() && p.state != gone && p.state != "" && p.state != exited && (p.state != fenced || other == h) {
			return
		}
	}
	if wl.Life != record.Started { // else the record refuses
		for _, other := range w.hosts { // docs/systemd.md: who restores an adopted workload elsewhere masks its service first
			other.armed, other.masked = false, true
		}
	}
	if !w.services || w.hasEnded(wl) {
		w.takeFrom(wl, h, func() { w.restoreOn(wl, h) })
	}
}

// restoreOn gives the workload to a host, and has it restored there from a checkpoint.
func (w *world) restoreOn(wl record.Workload, h *host) {
	l := w.lead
	if w.apply(l, record.WorkloadRaise{Name: name, Epoch: wl.Epoch, Owner: h.name}) != nil {
		return
	}
	w.hit(restored)
	w.say("operator", "restores the workload on %s at epoch %d", h.name, wl.Epoch+1)
	l.starts = true
	w.net.send(&message{kind: order, to: h, start: &start{lead: l, to: h, epoch: wl.Epoch + 1}})
}

// ordered is an order's arrival: worker/service' Restore and Withdraw, and the answer.
func (h *host) ordered(s *start) {
	w, p := h.w, &h.place
	if !h.heeds() {
		s.lost(w)
		return
	}
	if s.from != "" && w.chance(60) {
		w.cover.try(pointHostDied)
		w.inject.hostDies(h)
		s.lost(w)
		return
	}
	h.bury()
	switch alive := p.state != gone && p.state != "" && p.state != exited; {
	case s.withdraws && w.services && p.state == running && p.restart.Last != nil && p.epoch+1 == s.epoch: // its supervisor was faster
		w.cover.turn(startWithdrawn)
		p.epoch = s.epoch
	case s.withdraws:
		if w.services && h.follower.restartState().Armed() && p.epoch+1 < s.epoch && !h.follower.retire(restart.Relinquished) { // it was not the last owner
			break
		}
		if (p.epoch < s.epoch || p.epoch == s.epoch && p.state == gone) && (!alive || p.state == fenced) {
			p.epoch = s.epoch + 1
		}
	case s.again:
		s.failed = !h.follower.startAgain(s.epoch)
	case s.continues && p.state == fenced && s.epoch > p.epoch:
		h.follower.service.RequestRearm()
		h.writes()
		p.state, p.epoch, p.tree.frozen, p.tree.fenced, p.tree.stopped = running, s.epoch, false, false, false
		w.cover.try(treeContinued)
		w.say(h.name, "lets its tree go on at epoch %d", s.epoch)
	case alive || s.continues || s.epoch < p.epoch || w.services && !h.follower.prepareRestore() || w.chance(300) || s.from != "" && !h.restoreFrom(s):
		s.failed = true
		w.hit(restoreRefused)
		if s.from != "" {
			w.cover.try(recoveryRefused)
		}
		w.say(h.name, "refuses to restore the workload at epoch %d", s.epoch)
	default:
		*p = place{state: running, epoch: s.epoch, boot: h.boot, keeper: true, tree: &tree{alive: true, filled: true}}
		h.disk.files, h.disk.safe = true, true // those that it finds there are its own from now on
		h.follower.restored()
		w.check.excuse, w.check.finished = "", false // it lives again, as it was asked to
		w.say(h.name, "restores the workload at epoch %d", s.epoch)
	}
	if !h.worker {
		s.lost(w)
		return
	}
	s.said = h.status()
	w.check.instant()
	w.net.send(&message{kind: ordered, start: s})
}

// answered takes in what came of an order. One that was refused is withdrawn, too: what the record is told must be the
// end of it.
func (s *start) answered(w *world) {
	wl := w.state.Workloads[name]
	switch {
	case s.lead.gone || s.lead != w.lead:
		return // nobody takes its word any more
	case s.failed:
		s.ask(w)
		return
	}
	s.lead.starts = false
	if wl.Epoch != s.epoch || wl.Life != record.Starting {
		return
	}
	if change := services.Settled(wl, s.said); w.apply(s.lead, change) == nil {
		now := w.state.Workloads[name]
		w.say("log", "the workload is %s on %s at epoch %d", now.Life, now.Owner, now.Epoch)
	}
}

// lost says that nobody will hear what came of an order.
func (s *start) lost(w *world) {
	switch {
	case s.lead.gone || s.lead != w.lead:
	case s.withdraws:
		s.lead.starts = false // the next heartbeat asks again
	default:
		w.hit(restoreLost)
		if s.from != "" {
			w.cover.try(recoveryLost)
		}
		s.ask(w)
	}
}

// ask withdraws an order of which nobody knows what came, or that was refused.
func (s *start) ask(w *world) {
	w.net.send(&message{kind: order, to: s.to, start: &start{lead: s.lead, to: s.to, epoch: s.epoch, withdraws: true}})
}

// settleStart is coordinator's settleStarts, on a host's heartbeat.
func (w *world) settleStart(h *host) {
	wl, l := w.state.Workloads[name], w.lead
	if wl.Owner != h.name || wl.Life != record.Starting || wl.Before == nil || l.starts {
		return
	}
	l.starts = true
	s := start{lead: l, to: h, epoch: wl.Epoch}
	s.ask(w)
}

// status is what a host lists of the workload.
func (h *host) status() workload.Status {
	if !h.place.listed() {
		return workload.Status{}
	}
	st := workload.Status{Name: name, Epoch: h.place.epoch, State: h.place.shown()}
	if h.w.services {
		h.follower.describe(&st)
	}
	return st
}

// shown returns the state that a status has, "" if there is no status.
func (p *place) shown() workload.State {
	switch {
	case p.state == running:
		return workload.Running
	case p.state == migrating:
		return workload.Migrating
	case p.state == fenced:
		return workload.Fenced
	case p.state == exited && p.lost:
		return workload.Lost
	case p.state == exited:
		return workload.Exited
	}
	return ""
}
