package sim

import (
	"time"

	"drover/coordinator/api"
	"drover/coordinator/evidence"
	"drover/coordinator/record"
	"drover/internal/model/migration"
	workerapi "drover/worker/api"
	"drover/worker/move/rules"
)

// injector makes the faults of a schedule.
type injector struct {
	w       *world
	perOp   int // the chance, per mille, that an op meets a fault
	perStep int // the chance, per mille, that a step of the schedule is a fault
}

// atOp may end somebody just before an op, or within it; true if the op's worker is no more.
func (in *injector) atOp(t *task, op rules.Op) bool {
	w := in.w
	if !w.chance(in.perOp) {
		return false
	}
	h := t.s.h
	switch w.draw(6) {
	case 0, 1:
		w.cover.op(op, before)
		w.hitHost(workerDied, h)
		w.say(h.name, "the worker dies before %q", op)
		h.workerDies()
	case 2:
		w.cover.op(op, within)
		in.within(t, op)
	case 3:
		in.keeperDies(h)
		return false
	case 4:
		in.criuDies(h)
		return false
	default:
		w.cover.op(op, hostDied)
		in.hostDies(h)
	}
	return true
}

// within ends a worker in the middle of an op: the op has been done, or half of it, and nobody hears of it.
func (in *injector) within(t *task, op rules.Op) {
	w := in.w
	h, s := t.s.h, t.s
	w.hitHost(workerDied, h)
	if op.Writes() && op != rules.AwaitFrozen && op != rules.WriteFrozen {
		keep := h.journal.records
		_ = h.journal.writeOp(s, op) // what would have been written
		if n := len(keep); len(h.journal.records) > n && w.draw(2) == 1 {
			r := h.journal.records[n]
			h.journal.records = h.journal.records[:n]
			h.journal.tear(r)
			w.hitHost(tornJournal, h)
		}
	} else {
		before := w.check.copies()
		s.Begin(op)
		err := h.do(t, op)
		if err == nil {
			s.Done(op, s.ruling.Verdict)
		}
		w.check.afterOp(s, op, err, before)
	}
	w.say(h.name, "the worker dies within %q", op)
	h.workerDies()
}

// failing is an op's failure that is nobody's death: a full disk, a kernel that refuses.
func (in *injector) failing(op rules.Op) error {
	if op.Tells() || op == rules.Deny || op == rules.NoteDead || op == rules.EndWork || op == rules.AwaitWork || !in.w.chance(in.perOp/2) {
		return nil
	}
	in.w.cover.op(op, failed)
	return errBroken
}

// strike injects a fault on a random host: a process or the host dies, a keeper hangs, or the disk fills up.
func (in *injector) strike() {
	w := in.w
	h := w.hosts[w.draw(3)]
	switch w.draw(9) {
	case 0, 1:
		if h.worker {
			w.hitHost(workerDied, h)
			w.say(h.name, "the worker dies")
			h.workerDies()
		}
	case 2:
		in.keeperDies(h)
	case 3:
		in.criuDies(h)
	case 4:
		in.fillerDies(h)
	case 5:
		if h.up {
			in.hostDies(h)
		}
	case 6:
		in.treeDies(h)
	case 8:
		if h.place.keeper {
			h.place.mute = true
			w.say(h.name, "its keeper is stopped")
		}
	default:
		if h.serves() && w.chance(300) {
			h.journal.full = true
			w.hitHost(journalFull, h)
			w.say(h.name, "its disk is full")
		}
	}
}

// upset injects a fault of a leader, a message or a clock.
func (in *injector) upset() {
	w := in.w
	switch w.draw(7) {
	case 0:
		w.hit(leaderDied)
		w.depose(true)
	case 1:
		w.hit(leaderDeposed)
		w.depose(false)
	case 2:
		w.operatorAborts()
	case 3:
		d := time.Duration([]int{3, 7, 12, 40, 700}[w.draw(5)]) * time.Second
		w.hit(clockJumped)
		w.say("", "%s pass", d)
		w.now += d
		w.pass(0)
	case 4:
		w.lead.skew += time.Duration(w.draw(120)-60) * time.Second
		w.hit(clockSkewed)
		w.jumped = true
		w.say(w.lead.name(), "its clock is off by %s", w.lead.skew)
	default:
		w.net.loseOne()
	}
}

