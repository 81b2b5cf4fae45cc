package moves

import (
	"time"

	"drover/coordinator/api"
	"drover/coordinator/record"
	"drover/internal/model/migration"
	"drover/internal/model/reason"
	workerapi "drover/worker/api"
)

// Verb is what an action does.
type Verb string

const (
	Open    Verb = "open"     // open a host's session
	Look    Verb = "look"     // query a host's session
	CutOver Verb = "cut over" // tell the source that it may freeze
	Limit   Verb = "limit"    // set the source's bandwidth limit
	Decide  Verb = "decide"   // deliver the verdict
	Confirm Verb = "confirm"  // end a committed session
	Record  Verb = "record"   // propose Change
	Wake    Verb = "wake"     // decide again at At
)

// Action is one thing to do now.
type Action struct {
	Do      Verb
	Role    migration.Role // of the host it is done on
	Verdict migration.Verdict
	Epoch   migration.Epoch
	Change  record.Change
	Limit   int64         // bytes a second, 0 is none
	Keep    bool          // confirm: the source keeps its tree
	At      time.Time     // for Wake, when to wake; for a query, when it was sent
	Why     reason.Reason // wake, record: what the migration waits for, if anything
}

// Timeouts for a host that does not answer before the verdict, and for a cut-over that does not end.
const (
	silenceWhileCopying = 30 * time.Second // the copy needs no coordinator: a worker may come back
	silenceWhileFrozen  = 5 * time.Second  // the tree stands still
	quiet               = 2 * time.Second  // a host that has said nothing for so long is asked
	// A cut-over counts as stuck once it has taken ten times the expected time, and at least this long. For example,
	// the link may have died during the freeze. The tree is intact, so it resumes on the source.
	leastFreezeLimit = 30 * time.Second
)

// Next returns the actions to take now. It is pure, so it keeps returning an action in progress until the view shows
// its effect.
func Next(v View) []Action {
	return append(v.protocol(), v.keepInTouch()...)
}

func (v *View) protocol() []Action {
	switch m := v.Migration; m.Phase {
	case migration.Admitted, migration.Copying, migration.Frozen, migration.Staged, migration.Held:
		if why := v.hopeless(); why.Code != "" {
			return []Action{v.step(record.Step{Events: []migration.Event{migration.EvAbort}, Reason: why.Text, Code: why.Code, Next: why.Command})}
		}
		return append(v.forward(), v.wakeForTimeouts()...)
	case migration.Committed:
		return v.release()
	case migration.Released:
		return v.probation()
	case migration.Aborted:
		return v.undoAbort()
	case migration.Reclaimed:
		return v.undoCommit()
	}
	return nil
}

// forward returns the next actions towards the verdict. It never waits for a poll: each step follows from a host's
// event.
func (v *View) forward() []Action {
	m := v.Migration
	if m.Phase == migration.Admitted {
		switch {
		case v.Prelude.Code != "":
			return []Action{{Do: Wake, At: v.Now.Add(idle), Why: v.Prelude}}
		case !v.Target.Known:
			return []Action{{Do: Open, Role: migration.Target, Epoch: m.Epoch}}
		case !v.Source.Known:
			return []Action{{Do: Open, Role: migration.Source, Epoch: m.Epoch}}
		}
		return []Action{v.step(record.Step{Events: []migration.Event{migration.EvBegin}})}
	}
	if queries := v.unknown(); len(queries) > 0 {
		return queries
	}
	source := rank[v.Source.step()]
	if m.Phase == migration.Copying {
		if m.Ballot != nil {
			return []Action{v.waitForMembers("are ready to freeze")}
		}
		if source == rank[workerapi.StepReady] {
			return []Action{v.grant()}
		}
		return append(v.limit(), v.waitForQuiet()...)
	}
	if source < rank[workerapi.StepFrozen] {
		if v.Source.CutOver {
			return nil // it has agreed, and will report when it is frozen
		}
		return []Action{{Do: CutOver, Role: migration.Source, Epoch: m.Epoch}}
	}
	if v.Target.step() != workerapi.StepHeld {
		return nil
	}
	if m.Ballot != nil {
		return nil // the last member of its set to be held brings the verdict
	}
	return []Action{v.step(record.Step{Events: toCommit[m.Phase], Note: v.digestNote()})}
}

// grant allows a source that has asked to freeze to do so, once it is its turn.
func (v *View) grant() Action {
	if v.Ahead != nil {
		why := reason.New(reason.WaitsForTurn, "migration %s cuts over first: one service at a time stands still on a host", v.Ahead.Migration)
		why.Until = v.Ahead.Until
		return Action{Do: Wake, At: why.Until, Why: why}
	}
	p := v.Source.Session.Progress
	step := record.Step{Events: []migration.Event{migration.EvFreeze}, Note: v.grantNote(), Predicted: p.BlackoutGuess, Expected: p.Expected}
	for _, r := range p.Rounds {
		if p.Limit == 0 { // a limited rate does not show the link's speed
			step.Copied.Bytes += api.Sent(r.PagesSent, r.WireBytes)
			step.Copied.Took += r.Took
		}
	}
	return v.step(step)
}

