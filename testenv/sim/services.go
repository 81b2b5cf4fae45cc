package sim

import (
	"slices"
	"syscall"
	"time"

	"drover/coordinator/protection"
	"drover/coordinator/record"
	"drover/coordinator/services"
	"drover/internal/model/safety"
	"drover/internal/model/workload"
)

// serviceProfile makes the workload a unit, or a command with a restart policy. Most are protected.
func (w *world) serviceProfile() {
	w.protection()
	w.mostMove = 3
	wl, a := w.state.Workloads[name], w.hosts[0]
	if w.draw(3) == 0 {
		wl.Protection = nil
	}
	if w.policy = []workload.Restart{"", "", workload.Always, workload.OnFailure}[w.draw(4)]; w.policy == "" {
		w.isUnit, a.unit = true, unit{enabled: true, tree: a.place.tree}
		wl.Spec.Kind, wl.Spec.Command, wl.Spec.Find.Unit = workload.Adopt, nil, name
	}
	wl.Spec.Restart = w.policy
	w.state.Workloads[name] = wl
	w.say("", "a service: unit %t, restart policy %q, protected %t", w.isUnit, w.policy, wl.Protection != nil)
	a.writes()
}

// serviceTurn is what befalls a service, and what people do to it.
func (w *world) serviceTurn() {
	h := w.hostOf(w.state.Workloads[name].Owner)
	if w.state.Workloads[name].Life == record.Starting && w.draw(2) == 1 { // the new owner is given up before it has answered
		w.inject.hostDies(h)
		for n := 0; w.lead.starts && n < 10; n++ {
			w.progress()
		}
		w.wait(2 * silence)
		w.operatorRecovers()
		return
	}
	if w.draw(4) == 3 {
		h = w.hosts[w.draw(3)]
	}
	switch w.draw(12) {
	case 0, 1:
		h.restartUnit()
	case 2, 3, 4:
		w.serviceEnds(h)
	case 5:
		w.heartbeat(h)
	case 6:
		if h.unit.enabled && !h.startUnit() && h.up && h.unit.disarmed {
			w.cover.turn(startRefused)
		}
	case 7:
		w.shutDown(h)
	case 8:
		w.operatorStarts()
	case 9:
		w.operatorStops(w.draw(2) == 1)
	case 10:
		w.operatorRestores()
	default:
		w.inject.hostDies(h)
		h.workerStarts()
	}
}

// living returns the tree that lives on a host, whether or not the worker knows it.
func (h *host) living() *tree {
	if t := h.unit.tree; t != nil && t.alive {
		return t
	}
	if t := h.place.tree; t != nil && t.alive {
		return t
	}
	return nil
}

// serviceEnds ends a tree: it crashes, finishes, or is stopped through systemd. A fenced one is killed.
func (w *world) serviceEnds(h *host) {
	t := h.living()
	if t == nil || !t.runs() && h.place.state != fenced {
		return
	}
	w.hitHost(treeDied, h)
	t.alive = false
	switch how := w.draw(5); {
	case how == 3 && t.filled:
		t.code = new(int)
	case how == 4 && t == h.unit.tree:
		t.signal, h.place.rests = int(syscall.SIGTERM), true
	default:
		t.signal = int(syscall.SIGSEGV)
	}
	w.say(h.name, "the tree ends, signal %d", t.signal)
	switch w.draw(4) {
	case 1:
		h.restartUnit()
	case 2:
		w.actOnEnd(h)
	}
}

// actOnEnd has somebody act on the end of a tree just before its supervisor does, which is too rare by chance.
func (w *world) actOnEnd(h *host) {
	if !h.serves() || h.place.state != running || h.place.tree.alive {
		return
	}
	h.follower.recordExit()
	if w.heartbeat(h); w.draw(2) == 1 {
		h.cut, h.apart = true, true
		w.say(h.name, "is cut off")
		for end := w.now + 2*silence; w.now < end; w.now += time.Second { // its supervisor's delay is longer
			for _, other := range w.hosts {
				w.heartbeat(other)
			}
		}
	}
	[]func(){w.operatorRecovers, w.operatorRestores, w.operatorStarts}[w.draw(3)]()
	if w.draw(2) == 1 {
		h.restartUnit()
	}
}

