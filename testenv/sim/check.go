package sim

import (
	"cmp"
	"fmt"
	"time"

	"drover/coordinator/record"
	"drover/internal/model/migration"
	"drover/internal/model/safety"
	"drover/worker/move/rules"
)

// checker watches all hosts at once, and holds them to the rules of internal/model/safety.
type checker struct {
	w        *world
	broken   error                 // the first rule that was broken
	excuse   string                // why the last copy may be gone without a rule being broken
	finished bool                  // the tree has ended by itself, so it must not run again
	held     map[migration.ID]bool // the migrations whose target has reported a restored tree
	wrote    map[migration.ID]bool // those whose tree has written on the target
	// crashHidden is a migration whose target said that the tree lives, because it had not noticed its crash yet.
	crashHidden migration.ID
}

// breaks notes that a rule has been broken; the first counts.
func (ck *checker) breaks(format string, args ...any) {
	if ck.broken == nil {
		ck.broken = fmt.Errorf(format, args...)
		ck.w.say("", "BROKEN: %v", ck.broken)
	}
}

// census is the copies of the workload on all hosts at one instant.
type census struct {
	copies [3]safety.Copy
	n      int
}

func (c census) whole() bool { return safety.Kept(c.list(), nil) != nil }

func (c *census) list() []safety.Copy { return c.copies[:c.n] }

// past says whether a host's copy is a source's that its migration needs no more: it is to be ended, whatever becomes
// of later ones.
func (ck *checker) past(h *host) bool {
	return h.place.role == migration.Source && ck.w.state.Migrations[h.place.id].ProbationOver
}

func (ck *checker) copies() (c census) {
	for _, h := range ck.w.hosts {
		t := h.living()
		if t != nil && (h.place.state != fenced || t.runs()) { // a source that was to be left stopped is the user's
			c.copies[c.n] = safety.Copy{Host: h.name, Runs: t.runs(), Whole: (t != h.place.tree || h.place.whole()) && !ck.past(h)}
			c.n++
		}
	}
	return c
}

// instant checks the rules that must hold at every instant, such as that at most one copy runs.
func (ck *checker) instant() {
	w := ck.w
	ck.checkFiles()
	for _, h := range w.hosts {
		if t := h.place.tree; t != nil && t.runs() {
			if err := safety.MemoryFits(t.stale, t.decided); err != nil {
				ck.breaks("%v: on %s", err, h.name)
			}
		}
	}
	c, wrongly := ck.copies(), ck.wrongly()
	if err := safety.OneRunsBut(c.list(), wrongly); err != nil {
		ck.breaks("%v", err)
	}
	if err := safety.OwnerRunsBut(c.list(), w.state.Workloads[name].Owner, wrongly); err != nil {
		ck.breaks("%v", err)
	}
	if w.services {
		ck.checkStarts(wrongly)
	}
	var space [3]string
	armed := space[:0]
	for _, h := range w.hosts {
		if h.armed {
			armed = append(armed, h.name)
		}
	}
	if err := safety.NoneStarts(armed, w.state.Workloads[name].Owner); err != nil {
		ck.breaks("%v", err)
	}
}

// excused reports whether the last copy may be gone. A service outlasts its trees, and has rules of its own.
func (ck *checker) excused() bool { return ck.excuse != "" || ck.w.services }

