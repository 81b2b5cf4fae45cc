package drive

import (
	"time"

	"drover/coordinator/record"
	"drover/internal/errs"
	"drover/internal/migration"
	"drover/internal/reason"
)

// wait has the record say what the migration waits for. The time since when is kept by the record, so that the next
// leader knows it. If the record says it already, the action only carries the reason.
func (v *View) wait(why reason.Reason) []Action { return v.waitOn("", why) }

// waitOn is wait for a host that does not answer, if one is named.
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

// waitForHost waits for a host in trouble: the first of them, for two notes would take each other's place for ever.
func (v *View) waitForHost(sides ...Side) []Action {
	for _, s := range sides {
		if s.Trouble == nil || !s.Lost.IsZero() && v.Now.Sub(s.Lost) < patienceFrozen {
			continue
		}
		why := reason.New(reason.WaitsForHost, "waiting for host %s: %v", s.Host, s.Trouble)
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

// waitForQuiet passes on why a source that copies does not ask to freeze.
func (v *View) waitForQuiet() []Action {
	if why := v.Source.Session.Progress.Waits; why.Code != "" {
		return []Action{{Do: Wake, At: v.Now.Add(idle), Why: why}}
	}
	return nil
}

// patienceWith is a wake at the time when a host that does not answer has the migration aborted. It says so once the
// host has been silent for longer than a hiccup.
func (v *View) patienceWith(s Side) Action {
	a := Action{Do: Wake, At: s.Lost.Add(patience(v.Migration.Phase))}
	if v.Now.Sub(s.Lost) >= quiet {
		a.Why = reason.New(reason.WaitsForHost, "host %s does not answer: %v; the migration is aborted if that lasts", s.Host, s.Trouble).WithCommand(seeWorker)
		a.Why.Since, a.Why.Until = s.Lost, a.At
	}
	return a
}

// seeWorker is what to do about a host that does not answer.
const seeWorker = "see that its worker runs and can be reached"

// probationEnds is a wake at the end of probation.
func (v *View) probationEnds(end time.Time) Action {
	m := v.Migration
	why := reason.New(reason.WaitsForProbation, "%s runs on %s; %s keeps its copy held until that has proved to last", m.Workload, m.Target, m.Source)
	why.Since, why.Until = m.Entered(migration.Released), end
	return Action{Do: Wake, At: end, Why: why}
}

// Waits returns the reasons for waiting that the actions carry.
func Waits(acts []Action) (all []reason.Reason) {
	for _, a := range acts {
		if a.Why.Code != "" {
			all = append(all, a.Why)
		}
	}
	return all
}