// talk lets something happen that has its own timer: a heartbeat, a restart, an operator's command, or a deposed
// leader's step.
func (in *injector) talk() {
	w := in.w
	switch w.draw(6) {
	case 0:
		w.heartbeat(w.hosts[w.draw(3)])
	case 1:
		w.askVerdicts(w.hosts[w.draw(3)])
	case 2:
		in.comeBack(1000)
	case 4:
		w.operatorRestores()
	case 5:
		w.operatorResolves()
	default:
		for _, l := range w.old {
			if !l.gone {
				w.hit(staleLeader)
				l.act()
			}
		}
		if len(w.old) > 0 && w.draw(3) == 1 {
			w.old[0].gone = true
			w.old = w.old[1:]
		}
	}
}

// comeBack starts again what is down, so many times of a thousand.
func (in *injector) comeBack(perMille int) {
	for _, h := range in.w.hosts {
		if !h.worker && in.w.chance(perMille*8) {
			h.workerStarts()
		}
	}
}

// blow begins a fault that damages a host's copy. The caller calls struck once the damage is done.
func (in *injector) blow(f hostFault, h *host, what string) (struck func()) {
	w := in.w
	w.hitHost(f, h)
	w.say(h.name, "%s", what)
	h.struck = true
	before := w.check.copies()
	return func() {
		w.check.instant()
		w.check.afterFault(before, what)
	}
}

func (in *injector) keeperDies(h *host) {
	p := &h.place
	if !p.keeper {
		return
	}
	defer in.blow(keeperDied, h, "the keeper dies")()
	if k := p.hold; k != nil {
		k.criu = false
	}
	p.keeper, p.mute, p.hold = false, false, nil
	if t := p.tree; t != nil {
		in.w.check.finished = in.w.check.finished && t.alive // nobody saw how it ended
		t.seized = false
		if !t.filled && !t.filler && t.runs() {
			t.zeros = true // nobody was left to kill it before it could see them
		}
	}
	if h.worker && (p.state == running || p.state == migrating) {
		p.keeper = true // follow starts another
	}
}

func (in *injector) criuDies(h *host) {
	k := h.place.hold
	if k == nil || !k.criu {
		return
	}
	defer in.blow(criuDied, h, "CRIU dies")()
	k.criu = false
	if t := h.place.tree; t != nil {
		t.seized = false
	}
}

// fillerDies ends what fills in memory; the keeper then kills a tree that may run.
func (in *injector) fillerDies(h *host) {
	t := h.place.tree
	if t == nil || !t.filler {
		return
	}
	defer in.blow(fillerDied, h, "what fills in the memory dies")()
	t.filler = false
	if t.alive && !t.asleep {
		if h.place.keeper && h.place.hold != nil {
			t.alive, t.signal = false, 9
			h.bury()
		} else {
			t.zeros = true
		}
	}
}

func (in *injector) hostDies(h *host) {
	if !h.up {
		return
	}
	defer in.blow(hostGone, h, "the host goes down")()
	h.fell = true
	in.w.check.finished = in.w.check.finished && h.place.tree == nil
	h.goesDown()
}

var failure = 2