// afterOp checks what an op has done.
func (ck *checker) afterOp(s *session, op rules.Op, err error, before census) {
	ck.instant()
	now := ck.copies()
	if ck.finished {
		for _, c := range now.list() {
			if c.Runs && !ck.w.hostOf(c.Host).wrongly {
				ck.breaks("the tree had ended by itself, and runs again on %s", c.Host)
			}
		}
	}
	if broken := safety.Kept(before.list(), now.list()); broken != nil && !ck.excused() {
		if !ck.bothStruck() || s.Role == migration.Source {
			ck.breaks("%v: by %q on %s", broken, op, s.h.name)
		}
		ck.excuse = "a copy of which nobody could say whether it ran was killed, and the source's host had gone" // a target is not asked to know of other hosts
	}
	if err == nil && s.Role == migration.Source && (op == rules.EndTree || op == rules.Kill || op == rules.Leave) {
		m := ck.w.state.Migrations[s.Migration]
		if broken := safety.SourceKept(m.ProbationOver, true); broken != nil {
			ck.breaks("%v: by %q", broken, op)
		}
	}
	if err == nil && op == rules.TellHeld {
		ck.held[s.Migration] = true
	}
	if err == nil && op == rules.TellVerdict {
		ck.checkVerdict(s)
	}
	if p := &s.h.place; p.epoch < s.h.epoch() {
		ck.breaks("%s went back from epoch %d to %d", s.h.name, s.h.epoch(), p.epoch)
	}
	s.h.most = max(s.h.most, s.h.place.epoch)
}

// checkVerdict compares a verdict that a worker acts on with the record's.
func (ck *checker) checkVerdict(s *session) {
	m := ck.w.state.Migrations[s.Migration]
	if has := m.Verdict(); s.Verdict != has && !(s.Verdict == migration.Commit && has == migration.Reclaim) {
		ck.breaks("%s acts on %q of %s, whose verdict is %q", s.h.name, s.Verdict, m.ID, has)
	}
	if err := safety.NotOlder(s.ruling.Epoch, s.Epoch); err != nil {
		ck.breaks("%s: %v", s.h.name, err)
	}
}

func (h *host) epoch() migration.Epoch { return h.most }

// verdicts are those of all migrations, by their number.
func (ck *checker) verdicts() (v [4]migration.Verdict) {
	for i := range v {
		v[i] = ck.w.state.Migrations[id(i+1)].Verdict()
	}
	return v
}

// afterChange holds a change of the record to its rules.
func (ck *checker) afterChange(before record.Workload, verdicts [4]migration.Verdict) {
	w := ck.w
	now := w.state.Workloads[name]
	if err := safety.EpochRises(before.Owner, before.Epoch, now.Owner, now.Epoch); err != nil {
		ck.breaks("%v", err)
	}
	for i, v := range ck.verdicts() {
		if err := safety.VerdictStands(verdicts[i], v); err != nil {
			ck.breaks("%s: %v", id(i+1), err)
		}
		if v == migration.Reclaim && verdicts[i] != v {
			if w.state.Migrations[id(i+1)].Options.IsCold() {
				ck.coldReclaim(w.hostOf(now.Owner))
			}
			if err := safety.WritesKept(ck.wrote[id(i+1)], len(w.state.Migrations[id(i+1)].Resolutions) > 0); err != nil {
				ck.breaks("%s: %v", id(i+1), err)
			}
			ck.reclaimed(w.hostOf(now.Owner))
		}
	}
	m, _ := w.move()
	if m.Verdict() == migration.Commit && !ck.held[m.ID] {
		ck.breaks("%s: %v", m.ID, safety.HeldFirst(false))
	}
	if m.ProbationOver && m.Phase == migration.Released {
		s, t := w.hostOf(m.Target).session(m.ID), w.hostOf(m.Target).place.tree
		if ck.crashHidden == m.ID || s != nil && !s.Gone && t != nil && !t.alive {
			ck.excuse = "it crashed just when probation ended, before its host saw it"
		}
		if m.Crash.Code != "" {
			ck.excuse = "it has died on the target, whose files may be the newest"
		}
		if t != nil && t.alive && !t.filled {
			ck.breaks("%v", safety.SourceKept(true, false))
		}
	}
}

// reclaimed goes back to the files of a source, by the verdict.
func (ck *checker) reclaimed(source *host) {
	if ck.w.newest = source.disk.version; source.place.tree == nil {
		ck.w.cover.turn(reclaimedAfterBoot)
	}
}

// settled says whether nothing is left to happen.
func (ck *checker) settled() bool {
	if len(ck.w.events()) > 0 || ck.w.state.Workloads[name].Migration != "" || ck.known() != nil || ck.recoverable() != nil || ck.serves() != nil {
		return false
	}
	for _, h := range ck.w.hosts {
		for _, s := range h.sessions {
			if !s.Ended() {
				return false
			}
		}
		if h.wrongly {
			return false
		}
	}
	return true
}