// limit sends a changed bandwidth limit to a source that is copying.
func (v *View) limit() []Action {
	wanted, has := max(0, v.Migration.Options.Bandwidth), v.Source.Session.Progress.Bandwidth
	if v.Source.Limited != nil {
		has = *v.Source.Limited
	}
	if wanted == has || v.Source.step() != workerapi.StepOpen {
		return nil
	}
	return []Action{{Do: Limit, Role: migration.Source, Limit: wanted}}
}

// grantNote returns the note for a granted freeze. If the blackout will exceed the budget, the note says why the source
// freezes anyway.
func (v *View) grantNote() string {
	if note := v.Source.Session.Progress.Note; note != "" {
		return "freeze granted, " + note
	}
	return "freeze granted"
}

// toCommit lists the events from each phase of the cut-over to COMMIT. They are recorded in one log entry, so the
// verdict follows HELD after one round trip to the majority.
var toCommit = map[migration.Phase][]migration.Event{
	migration.Frozen: {migration.EvStaged, migration.EvHeld, migration.EvCommit},
	migration.Staged: {migration.EvHeld, migration.EvCommit},
	migration.Held:   {migration.EvCommit},
}

func (v *View) digestNote() string {
	if d := v.Target.Session.Digest; d != "" {
		return "digest " + d
	}
	return ""
}

// release delivers COMMIT: to the target at once, to the source when the target runs or does not answer.
func (v *View) release() []Action {
	m := v.Migration
	if proof := v.targetDead(); proof.Code != "" {
		return v.afterDeath(proof)
	}
	if v.Target.step() == workerapi.StepReleased {
		return v.released()
	}
	acts := []Action{{Do: Decide, Role: migration.Target, Verdict: migration.Commit, Epoch: m.Epoch + 1}}
	if !v.Target.Known { // a new leader: a target that cannot release says only in its state whether the tree ever ran there
		acts = append(acts, Action{Do: Look, Role: migration.Target})
	}
	if v.Target.Trouble == nil {
		return acts
	}
	acts = append(acts, v.tellSource()...)
	if v.Target.Lost.IsZero() {
		return append(acts, v.waitForHost(v.Target)...)
	}
	return append(acts, v.waitForProof("%s has not answered since COMMIT and may run %s: the source stays held until it is known", m.Target, m.Workload)...)
}

// released records that the target has let its tree run.
func (v *View) released() []Action {
	if !v.Source.Known && v.Source.Trouble == nil { // a new leader does not know since when the source is frozen
		return []Action{{Do: Look, Role: migration.Source}}
	}
	released := v.step(record.Step{Events: []migration.Event{migration.EvReleased}, Blackout: v.blackout(), Pause: v.pause()})
	return append([]Action{released}, v.tellSource()...)
}

// tellSource lets the source know of COMMIT, if it does not.
func (v *View) tellSource() []Action {
	if v.Source.Session.Verdict == migration.Commit || v.Source.ended() {
		return nil
	}
	return []Action{{Do: Decide, Role: migration.Source, Verdict: migration.Commit, Epoch: v.Migration.Epoch + 1}}
}

// probation watches the target; once it has lived long enough the source is ended, then the target's images are
// dropped.
func (v *View) probation() []Action {
	m := v.Migration
	if proof := v.targetDead(); proof.Code != "" && !m.ProbationOver {
		return v.afterDeath(proof)
	}
	acts := v.tellSource()
	end := m.Entered(migration.Released).Add(probationOf(m))
	if v.Mates.Crashed { // the set stays, and that member starts again only once all have passed
		end = m.Entered(migration.Released)
	}
	switch {
	case v.cold() && !m.ProbationOver && m.Proven == nil: // its clients rule a RECLAIM out
		return append(acts, Action{Do: Record, Change: record.Note{Migration: m.ID, Phase: m.Phase, ProbationOver: true, Answers: v.answers()}})
	case m.Proven != nil:
		if !v.Target.Known {
			acts = append(acts, Action{Do: Look, Role: migration.Target})
		}
		return append(acts, v.waitForMembers("have passed probation"))
	case !m.ProbationOver && v.Now.Before(end):
		if !v.Target.Known {
			acts = append(acts, Action{Do: Look, Role: migration.Target})
		}
		return append(acts, v.probationEnds(end))
	case !m.ProbationOver && (!v.Target.Lost.IsZero() || v.Target.Asked.Before(end)):
		// The target has not confirmed that the tree is alive since probation ended. The source stays held until it
		// does.
		acts = append(acts, Action{Do: Look, Role: migration.Target})
		if !v.Target.Lost.IsZero() {
			acts = append(acts, v.waitForProof("%s does not answer: the source stays held until %s is known to live there", m.Target, m.Workload)...)
		}
		return acts
	case !m.ProbationOver && v.Target.step() != workerapi.StepReleased:
		// The target answers, but does not report a running tree. If it has rebooted, only its next heartbeat shows
		// that.
		says := "knows nothing of this migration"
		if !v.Target.Absent {
			says = "does not say that the service lives there: " + v.Target.Session.Error
		}
		return append(append(acts, v.waitForProof("%s %s; look there whether %s runs: the source stays held", m.Target, says, m.Workload)...),
			Action{Do: Wake, At: v.Now.Add(time.Second)}, Action{Do: Look, Role: migration.Target})
	case !m.ProbationOver && !v.Target.Session.Alive && v.Target.Session.ExitCode == nil && !v.stakes.Transient:
		return v.afterUnknownEnd()
	case !m.ProbationOver && v.Target.Session.Filling != nil && v.Target.Session.Filling.Unsynced:
		return append(acts, v.waitForFiles()...)
	case !m.ProbationOver && v.Target.Session.Filling != nil:
		return append(acts, v.wait(reason.New(reason.WaitsForMemory, "%s is still filling in the memory of %s: the source stays held until it has", m.Target, m.Workload))...)
	case !m.ProbationOver:
		return append(acts, Action{Do: Record, Change: record.Note{Migration: m.ID, Phase: m.Phase, ProbationOver: true, Answers: v.answers()}})
	case len(acts) > 0:
		return append(acts, v.waitForHost(v.Source)...)
	case !v.Source.ended():
		return append(v.waitForHost(v.Source), Action{Do: Confirm, Role: migration.Source, Epoch: m.Epoch + 1, Keep: m.KeepsSource() && !v.stakes.Transient})
	case !v.Target.ended():
		return append(v.waitForHost(v.Target), Action{Do: Confirm, Role: migration.Target, Epoch: m.Epoch + 1})
	}
	return []Action{v.step(record.Step{Events: []migration.Event{migration.EvConfirm}})}
}

