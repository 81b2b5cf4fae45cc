package moves

import (
	"time"

	"drover/coordinator/record"
	"drover/internal/errs"
	"drover/internal/model/migration"
	"drover/internal/model/reason"
	workerapi "drover/worker/api"
)

// View is the complete input of Next.
type View struct {
	Migration record.Migration
	Epoch     migration.Epoch // the workload's current epoch
	Shared    []string        // its volumes whose files every host sees; no decision depends on them any more
	Source    Side
	Target    Side
	Now       time.Time
	Ahead     *Turn         // the turn to wait for before the freeze, or nil
	Prelude   reason.Reason // set while a Prelude runs
	Mates     Mates
	stakes    stakes
}

// Side is the driver's knowledge of one host's session.
type Side struct {
	Host    string
	Known   bool // the host has reported to this driver, so Session is valid
	Session workerapi.SessionState
	Seen    time.Time // when the last report arrived
	Asked   time.Time // when the latest answered query was sent; a report may have been delayed
	Absent  bool      // the host answers and has no such session
	CutOver bool      // source: it has been told to freeze, and has agreed
	Limited *int64    // source: the last limit sent to it, or nil
	// FrozenAt and ReleasedAt are when the tree stopped on the source and ran on the target, by this coordinator's
	// clock.
	FrozenAt   time.Time
	ReleasedAt time.Time
	Refused    error     // a permanent error from the host
	Lost       time.Time // since when the host has not answered; zero if it does
	Trouble    error     // why the last call failed, nil if it did not
	Boot       string    // last reported boot id; "" if none reached this leader
	Removed    bool      // the host was removed from the record and will not return
	Fenced     bool      // a recorded resolution declares the host dead
	Rebooted   bool      // the host has rebooted since admission, which killed its trees

	cold bool // the migration is a cold move
}

// Refresh updates the view from the record and reports whether the migration is in it. boot returns a host's last
// reported boot id, or "".
func (v *View) Refresh(s *record.State, id migration.ID, boot func(host string) string, now time.Time) (known bool) {
	if v.Migration, known = s.Migrations[id]; !known {
		return false
	}
	m := v.Migration
	w := s.Workloads[m.Workload]
	v.Epoch, v.Shared, v.Now = w.Epoch, w.Spec.Shared(), now
	v.Mates, v.stakes = otherMembersOf(s, m), stakesOf(s, m)
	for _, role := range []migration.Role{migration.Source, migration.Target} {
		side, host := v.side(role), m.Host(role)
		_, in := s.Hosts[host]
		said := boot(host)
		side.Host, side.Removed, side.Boot = host, !in, said
		side.Fenced, side.Rebooted, side.cold = m.Fenced(role), m.Rebooted(role, said), v.cold()
	}
	return true
}

// side is the side of that role.
func (v *View) side(r migration.Role) *Side {
	if r == migration.Source {
		return &v.Source
	}
	return &v.Target
}

// rank orders a session's steps: what a host says may come twice and out of order, but a session never goes back.
var rank = map[workerapi.Step]int{
	workerapi.StepOpen: 1, workerapi.StepReady: 2, workerapi.StepFrozen: 3, workerapi.StepStaged: 4, workerapi.StepHeld: 5,
	workerapi.StepReleased: 6, workerapi.StepFailed: 7, workerapi.StepUndone: 8, workerapi.StepDone: 8,
}

// Answered records the result of an action: a session state, plain success or an error. of is the host that the result
// is about.
func (v *View) Answered(a Action, of migration.Role, st *workerapi.SessionState, err error, now time.Time) {
	s := v.side(of)
	if a.Do == Look && (err == nil || errs.KindOf(err) == errs.NotFound) && a.At.After(s.Asked) {
		s.Asked = a.At
	}
	if err != nil {
		s.fail(err, now)
		if (a.Do == Open || a.Do == CutOver) && s.Lost.IsZero() {
			s.Refused = errs.New(errs.KindOf(err), "%s on %s: %w", a.Do, s.Host, err)
		}
		return
	}
	switch a.Do {
	case CutOver:
		s.CutOver = true
	case Limit:
		s.Limited = &a.Limit
	}
	if st != nil {
		s.Hear(*st, now)
	}
}

// Hear records a host's report on its session. A stale report does not change the step.
func (s *Side) Hear(st workerapi.SessionState, now time.Time) {
	s.Lost, s.Trouble, s.Absent, s.Seen = time.Time{}, nil, false, now
	if st.HoldBroken.IsZero() { // no report takes that back
		st.HoldBroken = s.Session.HoldBroken
	}
	s.Session.HoldBroken = st.HoldBroken
	if s.Known && s.precedes(st.Step, s.Session.Step) {
		// After a restart of its worker, a source reports the step frozen again, whatever it had sent. Take only
		// the verdict and the proof of death from such a report.
		s.Session.NeverRan = s.Session.NeverRan || st.NeverRan
		if s.Session.Verdict == migration.Undecided {
			s.Session.Verdict = st.Verdict
		}
		return
	}
	if old := s.Session; s.Known && old.Step == st.Step && (old.ExitSignal != 0 || old.ExitCode != nil) { // a dead tree stays dead
		st.Alive, st.ExitSignal, st.ExitCode = false, old.ExitSignal, old.ExitCode
		st.Unchanged = st.Unchanged || old.Unchanged
	}
	s.Known, s.Session = true, st
	if s.FrozenAt.IsZero() && st.Role == migration.Source && rank[st.Step] >= rank[workerapi.StepFrozen] && st.FrozenFor > 0 {
		s.FrozenAt = now.Add(-st.FrozenFor)
	}
	if s.ReleasedAt.IsZero() && st.Role == migration.Target && st.Step == workerapi.StepReleased {
		s.ReleasedAt = now
	}
}

// precedes reports whether a session reaches step a before step b. The target of a cold move may serve after it has failed:
// if it could not write that down, its next worker tries the start again.
func (s *Side) precedes(a, b workerapi.Step) bool {
	const released, failed = workerapi.StepReleased, workerapi.StepFailed
	if s.cold && (a == released && b == failed || a == failed && b == released) {
		return a == failed
	}
	return rank[a] < rank[b]
}

// fail records that a call to the host failed.
func (s *Side) fail(err error, now time.Time) {
	s.Trouble = err
	switch errs.KindOf(err) {
	case errs.Unavailable, errs.Timeout:
		if s.Lost.IsZero() {
			s.Lost = now
		}
	case errs.NotFound:
		s.Lost, s.Absent, s.Seen = time.Time{}, true, now
	default: // the host answers, but did not report on its session
		s.Lost = time.Time{}
	}
}

// step is the session's step, "" if nothing is known of it.
func (s *Side) step() workerapi.Step {
	if !s.Known || s.Absent {
		return ""
	}
	return s.Session.Step
}

// undone says whether nothing is left to undo on the host.
func (s *Side) undone() bool {
	return s.Removed || s.Fenced || s.Absent || s.step() == workerapi.StepUndone
}

// ended says whether the host has ended its part of a committed migration.
func (s *Side) ended() bool {
	return s.Removed || s.Fenced || s.Absent || s.step() == workerapi.StepDone
}
