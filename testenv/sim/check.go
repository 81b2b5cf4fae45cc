package sim

import (
	"cmp"
	"fmt"

	"drover/coordinator/record"
	"drover/internal/model/migration"
	"drover/internal/model/safety"
	"drover/worker/session/rules"
)

// breaks notes that a rule has been broken; the first counts.
func (w *world) breaks(format string, args ...any) {
	if w.broken == nil {
		w.broken = fmt.Errorf(format, args...)
		w.say("", "BROKEN: %v", w.broken)
	}
}

// seen is the copies of the workload on all hosts, as somebody sees them who can look into all of them at once.
type seen struct {
	copies [3]safety.Copy
	n      int
}

func (c seen) whole() bool { return safety.Kept(c.list(), nil) != nil }

func (c *seen) list() []safety.Copy { return c.copies[:c.n] }

// past says whether a host's copy is a source's that its migration needs no more: it is to be ended, whatever becomes of later ones.
func (w *world) past(h *host) bool {
	return h.place.role == migration.Source && w.state.Migrations[h.place.id].ProbationOver
}

func (w *world) copies() (c seen) {
	for _, h := range w.hosts {
		t := h.living()
		if t != nil && (h.place.state != fenced || t.runs()) { // a source that was to be left stopped is the user's
			c.copies[c.n] = safety.Copy{Host: h.name, Runs: t.runs(), Whole: (t != h.place.tree || h.place.whole()) && !w.past(h)}
			c.n++
		}
	}
	return c
}

// checkCopies holds what runs to the rules of every instant.
func (w *world) checkCopies() {
	w.checkFiles()
	for _, h := range w.hosts {
		if t := h.place.tree; t != nil && t.runs() {
			if err := safety.MemoryFits(t.stale, t.decided); err != nil {
				w.breaks("%v: on %s", err, h.name)
			}
		}
	}
	c, wrongly := w.copies(), w.wrongly()
	if err := safety.OneRunsBut(c.list(), wrongly); err != nil {
		w.breaks("%v", err)
	}
	if err := safety.OwnerRunsBut(c.list(), w.state.Workloads[name].Owner, wrongly); err != nil {
		w.breaks("%v", err)
	}
	if w.services {
		w.checkStarts(wrongly)
	}
	var space [3]string
	armed := space[:0]
	for _, h := range w.hosts {
		if h.armed {
			armed = append(armed, h.name)
		}
	}
	if err := safety.NoneStarts(armed, w.state.Workloads[name].Owner); err != nil {
		w.breaks("%v", err)
	}
}

// excused reports whether the last copy may be gone. A service outlasts its trees, and has rules of its own.
func (w *world) excused() bool { return w.excuse != "" || w.services }

// checkOp looks at what an op has done.
func (w *world) checkOp(s *session, op rules.Op, err error, before seen) {
	w.checkCopies()
	now := w.copies()
	if w.finished {
		for _, c := range now.list() {
			if c.Runs && !w.hostOf(c.Host).wrongly {
				w.breaks("the tree had ended by itself, and runs again on %s", c.Host)
			}
		}
	}
	if broken := safety.Kept(before.list(), now.list()); broken != nil && !w.excused() {
		if !w.bothStruck() || s.Role == migration.Source {
			w.breaks("%v: by %q on %s", broken, op, s.h.name)
		}
		w.excuse = "a copy of which nobody could say whether it ran was killed, and the source's host had gone" // a target is not asked to know of other hosts
	}
	if err == nil && s.Role == migration.Source && (op == rules.EndTree || op == rules.Kill || op == rules.Leave) {
		m := w.state.Migrations[s.Migration]
		if broken := safety.SourceKept(m.ProbationOver, true); broken != nil {
			w.breaks("%v: by %q", broken, op)
		}
	}
	if err == nil && op == rules.TellHeld {
		w.held[s.Migration] = true
	}
	if err == nil && op == rules.TellVerdict {
		w.checkVerdict(s)
	}
	if p := &s.h.place; p.epoch < s.h.epoch() {
		w.breaks("%s went back from epoch %d to %d", s.h.name, s.h.epoch(), p.epoch)
	}
	s.h.most = max(s.h.most, s.h.place.epoch)
}

// checkVerdict compares a verdict that a worker acts on with the record's.
func (w *world) checkVerdict(s *session) {
	m := w.state.Migrations[s.Migration]
	if has := m.Verdict(); s.Verdict != has && !(s.Verdict == migration.Commit && has == migration.Reclaim) {
		w.breaks("%s acts on %q of %s, whose verdict is %q", s.h.name, s.Verdict, m.ID, has)
	}
	if err := safety.NotOlder(s.ruling.Epoch, s.Epoch); err != nil {
		w.breaks("%s: %v", s.h.name, err)
	}
}

func (h *host) epoch() migration.Epoch { return h.most }

// verdicts are those of all migrations, by their number.
func (w *world) verdicts() (v [4]migration.Verdict) {
	for i := range v {
		v[i] = w.state.Migrations[id(i+1)].Verdict()
	}
	return v
}

// checkRecord holds a change of the record to its rules.
func (w *world) checkRecord(before record.Workload, verdicts [4]migration.Verdict) {
	now := w.state.Workloads[name]
	if err := safety.EpochRises(before.Owner, before.Epoch, now.Owner, now.Epoch); err != nil {
		w.breaks("%v", err)
	}
	for i, v := range w.verdicts() {
		if err := safety.VerdictStands(verdicts[i], v); err != nil {
			w.breaks("%s: %v", id(i+1), err)
		}
		if v == migration.Reclaim && verdicts[i] != v {
			if w.state.Migrations[id(i+1)].Options.IsCold() {
				w.checkReclaimedCold(w.hostOf(now.Owner))
			}
			w.reclaimed(w.hostOf(now.Owner))
		}
	}
	m, _ := w.move()
	if m.Verdict() == migration.Commit && !w.held[m.ID] {
		w.breaks("%s: %v", m.ID, safety.HeldFirst(false))
	}
	if m.ProbationOver && m.Phase == migration.Released {
		s, t := w.hostOf(m.Target).session(m.ID), w.hostOf(m.Target).place.tree
		if w.unseen == m.ID || s != nil && !s.Gone && t != nil && !t.alive {
			w.excuse = "it crashed just when probation ended, before its host saw it"
		}
		if t != nil && t.alive && !t.filled {
			w.breaks("%v", safety.SourceKept(true, false))
		}
	}
}

// reclaimed goes back to the files of a source, by the verdict.
func (w *world) reclaimed(source *host) {
	if w.newest = source.disk.version; source.place.tree == nil {
		w.cover.turn(reclaimedAfterBoot)
	}
}

// settled says whether nothing is left to happen.
func (w *world) settled() bool {
	if len(w.events()) > 0 || w.state.Workloads[name].Migration != "" || w.known() != nil || w.recoverable() != nil || w.serves() != nil {
		return false
	}
	for _, h := range w.hosts {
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
func (w *world) known() error {
	c, life := w.copies(), w.state.Workloads[name].Life
	return safety.Known(c.list(), life != record.Starting, life == record.Started)
}

// verdict is what is wrong when all should have come to its end.
func (w *world) verdict() error {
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
	if err := cmp.Or(w.serves(), w.known()); err != nil {
		return err
	}
	d := w.disks()
	if err := safety.PlaceGivenBack(d[:]); err != nil {
		return err
	}
	c := w.copies()
	if err := w.lead.checkStranger(); err != nil {
		return err
	}
	if err := w.recoverable(); err != nil {
		return err
	}
	if c.n == 0 && (w.excuse != "" || w.protected) {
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
