package sim

import (
	"drover/coordinator/moves"
	"drover/coordinator/protection"
	"drover/internal/errs"
	"drover/internal/model/migration"
	workerapi "drover/worker/api"
)

// Kinds of messages.
type kind uint8

const (
	call     kind = iota // a leader's, to a host
	reply                // to a call or a proposal
	propose              // to the log
	told                 // a session's state, on an open stream of events
	lastWord             // a source's, that the target has all now
	received             // the target's, that it has
	learn                // what the record says, to a worker that asked
	order                // a leader's, to restore the workload, or to say what came of that
	ordered              // the answer
	sent                 // a restore point, to a host that keeps it
	tell                 // a leader's order about points
	errand               // a call about a service, its answer, or a status that is late
)

// message is under way.
type message struct {
	kind   kind
	from   *driver
	to     *host
	id     migration.ID
	action moves.Action
	call   int
	state  *workerapi.SessionState
	err    error
	phase  migration.Phase
	boot   int // of the sending side's life; streams end with it
	start  *start
	lead   *leader // of tell
	order  *protection.Action
	number uint64 // of that order
	point  *point

	do, lost func() // of an errand
}

// network carries the messages between leaders, hosts and the log, and may lose, repeat or reorder them.
type network struct {
	w     *world
	queue []*message // under way, the oldest first
}

func (nw *network) send(m *message) { nw.queue = append(nw.queue, m) }

// drop loses a message: who waits for an answer gets an error in the end.
func (nw *network) drop(i int) {
	m := nw.queue[i]
	nw.queue = append(nw.queue[:i], nw.queue[i+1:]...)
	switch m.kind {
	case call, propose, reply:
		nw.send(&message{kind: reply, from: m.from, action: m.action, call: m.call, err: errs.New(errs.Timeout, "no answer")})
	case order, ordered:
		m.start.lost(nw.w)
	case errand:
		if m.lost != nil {
			m.lost()
		}
	}
}

func (k kind) String() string {
	return [...]string{"a call", "an answer", "a proposal", "an event", "the last word", "the acknowledgement", "what the record says", "an order to restore", "what came of it", "a restore point", "an order about points", "an errand"}[k]
}

// deliver lets a message arrive.
func (nw *network) deliver(m *message) {
	switch m.kind {
	case call:
		m.to.called(m)
	case reply:
		m.from.answered(m)
	case propose:
		nw.w.take(m)
	case told:
		if d := m.from; !d.lead.gone && !d.over {
			if m.action.Role == migration.Source {
				d.view.Source.Hear(*m.state, d.lead.clock())
			} else {
				d.view.Target.Hear(*m.state, d.lead.clock())
			}
			d.act()
		}
	case lastWord:
		if s := m.to.session(m.id); m.to.serves() && s != nil && s.Role == migration.Target && s.opened {
			s.lastWord = true
		}
	case received:
		if s := m.to.session(m.id); m.to.serves() && s != nil && s.Role == migration.Source && m.boot == m.to.lives {
			s.acked = true
		}
	case learn:
		m.to.learn(m)
	case order:
		m.to.ordered(m.start)
	case ordered:
		m.start.answered(nw.w)
	case sent:
		m.to.keep(m.point)
	case tell:
		m.to.told(m)
	case errand:
		m.do()
	}
}

// answer sends what came of a call.
func (nw *network) answer(m *message, st *workerapi.SessionState, err error) {
	if m == nil || m.from == nil {
		return
	}
	if m.kind == learn {
		return
	}
	nw.send(&message{kind: reply, from: m.from, action: m.action, call: m.call, state: st, err: err})
}

// tell sends a session's state to the leaders that follow it.
func (nw *network) tell(s *session) {
	tellOne := func(l *leader) {
		d := l.driver(s.Migration)
		if d == nil || l.gone {
			return
		}
		side := &d.view.Source
		if s.Role == migration.Target {
			side = &d.view.Target
		}
		if !side.Known {
			return
		}
		st := s.SessionState
		nw.send(&message{kind: told, from: d, action: moves.Action{Role: s.Role}, state: &st})
	}
	tellOne(nw.w.lead)
	for _, l := range nw.w.old {
		tellOne(l)
	}
}

// loseOne drops or repeats a message.
func (nw *network) loseOne() {
	w := nw.w
	if len(nw.queue) == 0 {
		return
	}
	i := w.draw(len(nw.queue))
	m := nw.queue[i]
	if w.draw(3) == 1 {
		if m.kind != propose { // a command that comes twice has one id, and acts once: record's own test
			again := *m
			nw.send(&again)
			w.hit(repeated)
			w.say("", "%s of %s is repeated", m.kind, m.action.Do)
		}
		return
	}
	w.hit(dropped)
	w.say("", "%s of %s is lost", m.kind, m.action.Do)
	nw.drop(i)
}

// reorder lets a message arrive before older ones.
func (nw *network) reorder() {
	if len(nw.queue) < 2 {
		return
	}
	i := 1 + nw.w.draw(len(nw.queue)-1)
	m := nw.queue[i]
	nw.queue = append(nw.queue[:i], nw.queue[i+1:]...)
	nw.w.hit(reordered)
	nw.deliver(m)
}

// errand sends a call whose content is do. lost is called instead if the call is dropped, and may be nil.
func (nw *network) errand(do, lost func()) { nw.send(&message{kind: errand, do: do, lost: lost}) }