// shutDown begins an orderly shutdown: the tree ends, and the worker may still tell. The host goes down later.
func (w *world) shutDown(h *host) {
	if t := h.living(); t != nil && t.runs() {
		w.say(h.name, "shuts down")
		h.shutsDown, t.alive, t.signal = true, false, int(syscall.SIGTERM)
	}
}

// hearService lets the leader act on a service's status: at once, and perhaps again when that is out of date.
func (w *world) hearService(h *host) {
	st, l := h.status(), w.lead
	w.confirmStart(h, st)
	if !w.chance(w.inject.perOp) && (st.End == nil || !w.chance(200)) {
		return
	}
	w.net.errand(func() {
		if wl := w.state.Workloads[name]; l == w.lead && wl.Owner == h.name {
			if change := services.News(wl, st, l.clock()); change != nil && w.apply(l, change) == nil {
				w.cover.turn(lateNews)
				w.say("log", "late news of %s: %T", h.name, change)
			}
			w.confirmStart(h, st)
		}
	}, nil)
}

// confirmStart starts a workload whose owner asks for that after a boot.
func (w *world) confirmStart(h *host, st workload.Status) {
	if wl := w.state.Workloads[name]; wl.Owner == h.name && services.MayStart(wl, st) && w.startOnOwner() {
		w.cover.turn(startConfirmed)
	} else if st.AsksToStart && wl.Owner != h.name {
		w.cover.turn(startDenied)
	}
}

// startOnOwner orders the owner to start an ended workload, at a new epoch.
func (w *world) startOnOwner() bool {
	wl, l := w.state.Workloads[name], w.lead
	if l.starts || w.apply(l, record.WorkloadRaise{Name: name, Epoch: wl.Epoch, Owner: wl.Owner}) != nil {
		return false
	}
	h := w.hostOf(wl.Owner)
	w.say(l.name(), "has %s start the workload at epoch %d", h.name, wl.Epoch+1)
	l.starts = true
	w.net.send(&message{kind: order, to: h, start: &start{lead: l, to: h, epoch: wl.Epoch + 1, again: true}})
	return true
}

// operatorStarts is drover start.
func (w *world) operatorStarts() {
	if wl := w.state.Workloads[name]; wl.Ended() && !wl.FilesUnsure && w.hostOf(wl.Owner).heeds() && w.startOnOwner() {
		w.cover.turn(startedByHand)
	}
}

// operatorStops is drover stop, or drover restart.
func (w *world) operatorStops(again bool) {
	wl := w.state.Workloads[name]
	switch h := w.hostOf(wl.Owner); {
	case wl.Migration != "" || !h.heeds() || h.place.state == migrating:
	case again:
		w.cover.turn(restartedByHand)
		w.say("operator", "restarts the workload on %s", h.name)
		h.follower.restart()
	default:
		w.cover.turn(stoppedByHand)
		w.say("operator", "stops the workload on %s", h.name)
		h.follower.stop()
	}
}

// hasEnded reports whether the record's end lets another host have the workload without anybody's word.
func (w *world) hasEnded(wl record.Workload) bool {
	proof, err := protection.ProofOf(wl, w.silent(wl.Owner), "")
	if err != nil && wl.MayRestart() {
		w.cover.turn(armedAndSilent)
	}
	return err == nil && proof == protection.Ended
}

func (w *world) silent(host string) bool {
	_, member := w.state.Hosts[host]
	return member && w.lead.silentFor(w.hostOf(host)) > 0
}

// takeFrom calls give, which gives the workload to the host to, once its owner has relinquished it. A silent owner is
// not asked: the caller has a proof or a word.
func (w *world) takeFrom(wl record.Workload, to *host, give func()) {
	owner, l := w.hostOf(wl.Owner), w.lead
	_, member := w.state.Hosts[wl.Owner]
	if idle := !w.isUnit && !wl.MayRestart() && !wl.End.Restarts(); !w.services || !member || owner == to || idle || w.silent(wl.Owner) {
		give()
		return
	}
	l.starts = true
	answered := false
	end := func(relinquished bool) {
		if answered {
			return
		}
		if answered, l.starts = true, false; !relinquished || l != w.lead {
			w.say(l.name(), "does not take the workload from %s", owner.name)
			return
		}
		give()
	}
	w.net.errand(func() {
		relinquished := owner.heeds() && owner.follower.relinquish()
		w.net.errand(func() { end(relinquished) }, func() { end(false) })
	}, func() { end(false) })
}

