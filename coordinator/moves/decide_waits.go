package moves

import (
	"time"

	"drover/coordinator/record"
	"drover/internal/errs"
	"drover/internal/model/migration"
	"drover/internal/model/reason"
	workerapi "drover/worker/api"
)

// wait records what the migration waits for. The record also keeps the start time, for the next leader. If the reason
// is already recorded, the action only carries it.
func (v *View) wait(why reason.Reason) []Action { return v.waitOn("", why) }

// waitOn is like wait. It also names the host that does not answer, if any.
func (v *View) waitOn(silent string, why reason.Reason) []Action {
	m, note := v.Migration, why.Text
	switch {
	case why.Command != "":
		note += "; " + why.Command
	case silent != "":
		why = why.WithCommand("%s; if %s is gone for good: drover resolve %s", seeWorker, silent, m.ID)
	default:
		why = why.WithCommand("if that does not end: drover resolve %s", m.ID)
	}
	if m.NoteCode == why.Code && !m.NoteSince.IsZero() {
		why.Since = m.NoteSince
	}
	if m.Note == note {
		return []Action{{Do: Wake, At: v.Now.Add(idle), Why: why}}
	}
	if why.Since.IsZero() {
		why.Since = v.Now
	}
	change := record.Note{Migration: m.ID, Phase: m.Phase, Note: note, Code: why.Code, Since: why.Since}
	return []Action{{Do: Record, Change: change, Why: why}}
}

// waitForHost waits for the first host whose calls fail. It notes only one, because two notes would keep replacing each
// other.
func (v *View) waitForHost(sides ...Side) []Action {
	for _, s := range sides {
		if s.Trouble == nil || !s.Lost.IsZero() && v.Now.Sub(s.Lost) < silenceWhileFrozen {
			continue
		}
		why := reason.New(reason.WaitsForHost, "waiting for host %s: %v", s.Host, s.Trouble)
		if m := v.Migration; m.Phase == migration.Aborted && v.Source.step() == workerapi.StepUndone {
			why.Text += "; " + m.Source + " has already taken " + m.Workload + " back"
		}
		why.Since, why.Command = s.Lost, errs.NextOf(s.Trouble)
		return v.waitOn(s.silent(), why)
	}
	return nil
}

// waitForProof waits until it is known whether the target's tree lives: the source stays held until then.
func (v *View) waitForProof(format string, args ...any) []Action {
	why := reason.New(reason.WaitsForProof, format, args...)
	why.Since = v.Target.Lost
	return v.waitOn(v.Target.silent(), why)
}

// silent returns the host's name if it does not answer, else "".
func (s *Side) silent() string {
	if s.Lost.IsZero() {
		return ""
	}
	return s.Host
}

// waitForQuiet passes on the source's reason for not asking to freeze yet.
func (v *View) waitForQuiet() []Action {
	if why := v.Source.Session.Progress.Waits; why.Code != "" {
		return []Action{{Do: Wake, At: v.Now.Add(idle), Why: why}}
	}
	return nil
}

// wakeForSilence returns a wake-up for the time at which a silent host causes an abort. The action has a reason once the
// silence has lasted for the duration quiet.
func (v *View) wakeForSilence(s Side) Action {
	a := Action{Do: Wake, At: s.Lost.Add(silenceTimeout(v.Migration.Phase))}
	if v.Now.Sub(s.Lost) >= quiet {
		a.Why = reason.New(reason.WaitsForHost, "host %s does not answer: %v; the migration is aborted if that lasts", s.Host, s.Trouble).WithCommand(seeWorker)
		a.Why.Since, a.Why.Until = s.Lost, a.At
	}
	return a
}

// seeWorker is the advice for a host that does not answer.
const seeWorker = "see that its worker runs and can be reached"

// probationEnds is a wake at the end of probation.
func (v *View) probationEnds(end time.Time) Action {
	m := v.Migration
	why := reason.New(reason.WaitsForProbation, "%s runs on %s; %s keeps its copy held until that has proved to last", m.Workload, m.Target, m.Source)
	why.Since, why.Until = m.Entered(migration.Released), end
	return Action{Do: Wake, At: end, Why: why}
}

// waits returns the reasons for waiting that the actions carry.
func waits(acts []Action) (all []reason.Reason) {
	for _, a := range acts {
		if a.Why.Code != "" {
			all = append(all, a.Why)
		}
	}
	return all
}