// treeDies ends a tree that runs: by itself, or by a signal.
func (in *injector) treeDies(h *host) {
	w := in.w
	if w.services {
		w.serviceEnds(h)
		return
	}
	t := h.place.tree
	if t == nil || !t.runs() || !w.chance(400) {
		return
	}
	w.hitHost(treeDied, h)
	t.alive = false
	if h.wrongly { // the workload lives elsewhere, or is lost
		w.say(h.name, "its old tree ends")
		h.bury()
		return
	}
	switch how := w.draw(3); {
	case how > 0:
		if t.signal = 11; how == 2 { // a panic, an uncaught exception
			t.signal, t.code = 0, &failure
		}
		if m, _ := w.move(); m.Verdict() != migration.Commit || h.name != m.Target || !w.check.copies().whole() || m.ProbationOver || w.check.mayBeOver(m) {
			w.check.excuse = "it crashed" // else the source has it, and may have it back
		}
		h.struck = true
		w.say(h.name, "the tree crashes")
	default:
		if h.place.keeper {
			t.code = new(int)
		}
		w.check.excuse, w.check.finished = "it has ended by itself", h.place.role == "" || h.place.hold != nil // else its keeper has died: nobody can say how it ended
		w.say(h.name, "the tree ends by itself")
	}
	h.bury()
}

// operatorAborts is drover abort.
func (w *world) operatorAborts() {
	m, ok := w.move()
	if !ok {
		return
	}
	was := w.where()
	if w.apply(w.lead, record.Step{Migration: m.ID, From: m.Phase, Epoch: m.Epoch, Events: []migration.Event{migration.EvAbort}, Reason: "asked to"}) == nil { // it is the record that refuses one that comes late
		w.hitIn(was, aborted)
		w.say("operator", "aborts %s", m.ID)
		w.lead.act()
	}
}

// operatorResolves is drover resolve of a migration whose tree has ended on the target, and that cannot tell which host
// is right: the source goes on, or is given up.
func (w *world) operatorResolves() {
	m, ok := w.move()
	if !ok {
		return
	}
	target := w.word(m, migration.Target)
	if !target.Silent.IsZero() { // nobody vouches for a host that may come back
		return
	}
	s := evidence.Assess(m, w.state.Workloads[name], w.word(m, migration.Source), target)
	if len(s.Choices) == 0 {
		return
	}
	choice := s.Choices[w.ids%len(s.Choices)]
	r := record.Resolve{Migration: m.ID, From: m.Phase, Epoch: s.Epoch, Decision: choice.Decision, Host: choice.Host, Reason: "decided", Answers: s.Answers}
	if w.apply(w.lead, r) != nil {
		return
	}
	w.say("operator", "decides that the %s of %s", r.Decision, m.ID)
	switch t := w.hostOf(m.Source).place.tree; {
	case r.Decision == api.SourceIsDead:
		w.check.excuse = "somebody has given it up"
		if h := w.hostOf(m.Target); target.Some { // as the choice demands, the person has repaired the files there
			h.disk.files, h.disk.safe = true, true
			h.writes()
		}
	case t != nil:
		t.decided = true
	}
	w.lead.act()
}

// word is what a host says of its part when it is asked for a decision.
func (w *world) word(m record.Migration, role migration.Role) evidence.Word {
	h := w.hostOf(m.Host(role))
	word := evidence.Word{Answer: api.Answer{Host: h.name, Role: role}}
	switch s := h.session(m.ID); {
	case !h.heeds():
		word.Silent = begin
	case s == nil:
		word.Absent = true
	default:
		word.Take(s.SessionState)
	}
	return word
}

// fixAll ends chaos: whatever is down comes back, deposed leaders learn of it, disks have space.
func (in *injector) fixAll() {
	w := in.w
	w.calm = true
	w.say("", "all is fixed")
	for _, l := range w.old {
		l.gone = true
	}
	w.old = nil
	for _, h := range w.hosts {
		h.cut, h.apart = false, false
		if h.journal.full {
			h.workerDies()
		}
		if h.shutsDown {
			h.goesDown()
		}
		h.workerStarts()
	}
	w.lead.skew = 0
	w.lead.act()
}

// where is how far the newest migration has come, by what its hosts have reached: the record keeps STAGED and HELD
// together with the verdict.
func (w *world) where() migration.Phase {
	m, ok := w.move()
	if !ok || m.Phase != migration.Frozen {
		return m.Phase
	}
	if s := w.hostOf(m.Target).session(m.ID); s != nil {
		switch s.Step {
		case workerapi.StepStaged:
			return migration.Staged
		case workerapi.StepHeld:
			return migration.Held
		}
	}
	return m.Phase
}
