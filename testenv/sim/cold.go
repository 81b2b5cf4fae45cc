package sim

import (
	"fmt"
	"syscall"

	"drover/internal/errs"
	"drover/internal/model/migration"
	"drover/internal/model/restart"
	"drover/internal/model/safety"
	"drover/internal/model/workload"
	workerapi "drover/worker/api"
	"drover/worker/move/rules"
)

// This file is what worker/service does in a cold move of a service. A program's files change when it stops,
// and when clients reach it. What it writes behind the barrier nobody was promised.

// coldPart is records.Cold.
type coldPart struct{ cold, stops, starts bool }

// coldOps are the ops that only a cold move has.
var coldOps = []rules.Op{rules.Stop, rules.Settle, rules.Start, rules.Probe, rules.WriteServes, rules.Serve}

var errNoStart = errs.New(errs.Failed, "%w", rules.ErrNoStart)

// nextOptions draws those of a move. Cold moves alternate with live ones, which meet what they have left.
func (w *world) nextOptions() workerapi.MoveOptions {
	o := w.options
	if w.cold && w.draw(4) < 3 {
		o.Mode, o.SourceFinalState = migration.Cold, ""
	}
	return o
}

// actCold does an op of a cold move that has a place here. It reports whether the op differs from a live move's.
func (h *host) actCold(s *session, op rules.Op) (differs bool, err error) {
	p := &h.place
	if !h.mine(s) || s.Nothing {
		if op == rules.Start || op == rules.Probe || op == rules.Accept {
			return true, errNoStart
		}
		return false, nil
	}
	switch op {
	case rules.Stop:
		return true, h.stopProgram(s)
	case rules.Return:
		if p.stops {
			return true, h.resume(s)
		}
		p.coldPart = coldPart{}
	case rules.Settle:
		h.disk.safe = true
		return true, nil
	case rules.Start:
		return true, h.startBehindBarrier()
	case rules.Probe, rules.Accept:
		t := h.living()
		if t == nil || p.state == exited {
			return true, errNoStart
		}
		if op == rules.Accept && p.state == reserved {
			p.state, p.epoch, p.tree, p.keeper = running, rules.Brings(migration.Commit, s.req.Epoch), t, true
			p.restart.Last = &workload.End{Cause: workload.Restarted, At: h.stamp()}
		}
		return true, nil
	case rules.Serve:
		if !h.wrongly && h.w.state.Workloads[name].Owner == h.name {
			h.writes()
		}
		return true, nil
	case rules.Discard:
		if p.starts {
			h.unit.stop()
		}
	}
	return false, nil
}

// stopProgram is the source's Stop.
func (h *host) stopProgram(s *session) error {
	p := &h.place
	if s.cancelled || !p.stops && !p.tree.alive {
		return errs.New(errs.Conflict, "its tree has ended meanwhile")
	}
	s.Frozen(h.clock())
	if p.stops = true; !h.survives("stops the program") {
		return errBroken
	}
	h.shutDownTree()
	p.tree.fenced = true
	return nil
}

func (h *host) shutDownTree() {
	t := h.place.tree
	if t.alive && !h.wrongly {
		h.writes()
	}
	h.unit.stop()
	t.alive, t.signal = false, int(syscall.SIGTERM)
}

// resume is the source's Resume, once the stop was begun.
func (h *host) resume(s *session) error {
	p, epoch := &h.place, max(s.ruling.Epoch, s.req.Epoch)
	if epoch < p.epoch {
		return errs.New(errs.Conflict, "out of date")
	}
	h.shutDownTree()
	p.state, p.id, p.role, p.epoch, p.coldPart = exited, "", "", epoch, coldPart{}
	h.follower.apply(restart.ColdRolledBack{Now: h.stamp()})
	return nil
}

// startBehindBarrier is the target's Start. A quarter of the programs fail at once.
func (h *host) startBehindBarrier() error {
	p, w := &h.place, h.w
	if p.starts {
		return nil
	}
	if p.starts = true; !h.survives("starts the program") {
		return errBroken
	}
	if h.shutsDown || w.chance(250) {
		return errNoStart
	}
	if err := safety.StartsOnNewest(h.name, h.disk.version, w.newest); err != nil && !h.wrongly && w.state.Workloads[name].Owner == h.name {
		w.check.breaks("%v", err)
	}
	if t := (&tree{alive: true, filled: true}); w.isUnit {
		h.unit.tree = t
	} else {
		p.tree = t
	}
	return nil
}

// coldReclaim checks that going back to the source's files loses nothing.
func (ck *checker) coldReclaim(source *host) {
	if source.burnt {
		return
	}
	if err := safety.StartsOnNewest(source.name, source.disk.version, ck.w.newest); err != nil {
		ck.breaks("RECLAIM of a cold move: %v", err)
	}
}

// MissedCold lists what the schedules with cold moves should have tried and have not.
func (c *Coverage) MissedCold() (all []string) {
	for _, op := range coldOps {
		if n := c.ops[op]; n[before] == 0 || n[within] == 0 || n[hostDied] == 0 {
			all = append(all, fmt.Sprintf("somebody dies at %q", op))
		}
	}
	return all
}