// known holds what the record says of the workload's life to what is so.
func (ck *checker) known() error {
	c, life := ck.copies(), ck.w.state.Workloads[name].Life
	return safety.Known(c.list(), life != record.Starting, life == record.Started)
}

// atEnd returns what is wrong once all faults are fixed and everything has had time to finish.
func (ck *checker) atEnd() error {
	w := ck.w
	wl := w.state.Workloads[name]
	if wl.Migration != "" {
		m := w.state.Migrations[wl.Migration]
		return fmt.Errorf("migration %s does not end: it is %s (%s)", m.ID, m.Phase, m.Note)
	}
	for _, h := range w.hosts {
		for _, s := range h.sessions {
			if !s.Ended() {
				return fmt.Errorf("the %s of %s on %s does not end: it is %s", s.Role, s.Migration, h.name, s.Step)
			}
		}
	}
	if err := cmp.Or(ck.serves(), ck.known()); err != nil {
		return err
	}
	d := ck.disks()
	if err := safety.PlaceGivenBack(d[:]); err != nil {
		return err
	}
	c := ck.copies()
	if err := w.lead.checkUnknown(); err != nil {
		return err
	}
	if err := ck.recoverable(); err != nil {
		return err
	}
	if c.n == 0 && (ck.excuse != "" || w.protected) {
		return nil
	}
	if err := safety.Settled(c.list(), wl.Owner); err != nil {
		return err
	}
	if owner := w.hostOf(wl.Owner); owner.place.tree != nil {
		if err := safety.ServiceGivenBack(owner.place.tree.service, owner.armed); err != nil {
			return err
		}
	}
	if w.hostOf(wl.Owner).place.tree.fenced {
		return fmt.Errorf("its address on %s is still hidden", wl.Owner)
	}
	return nil
}

func id(n int) migration.ID { return migration.ID([...]string{"m0", "m1", "m2", "m3", "m4"}[n]) }

// excuseLoss says whether a host that goes down may take the workload with it: it was the owner's, and nobody had
// another copy to go on with, or was still to decide. So it is if the workload was just being recovered from it on a
// word that was wrong.
func (ck *checker) excuseLoss(h *host) {
	if !h.place.whole() {
		return
	}
	wl := ck.w.state.Workloads[name]
	m, moving := ck.w.move()
	after := moving && wl.Migration == m.ID && m.Verdict() == migration.Commit
	if h.wrongly || h.name == wl.Owner && (!after || m.ProbationOver || ck.mayBeOver(m)) {
		ck.excuse = "its host went down"
	}
}

// afterFault checks that a fault has not destroyed the last whole copy. Only the death of the owner's host, or two
// faults together, may do that.
func (ck *checker) afterFault(before census, what string) {
	now := ck.copies()
	if safety.Kept(before.list(), now.list()) == nil {
		return
	}
	switch {
	case ck.excused():
	case ck.bothStruck():
		ck.excuse = "both hosts were struck"
	default:
		ck.breaks("the last whole copy was lost, and no more had happened than that %s", what)
	}
}

// bothStruck says whether the two blows have come together against which there is no help: between COMMIT and the end
// of probation the source's host has gone down, and something was taken from the target's copy.
func (ck *checker) bothStruck() bool {
	m, _ := ck.w.move()
	return m.Verdict() == migration.Commit && !m.ProbationOver && ck.w.hostOf(m.Source).fell && ck.w.hostOf(m.Target).struck
}

// mayBeOver says whether a leader may already have seen enough to end probation: probation is time, by the leader's
// clock.
func (ck *checker) mayBeOver(m record.Migration) bool {
	if m.Phase != migration.Released { // if the clock falls back before that is noted, what the target has answered already counts as said after the end
		return ck.w.jumped
	}
	end := m.Entered(migration.Released).Add(2 * time.Second)
	return !ck.w.latest.Before(end)
}
