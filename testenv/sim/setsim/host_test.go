package setsim

import (
	"slices"
	"time"

	"drover/coordinator/moves"
	"drover/internal/errs"
	"drover/internal/model/migration"
	workerapi "drover/worker/api"
	"drover/worker/move/rules"
)

type host struct {
	name        string
	boot        int
	silentUntil time.Time
}

// part is what one host has of a member.
type part struct {
	session     *rules.Session // nil until it is opened
	granted     bool
	alive, runs bool // its tree
	wasHeld     bool
	wrote       bool // target: its tree has written to its files
	reachable   bool // target: nothing keeps its clients out
	promised    bool // target: it has written while it was reachable
	probed      bool // cold target
	parted      bool // target: it was told not to wait for cold members
	unchanged   bool // target: it has ended, and was found not to have

	// A verdict or a confirmation that is being carried out.
	program rules.Program
	verdict migration.Verdict
	then    func(reply)
}

type reply struct {
	state *workerapi.SessionState
	err   error
}

// report is a session's state, with what a target knows of the files of the whole set.
func (w *world) report(p *part) reply {
	st := p.session.SessionState
	st.Unchanged = st.Role == migration.Target && p.session.Gone && !slices.ContainsFunc(w.members, func(m *member) bool {
		other := m.parts[migration.Target]
		return m.keepsFiles && !other.unchanged && (other.session == nil || !other.session.NeverRan)
	})
	if st.Role == migration.Target && p.wasHeld && st.Verdict == migration.Commit { // package sim has files that are not flushed
		st.Files = workerapi.FilesFlushed
	}
	return reply{state: &st}
}

func (w *world) silent(role migration.Role) bool { return w.now.Before(w.hosts[role].silentUntil) }

// called is the arrival of a driver's call.
func (w *world) called(m *member, a moves.Action, answer func(reply)) {
	p := m.parts[a.Role]
	if a.Do == moves.Open && p.session == nil && !w.state.Migrations[m.id].Phase.Decided() && w.hosts[a.Role].boot == 0 {
		at := w.state.Migrations[m.id]
		s := rules.New(workerapi.OpenRequest{Migration: m.id, Role: a.Role, Epoch: a.Epoch, Options: at.Options, Restarting: moves.Restarting(w.state, at)})
		p.session = &s
	}
	switch {
	case p.session == nil:
		answer(reply{err: errs.New(errs.NotFound, "no such session")})
	case a.Do == moves.CutOver:
		err := p.session.CutOver(a.Epoch)
		p.granted = p.granted || err == nil
		answer(reply{err: err})
	case a.Do == moves.Decide:
		p.parted = len(w.state.Migrations[m.id].With) == 0
		program, err := p.session.Decide(a.Verdict, a.Epoch)
		w.begin(p, program, a.Verdict, err, answer)
	case a.Do == moves.Confirm:
		program, err := p.session.Confirm(a.Epoch)
		w.begin(p, program, migration.Commit, err, answer)
	default:
		answer(w.report(p))
	}
}

func (w *world) begin(p *part, program rules.Program, v migration.Verdict, err error, answer func(reply)) {
	switch {
	case len(p.program) > 0:
		answer(reply{err: errs.New(errs.Conflict, "it is busy")})
	case err != nil:
		answer(reply{err: err})
	case len(program) == 0:
		answer(w.report(p))
	default:
		p.program, p.verdict, p.then = program, v, answer
	}
}

// ask has a worker ask for the verdict, as it does when no leader calls. The answer may come late.
func (w *world) ask(m *member, role migration.Role) {
	p, at := m.parts[role], w.state.Migrations[m.id]
	if p.session == nil || w.silent(role) || role == migration.Source && at.SourceWaits() {
		return
	}
	phase := at.Phase
	if at.Verdict() == migration.Reclaim {
		phase = migration.Reclaimed
	}
	w.net = append(w.net, message{arrive: func() {
		if v, epoch, _ := p.session.Learn(phase); v != migration.Undecided {
			program, err := p.session.Decide(v, epoch)
			w.begin(p, program, v, err, func(reply) {})
		}
	}})
}

// work lets a session take its next step.
func (w *world) work(m *member, role migration.Role) {
	p := m.parts[role]
	s := p.session
	all := func(is func(*part) bool) bool {
		return !slices.ContainsFunc(w.members, func(m *member) bool { return !is(m.parts[migration.Source]) })
	}
	switch source := role == migration.Source; {
	case !source && p.runs && m.keepsFiles && !p.promised && w.IntN(8) == 0:
		w.say("%s writes on the target, reachable: %t", m.name, p.reachable)
		p.wrote, p.promised = true, p.reachable
		return
	case len(p.program) > 0:
		w.operate(m, role)
	case s == nil || s.Verdict != migration.Undecided:
		return
	case source && s.Step == workerapi.StepOpen:
		s.Step = workerapi.StepReady
	case source && s.Step == workerapi.StepReady && p.runs && all(func(p *part) bool { return p.granted }):
		p.runs = false
		s.Frozen(w.now)
	case source && s.Step == workerapi.StepReady && all(func(p *part) bool { return !p.runs }):
		s.Done(rules.Dump, "")
		s.Done(rules.TellStaged, "")
	case !source && s.Step == workerapi.StepOpen && m.parts[migration.Source].session != nil && m.parts[migration.Source].session.Holds:
		p.alive, p.wasHeld = !m.cold, true
		s.Done(rules.Restore, "")
		s.Done(rules.TellHeld, "")
	default:
		return
	}
	w.tell(m, role)
}

