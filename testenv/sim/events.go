package sim

import (
	"drover/coordinator/moves"
	"drover/coordinator/services"
	"drover/internal/model/migration"
	workerapi "drover/worker/api"
	"drover/worker/move/rules"
)

// event is something that can happen now.
type event struct {
	message int // its place in the net, if task and run are nil
	task    *task
	run     func()
}

// events lists what can happen: messages that can arrive, ops that can be done, what a watcher sees.
func (w *world) events() []event {
	all := w.runnable[:0]
	for i := range w.net.queue {
		all = append(all, event{message: i})
	}
	for _, h := range w.hosts {
		if !h.up || !h.worker {
			continue
		}
		if h.store.next != settled {
			all = append(all, event{run: h.store.goOn})
		}
		if w.services {
			if f := h.follower.chore(); f != nil {
				all = append(all, event{run: f})
			}
		}
		for _, s := range h.sessions {
			if t := s.work; t != nil && !t.blocked() {
				all = append(all, event{task: t})
			}
			if t := s.act; t != nil && !t.blocked() {
				all = append(all, event{task: t})
			}
			if s.act == nil && s.opened && h.ready {
				if f := h.sees(s); f != nil {
					all = append(all, event{run: f})
				}
			}
		}
	}
	w.runnable = all
	return all
}

func (w *world) do(e event) {
	switch {
	case e.task != nil:
		e.task.step()
	case e.run != nil:
		e.run()
	default:
		m := w.net.queue[e.message]
		w.net.queue = append(w.net.queue[:e.message], w.net.queue[e.message+1:]...)
		w.net.deliver(m)
	}
}

// sees is what a session's watchers would do now: watchHold, watchFilling and probation of worker/move.
func (h *host) sees(s *session) func() {
	if s.Role != migration.Target || s.Nothing || s.Cold {
		return nil
	}
	t := h.place.tree
	if !h.mine(s) {
		t = nil
	}
	released := s.Step == workerapi.StepReleased && !s.Gone
	switch {
	case s.Step == workerapi.StepHeld && !s.settledBy && !h.holds(s) && s.Verdict == migration.Undecided:
		return func() { h.watch(s, s.HoldLost(), nil) }
	case released && (t == nil || !t.alive):
		signal, code := 0, (*int)(nil)
		if t != nil {
			signal, code = t.signal, t.code
		}
		return func() {
			if signal == 0 && (code == nil || *code == 0) {
				h.passed(s, code, 0)
				h.w.net.tell(s)
				return
			}
			h.watch(s, rules.Program{rules.Kill}, func() { h.passed(s, code, signal) })
		}
	case h.unsynced(s) && t != nil:
		return func() { h.disk.safe = true }
	case s.Filling != nil && (s.Gone || t != nil && t.filled):
		return func() {
			s.Filling = nil
			if h.mine(s) && h.disk.safe {
				s.Files = workerapi.FilesFlushed
			}
			h.w.net.tell(s)
		}
	case s.Filling != nil && t != nil && !t.filled && t.filler && !t.asleep:
		return func() { t.filled, t.filler = true, false }
	case s.Filling != nil && t != nil && t.alive && !t.filler && !(s.Step == workerapi.StepHeld && s.Verdict != migration.Undecided):
		p, _ := s.Unfilled()
		if len(p) == 0 {
			return nil
		}
		return func() {
			h.watch(s, p, func() {
				if s.Step == workerapi.StepReleased {
					s.Passed(nil, 9)
				}
			})
		}
	}
	return nil
}

// passed notes that a released tree has ended. Its files may still have to be written.
func (h *host) passed(s *session, code *int, signal int) {
	s.Passed(code, signal)
	if h.unsynced(s) {
		s.Filling = fillingNow
	}
}

// holds says whether the engine still holds the tree for a session.
func (h *host) holds(s *session) bool {
	return s.hold != nil && h.place.keeper && h.place.hold == s.hold && s.hold.criu
}

// watch carries out what a watcher has found to be done; it takes the right to act, as a verdict does.
func (h *host) watch(s *session, p rules.Program, then func()) {
	if len(p) == 0 {
		return
	}
	s.act = &task{s: s, what: watching, prog: p, all: s.Step != workerapi.StepReleased, then: func() {
		if then != nil {
			then()
		}
		h.w.net.tell(s)
	}}
}

// news is what the record learns of a heartbeat.
func (w *world) news(h *host) {
	wl := w.state.Workloads[name]
	h.bury()
	if wl.Owner != h.name {
		return
	}
	if change := services.News(wl, h.status(), w.lead.clock()); change != nil && w.apply(w.lead, change) == nil { // refused if the record has moved on
		w.say("log", "the workload is %s on %s", w.state.Workloads[name].Life, h.name)
	}
}

// endOrphans ends sessions that a host still has of migrations that are over, as the coordinator does.
func (w *world) endOrphans(h *host) {
	for _, s := range h.sessions {
		m, ok := w.state.Migrations[s.Migration]
		if !ok || !m.Phase.Final() || s.Ended() || s.act != nil || !s.opened {
			continue
		}
		for _, a := range moves.Stray(m) {
			if a.Do == moves.Confirm {
				if s.Verdict == migration.Commit && s.Ruled {
					h.confirm(s, nil, a.Epoch)
				}
			} else {
				h.decide(s, nil, a.Verdict, a.Epoch)
			}
			if s.act != nil {
				w.say(w.lead.name(), "%s: %s an orphaned session on %s", m.ID, a.Do, h.name)
				break
			}
		}
	}
}

// askVerdicts has a worker ask for the verdicts on sessions of which no leader speaks, as the agent's pollVerdicts.
func (w *world) askVerdicts(h *host) {
	if !h.heeds() {
		return
	}
	for _, s := range h.sessions {
		if s.Ended() || !s.opened || int(w.now/tick)-s.heard < 4 {
			continue
		}
		l := w.lead
		if len(w.old) > 0 && w.draw(2) == 1 {
			l = w.old[len(w.old)-1] // which answers from the record as it knows it
		}
		if m, ok := l.state.Migrations[s.Migration]; ok && !l.gone {
			s.heard = int(w.now / tick)
			phase := m.Phase
			if m.Verdict() == migration.Reclaim { // as the agent reads the reply
				phase = migration.Reclaimed
			}
			w.net.send(&message{kind: learn, to: h, id: s.Migration, phase: phase})
		}
	}
}