// checkStarts holds a service to the rules of every instant. The owner may fall silent at any time, so an end that
// would then be a proof must be one that it cannot undo.
func (ck *checker) checkStarts(wrongly []string) {
	wl, able := ck.w.state.Workloads[name], ck.able()
	if err := safety.OnlyOwnerStarts(able, wl.Owner, wrongly); err != nil {
		ck.breaks("%v", err)
	}
	if !wl.Ended() || len(able) == 0 {
		return
	}
	if proof, err := protection.ProofOf(wl, true, ""); err == nil && proof == protection.Ended {
		if err := safety.EndStands(able, wl.Owner); err != nil {
			ck.breaks("%v", err)
		}
	}
}

// able lists the hosts that can start the service without an order, now or at their next boot.
func (ck *checker) able() (hosts []string) {
	for _, h := range ck.w.hosts {
		if h.unit.notice(); h.unit.free() || h.unit.scheduled && !h.shutsDown || !ck.w.isUnit && h.up && h.follower.restartState().Armed() && !h.place.restart.InProbation {
			hosts = append(hosts, h.name)
		}
	}
	return hosts
}

// tendService is what people do once all is fixed. They start what they have stopped, and nothing else. It reports
// whether the service has no host, so that it takes a recovery.
func (w *world) tendService() (homeless bool) {
	if p := &w.hostOf(w.state.Workloads[name].Owner).place; p.rests && p.state == exited {
		w.operatorStarts()
	}
	return w.home() == nil
}

// home returns the owner, or nil if it is not known to have the service's files.
func (w *world) home() *host {
	if wl := w.state.Workloads[name]; !wl.FilesUnsure && w.hostOf(wl.Owner).place.listed() {
		return w.hostOf(wl.Owner)
	}
	return nil
}

// serves holds a service to the rule for the end of a schedule.
func (ck *checker) serves() error {
	w := ck.w
	wl, h := w.state.Workloads[name], w.home()
	if !w.services || h == nil {
		return nil
	}
	t := h.living()
	return safety.Serves(safety.Service{
		Owner: h.name, Runs: t != nil && t.runs(), Followed: t == h.place.tree && h.place.state == running,
		Recorded:   wl.Life == record.Started && wl.Epoch == h.place.epoch && wl.End == nil,
		Supervised: w.isUnit && h.unit.free() && h.unit.tree == t || !w.isUnit && !h.place.restart.InProbation && h.place.restart.StopReason == "",
	})
}

// removeService ends a schedule with drover rm --force, after which every host boots. Only the last owner may start the
// unit then, and the record must know where the newest files are.
func (w *world) removeService() {
	wl, h := w.state.Workloads[name], w.home()
	if h == nil {
		return
	}
	h.follower.stop()
	h.follower.recordExit()
	h.follower.service.RequestRearm()
	if h.place = (place{state: gone, epoch: h.place.epoch}); h.follower.service.RearmDue {
		h.follower.rearm()
	}
	after := w.state.Clone()
	remove, err := record.NewCommand(w.next(), w.lead.clock(), "sim", after.Level(), record.WorkloadRemove{Name: name, Epoch: wl.Epoch})
	if err == nil {
		err = after.Apply(after.Index+1, remove)
	}
	left, found := after.FilesFor(wl.Spec)
	if err != nil || !found {
		w.check.breaks("the record forgets the files of a workload that is removed: %v", err)
		return
	}
	if err := safety.StartsOnNewest(left.Host, w.hostOf(left.Host).disk.version, w.newest); err != nil {
		w.check.breaks("a run after rm: %v", err)
	}
	for _, other := range w.hosts {
		other.unit.token = false
		other.bootUnit()
	}
	if w.isUnit && h.unit.tree == nil {
		w.check.breaks("%s cannot start its unit after rm", h.name)
	}
	if slices.ContainsFunc(w.hosts, func(o *host) bool { return o.unit.enabled && o.unit.disarmed }) {
		w.cover.turn(removedWithFormer)
	}
}
