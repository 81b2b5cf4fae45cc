package status

import (
	"fmt"
	"time"

	"drover/coordinator/fleet"
	"drover/coordinator/record"
	"drover/internal/model/reason"
	"drover/internal/model/workload"
)

// crashShownFor is how long a crash stays a problem after the workload was started again.
const crashShownFor = 5 * time.Minute

// whyExited says how a workload has ended. pointed is true if it has a restore point, which removing it would delete.
func whyExited(w record.Workload, st workload.Status, pointed bool) reason.Reason {
	end := w.End
	if !w.Ended() { // its host has reported the end, which is about to be recorded
		end = st.End
	}
	if end == nil {
		return whyExitedUnderOlder(w, st, pointed)
	}
	why := reason.New(reason.WorkloadExited, "%s %s on %s", w.Name, end, w.Owner).
		WithCommand("%s; drover start %s starts it again from its files", workload.WhereCauseIs(w.Spec, end, w.Owner), w.Name)
	switch why.Since = end.At; {
	case end.IsCarried():
		return why.WithCommand("%s", StartCarried(w))
	case st.Project != nil && st.Project.Done:
		return why.WithCommand("its compose project does not need it to run; drover rm %s forgets it", w.Name)
	case end.Restarting:
		if why.Code = reason.WaitsForRestart; end.Failed() {
			why.Code = reason.WorkloadRestarted
		}
		why.Text += ", and is being started again"
		return why.WithCommand("%s; drover stop %s leaves it stopped", workload.WhereCauseIs(w.Spec, end, w.Owner), w.Name)
	case end.Cause != workload.Finished && end.Cause != workload.StoppedBy:
		why.Code = reason.WorkloadCrashed
	}
	if !w.Spec.Traits().Sandboxed && !w.Spec.Supervised() && !end.Armed {
		why.Command = "drover rm " + w.Name + " forgets it"
	}
	if pointed {
		why.Command += "; drover recover " + w.Name + " goes back to its newest restore point, without what it wrote since"
	}
	if why.Code == reason.WorkloadCrashed {
		why.Command += "; drover stop " + w.Name + " leaves it stopped"
	}
	return why
}

// ownerHasForgotten reports whether the host on which a workload has ended has nothing of it any more, and so cannot start
// it. A removal or a release leaves that state if the record has missed it, as a backup does or after a lost reply.
func (v *Status) ownerHasForgotten(w record.Workload, now time.Time) bool {
	hasReported := w.Life == record.Exited || w.Life == record.Lost && w.End != nil && !w.FilesUnsure
	if !hasReported || w.End.IsCarried() || w.Spec.Traits().Transient || v.fleet.Silent(w.Owner, now) {
		return false
	}
	isReportNew := v.fleet.Report(w.Owner).At.Sub(w.Since) > ReportDelay
	if _, has := v.fleet.Status(w.Owner, w.Name); has || !isReportNew || v.IsBusy(w.Name) {
		return false
	}
	latest, err := v.node.Workload(w.Name) // a removal may have ended since w was read
	return err == nil && latest.Epoch == w.Epoch
}

// withOwnersEnd gives a lost workload an end, for the advice, if its owner is back with its newest files. The record
// has none if a recovery has failed meanwhile, because the owner never learns that recovery's epochs. Held output is
// left out: it promises more than those files have.
func (v *Status) withOwnersEnd(w record.Workload, now time.Time) record.Workload {
	left, _ := v.fleet.Status(w.Owner, w.Name)
	isBack := !v.fleet.Silent(w.Owner, now) && v.fleet.Report(w.Owner).At.After(w.Since)
	current := w.First <= left.Epoch && left.Epoch <= w.Epoch && !w.FilesUnsure
	if w.End == nil && isBack && current && fleet.Ended(left.State) && (w.Protection == nil || !w.Protection.HoldOutput) {
		w.End = &workload.End{Cause: workload.HostDown}
	}
	return w
}

// whyFilesLost explains a workload that had ended, and whose newest files a rebuild has found on no host. It may have run
// again since, elsewhere.
func (v *Status) whyFilesLost(w record.Workload) reason.Reason {
	why := reason.New(reason.WorkloadLost, "%s cannot be started on %s: no host is known to have its newest files", w.Name, w.Owner).
		WithCommand("%s", v.WithoutFiles(w))
	why.Since = w.Since
	return why
}

// StartCarried is the advice for a member whose compose project carries it.
func StartCarried(w record.Workload) string {
	return fmt.Sprintf("`docker compose up -d` in its project's directory on %s starts it; drover rm --force %s forgets it, and its points", w.Owner, w.Name)
}

// whyExitedUnderOlder is whyExited for when the owner or a coordinator runs a release that does not record why a tree
// ended.
func whyExitedUnderOlder(w record.Workload, st workload.Status, pointed bool) reason.Reason {
	why := reason.New(reason.WorkloadExited, "%s has ended on %s", w.Name, w.Owner).
		WithCommand("drover logs %s shows its output; drover rm %[1]s forgets it", w.Name)
	if st.Signal != 0 {
		why.Text += fmt.Sprintf(" by signal %d", st.Signal)
	} else if st.ExitCode != nil {
		why.Text += fmt.Sprintf(" with exit code %d", *st.ExitCode)
	}
	if why.Since = st.Exited; w.Spec.Supervised() && st.End == nil {
		why.Command = "upgrade drover on " + w.Owner + ", which then follows the service's restarts"
	} else if pointed {
		why.Command = "drover logs " + w.Name + " shows its output; " + recoverOrForget(w.Name)
	}
	return why
}

// whyRestarted says that a living workload has crashed a short while ago, and was restarted.
func whyRestarted(w record.Workload, now time.Time) []reason.Reason {
	if !w.Last.Failed() || !w.Last.Restarting || now.Sub(w.Last.At) > crashShownFor {
		return nil
	}
	host := w.Owner
	if w.Last.At.Before(w.Since) { // it may have moved since
		host = "the host that it ran on then"
	}
	why := reason.New(reason.WorkloadRestarted, "%s %s, and was started again", w.Name, w.Last).
		WithCommand("%s; this warning ends five minutes after the last crash", w.Spec.WhereOutputIs(host))
	why.Since = w.Last.At
	return []reason.Reason{why}
}

// ReportDelay is how long after a change of the record a host's report may still predate that change.
const ReportDelay = 3 * time.Second
