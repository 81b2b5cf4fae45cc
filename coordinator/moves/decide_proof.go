package moves

import (
	"time"

	"drover/coordinator/evidence"
	"drover/coordinator/record"
	"drover/internal/errs"
	"drover/internal/model/migration"
	"drover/internal/model/reason"
	workerapi "drover/worker/api"
)

// hopeless returns why an undecided migration cannot continue, or the zero Reason if it can.
func (v *View) hopeless() reason.Reason {
	m := v.Migration
	if found := v.Source.Session.HoldBroken; !found.IsZero() { // the tree may have changed since its dump
		return evidence.WhyHoldBroken(m, found)
	}
	if !v.Now.Before(m.Deadline) {
		return reason.New(reason.DeadlinePassed, "the deadline passed while it was %s", m.Phase).WithCommand("give it more time with --deadline, or less to move")
	}
	if at := v.freezeEnds(); !at.IsZero() && !v.Now.Before(at) {
		if m.Options.IsCold() && v.Source.step() == workerapi.StepReady && v.Source.Lost.IsZero() {
			return reason.New(reason.CutOverTooLong, "%s has not ended %s after it was told to, perhaps because it cannot save its data: "+
				"it is left running", m.Workload, freezeLimit(m)).
				WithCommand("see its output, fix the cause and repeat the move; if it needs longer, raise --freeze-deadline")
		}
		if v.Source.step() == workerapi.StepReady && v.Source.Lost.IsZero() {
			return reason.New(reason.CutOverTooLong, "the cut-over took longer than %s: %s has not finished its last round or its dump",
				freezeLimit(m), m.Source).
				WithCommand("see in its log what it was waiting for: journalctl -u drover-worker; or allow more with --freeze-deadline")
		}
		return reason.New(reason.CutOverTooLong, "the cut-over took longer than %s", freezeLimit(m)).
			WithCommand("see that the hosts reach each other, or allow more with --freeze-deadline")
	}
	for _, s := range []Side{v.Source, v.Target} {
		if why := v.givenUp(s); why.Code != "" {
			return why
		}
	}
	if v.Source.Session.SendsNoMore && v.Target.Known && rank[v.Target.step()] < rank[workerapi.StepStaged] {
		return reason.New(reason.WorkerRestarted, "the worker of %s was restarted before %s had all", m.Source, m.Target).WithCommand("migrate again")
	}
	src, dst := v.Source.Session.Digest, v.Target.Session.Digest
	if v.Target.step() == workerapi.StepHeld && src != "" && dst != "" && src != dst {
		return reason.New(reason.CopyDiffers, "the image on %s is not the one that %s sent: digest %s, not %s", m.Target, m.Source, dst, src)
	}
	return reason.Reason{}
}

// givenUp returns why a host cannot do its part before the verdict, or the zero Reason if it still can.
func (v *View) givenUp(s Side) reason.Reason {
	phase := v.Migration.Phase
	switch {
	case s.Removed:
		return reason.New(reason.HostRemoved, "host %s was removed", s.Host)
	case s.Rebooted:
		return reason.New(reason.HostRebooted, "host %s has rebooted", s.Host)
	case errs.Has(s.Refused, errs.VolumeNotEmpty):
		return reason.Reason{Code: reason.VolumeOccupied, Text: s.Refused.Error(), Command: errs.NextOf(s.Refused)}
	case s.Refused != nil:
		return reason.Reason{Code: reason.HostFailed, Text: s.Refused.Error(), Command: errs.NextOf(s.Refused)}
	case s.step() == workerapi.StepFailed:
		return reason.Reason{Code: reason.HostFailed, Text: s.Host + ": " + s.Session.Error, Command: s.Session.Next}
	case s.step() == workerapi.StepUndone || s.step() == workerapi.StepDone:
		return reason.New(reason.SessionLost, "host %s has ended its session", s.Host)
	case s.Absent && phase != migration.Admitted:
		return reason.New(reason.SessionLost, "host %s has lost its session", s.Host)
	case !s.Lost.IsZero() && v.Now.Sub(s.Lost) >= silenceTimeout(phase):
		return reason.New(reason.HostSilent, "host %s has not answered for %s: %v", s.Host, silenceTimeout(phase), s.Trouble).WithCommand(seeWorker)
	}
	return reason.Reason{}
}

// freezeLimit returns the time allowed from the freeze to the verdict. After that the verdict is ABORT.
func freezeLimit(m record.Migration) time.Duration {
	if asked := m.Options.FreezeDeadline; asked > 0 {
		return asked
	}
	if m.Options.IsCold() || m.Options.IsLiveBesideCold() {
		return max(migration.DefaultStopTime, 10*m.Predicted)
	}
	return max(leastFreezeLimit, 10*m.Predicted)
}

// freezeEnds returns the cut-over's deadline. It returns zero before the freeze and once the target is held, when all
// slow steps are done. A new leader gets extra time to query the hosts, so that it does not abort a complete cut-over.
func (v *View) freezeEnds() time.Time {
	frozen := v.Migration.Entered(migration.Frozen)
	switch {
	case frozen.IsZero() || v.Target.step() == workerapi.StepHeld:
		return time.Time{}
	case !v.Source.Known || !v.Target.Known:
		return frozen.Add(freezeLimit(v.Migration) + silenceWhileFrozen)
	}
	return frozen.Add(freezeLimit(v.Migration))
}

// wakeForTimeouts schedules a wake-up for each timeout that could change the result of hopeless.
func (v *View) wakeForTimeouts() []Action {
	m := v.Migration
	at := m.Deadline
	if end := v.freezeEnds(); !end.IsZero() && end.Before(at) {
		at = end
	}
	acts := []Action{{Do: Wake, At: at}}
	for _, s := range []Side{v.Source, v.Target} {
		if !s.Lost.IsZero() {
			acts = append(acts, v.wakeForSilence(s))
		}
	}
	return acts
}

func silenceTimeout(p migration.Phase) time.Duration {
	if p == migration.Admitted || p == migration.Copying {
		return silenceWhileCopying
	}
	return silenceWhileFrozen
}

// targetDead returns the proof that the tree does not and will not run on the target, or the zero Reason. A silent
// target is no proof. Nor is exit code 0: the tree has finished its work, and the source would repeat it.
func (v *View) targetDead() reason.Reason {
	t, host := v.Target, v.Migration.Target
	switch {
	case v.cold():
		return v.neverServed()
	case t.Rebooted:
		return reason.New(reason.HostRebooted, "host %s has rebooted", host)
	case !t.Known || t.Absent:
	case t.Session.NeverRan:
		return reason.New(reason.NeverRan, "the service never ran on %s: %s", host, t.Session.Error)
	case (t.step() == workerapi.StepReleased || t.step() == workerapi.StepFailed) && !t.Session.Alive && t.Session.ExitSignal != 0:
		why := reason.New(reason.KilledOnTarget, "the service was ended on %s by signal %d", host, t.Session.ExitSignal)
		if t.Session.Error != "" {
			why.Text += ": " + t.Session.Error
		}
		return why
	case (t.step() == workerapi.StepReleased || t.step() == workerapi.StepFailed) && !t.Session.Alive && t.Session.ExitCode != nil && *t.Session.ExitCode != 0:
		return reason.New(reason.FailedOnTarget, "the service ended on %s with exit code %d", host, *t.Session.ExitCode)
	}
	return reason.Reason{}
}