// operate carries out the next operation of a program.
func (w *world) operate(m *member, role migration.Role) {
	p := m.parts[role]
	op := p.program[0]
	if p.program = p.program[1:]; op == rules.Deny {
		p.program = nil
		p.then(reply{err: errs.New(errs.Failed, "the tree cannot be released")})
		return
	}
	p.session.Begin(op)
	if err := w.keepInStep(m, op); err != nil {
		p.program, _ = p.session.Else(op, err)
		for _, op := range p.program {
			p.session.Done(op, p.verdict)
		}
		p.program = nil
		p.then(reply{err: err})
		return
	}
	switch op {
	case rules.Start:
		p.alive = !m.killed
		p.runs = p.alive
	case rules.Return:
		if m.cold && !p.session.Nothing {
			p.alive, p.runs = true, true
		}
	case rules.Serve:
		p.reachable = true
	case rules.LetRun, rules.Thaw:
		w.say("%s may run on the %s", m.name, role)
		p.runs = p.alive
		p.reachable = p.reachable || !p.session.Mixed
	case rules.AwaitCold:
		p.reachable = true
	case rules.Kill:
		p.alive, p.runs, p.unchanged = false, false, !p.wrote
	case rules.Discard, rules.EndTree:
		w.say("%s is ended on the %s", m.name, role)
		p.alive, p.runs = false, false
	}
	if p.session.Done(op, p.verdict); op == rules.SeeAlive && !p.alive {
		p.unchanged = !p.wrote
		p.session.Passed(nil, 9)
	}
	if len(p.program) == 0 {
		p.then(w.report(p))
	}
}

// keepInStep fails if an op has to wait for cold members, or finds that the member's own start has failed. A live member
// never waits for its servers, so that it runs as early as it ever may.
func (w *world) keepInStep(m *member, op rules.Op) error {
	p := m.parts[migration.Target]
	var reached func(*part) bool
	switch {
	case m.cold && (op == rules.Probe && !p.probed || op == rules.Accept) && !p.alive:
		return errs.New(errs.Failed, "%w", rules.ErrNoStart)
	case op == rules.Probe:
		p.probed = true
		reached = func(other *part) bool { return other.probed }
	case op == rules.Serve, op == rules.AwaitCold:
		reached = func(other *part) bool { return other.session.Ran }
	default:
		return nil
	}
	for _, other := range w.members {
		theirs := other.parts[migration.Target]
		if other == m || !other.cold || p.parted {
			continue
		}
		if theirs.session.NeverRan || !reached(theirs) && !theirs.session.Ran {
			return errs.New(errs.Conflict, "it waits for %s", other.name)
		}
	}
	return nil
}

// tell sends a session's state to the driver that follows it.
func (w *world) tell(m *member, role migration.Role) {
	side, st := &m.view.Source, *w.report(m.parts[role]).state
	if role == migration.Target {
		side = &m.view.Target
	}
	if side.Known && !w.silent(role) {
		w.net = append(w.net, message{arrive: func() { side.Hear(st, w.now) }})
	}
}

// kill ends a member's tree that runs on the target.
func (w *world) kill(m *member) {
	if p := m.parts[migration.Target]; p.runs {
		w.say("%s is killed on the target", m.name)
		p.alive, p.runs, m.killed = false, false, true
		if m.cold || p.session.Step != workerapi.StepReleased { // nothing watches it
			return
		}
		p.unchanged = !p.wrote
		p.session.Passed(nil, 9)
		w.tell(m, migration.Target)
	}
}

// fail ends a session's work with an error. A target loses its copy.
func (w *world) fail(m *member, role migration.Role) {
	p := m.parts[role]
	if s := p.session; s != nil && s.MayFail() && len(p.program) == 0 {
		w.say("the %s of %s fails", role, m.name)
		s.Step, s.Broken = workerapi.StepFailed, true
		if role == migration.Target {
			p.alive, s.Gone = false, true
			s.Look()
		}
		w.tell(m, role)
	}
}

// reboot ends all trees of a host.
func (w *world) reboot(role migration.Role) {
	w.say("the %s reboots", role)
	w.hosts[role].boot++
	w.sourceGone = w.sourceGone || role == migration.Source
	for _, m := range w.members {
		p := m.parts[role]
		if len(p.program) > 0 {
			p.then(reply{err: errs.New(errs.Unavailable, "the host has gone down")})
		}
		p.alive, p.runs, p.program = false, false, nil
		if s := p.session; s != nil && !s.Ended() {
			s.Nothing, s.Gone, s.Holds = true, true, false
			if !s.Cold || !s.Ran { // else the workload is this host's, whatever has become of its tree
				s.Step = workerapi.StepFailed
			}
			s.Look()
		}
	}
}