// undoAbort rolls both hosts back in parallel. That is safe because the tree cannot have run on the target before
// COMMIT.
func (v *View) undoAbort() []Action {
	var acts []Action
	var open []Side
	for _, role := range []migration.Role{migration.Source, migration.Target} {
		if s := v.side(role); !s.undone() {
			acts = append(acts, Action{Do: Decide, Role: role, Verdict: migration.Abort, Epoch: v.Migration.Epoch})
			open = append(open, *s)
		}
	}
	if len(acts) == 0 {
		notLive := v.Source.Session.NotLive || v.Target.Session.NotLive
		acts = append(acts, v.step(record.Step{Events: []migration.Event{migration.EvUndone}, NotLive: notLive}))
	}
	return append(acts, v.waitForHost(open...)...)
}

// undoCommit brings the source back after RECLAIM, once nothing of the tree is left on the target: a dead root may have
// left children behind, and in a set the tree may be alive.
func (v *View) undoCommit() []Action {
	reclaim := func(s Side, role migration.Role) []Action {
		return append(v.waitForHost(s), Action{Do: Decide, Role: role, Verdict: migration.Reclaim, Epoch: v.Migration.Epoch + 2})
	}
	switch {
	case !v.Target.undone() && !v.Target.Rebooted:
		return reclaim(v.Target, migration.Target)
	case !v.Source.undone():
		return reclaim(v.Source, migration.Source)
	}
	return []Action{v.step(record.Step{Events: []migration.Event{migration.EvUndone}})}
}

// keepInTouch queries hosts that have been quiet, because the open stream of a dead host shows no error.
func (v *View) keepInTouch() []Action {
	if v.Migration.Phase.Final() {
		return nil
	}
	var acts []Action
	for _, role := range []migration.Role{migration.Source, migration.Target} {
		s := v.side(role)
		if !s.Known || s.Absent || s.Removed || s.undone() || s.ended() {
			continue
		}
		if at := s.Seen.Add(quiet); v.Now.Before(at) {
			acts = append(acts, Action{Do: Wake, At: at})
		} else {
			acts = append(acts, Action{Do: Look, Role: role})
		}
	}
	return acts
}

// unknown queries the hosts whose state is unknown. A new leader does this first.
func (v *View) unknown() []Action {
	var acts []Action
	for _, role := range []migration.Role{migration.Source, migration.Target} {
		if s := v.side(role); !s.Known {
			acts = append(acts, Action{Do: Look, Role: role})
		}
	}
	return acts
}

// step returns the action that proposes s from the migration's current phase.
func (v *View) step(s record.Step) Action {
	s.Migration, s.From, s.Epoch, s.Answers = v.Migration.ID, v.Migration.Phase, v.Epoch, v.answers()
	return Action{Do: Record, Change: s}
}

// blackout returns how long no copy of the tree ran. It prefers the target's measurement, based on a duration that the
// source sends with its last byte. That needs no common clock, but omits one trip over the link. Otherwise it uses this
// coordinator's clock, which includes the latency of the hosts' replies.
func (v *View) blackout() time.Duration {
	if measured := v.Target.Session.FrozenFor; measured > 0 {
		return measured
	}
	if v.Source.FrozenAt.IsZero() || v.Target.ReleasedAt.IsZero() {
		return 0
	}
	return v.Target.ReleasedAt.Sub(v.Source.FrozenAt)
}

func probationOf(m record.Migration) time.Duration {
	if m.Options.Probation > 0 {
		return m.Options.Probation
	}
	return migration.DefaultProbation
}
