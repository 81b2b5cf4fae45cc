package status

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"drover/coordinator/fleet"
	"drover/coordinator/record"
	"drover/internal/errs"
	"drover/internal/model/reason"
	"drover/internal/model/workload"
)

// HostReasons returns why a host is silent or accepts no new workloads, and what is wrong with its restore points.
func (v *Status) HostReasons(h record.Host, now time.Time) (why []reason.Reason) {
	if v.fleet.Silent(h.Name, now) {
		why = append(why, v.fleet.WhySilent(h.Name))
	}
	if err := v.fleet.RefuseTooOld(h.Name); err != nil {
		why = append(why, reason.New(reason.OlderRelease, "%s", err).WithCommand("%s", errs.NextOf(err)))
	}
	why = append(why, evicted(h.Name, v.fleet.Report(h.Name).Facts.Points, now)...)
	if h.Cordoned {
		cordoned := reason.New(reason.HostCordoned, "host %s is cordoned: it gets no new services", h.Name).WithCommand("drover uncordon %s", h.Name)
		cordoned.Since = h.CordonAt
		why = append(why, cordoned)
	}
	return append(why, v.Points.HostReasons(h)...)
}

// troubleOf returns the problem that the workload's host reports, if any. Text after " → " becomes the advice.
func troubleOf(w record.Workload, st workload.Status) []reason.Reason {
	if st.Trouble == "" {
		return nil
	}
	text, advice, has := strings.Cut(st.Trouble, " → ")
	if !has {
		advice = "the host tries again every second; its log has more: journalctl -u drover-worker"
	}
	return []reason.Reason{{
		Code: reason.WorkloadTrouble, Text: w.Owner + ": " + text, Since: st.TroubleSince, Command: advice,
	}}
}

// unconfirmed says that a host was told to start a workload, and has not said whether it did.
func unconfirmed(w record.Workload) reason.Reason {
	why := reason.New(reason.WaitsForHost, "host %s has not said yet whether %s runs", w.Owner, w.Name)
	why.Since = w.Since
	return why
}

// Lost says that a workload went down with its host. The advice leaves out its command, which may hold secrets: reasons
// also go to webhooks.
func Lost(w record.Workload) reason.Reason {
	why := reason.New(reason.WorkloadLost, "%s went down with host %s", w.Name, w.Owner).
		WithCommand("drover show %s prints the command that starts it anew; drover restore %[1]s --host HOST --dir DIR brings it "+
			"back from a checkpoint; drover rm %[1]s forgets it", w.Name)
	if why.Since = w.Since; w.End != nil && !w.FilesUnsure { // the host has reported the loss, and still has the files
		why.Command = "drover start " + w.Name + " starts it from its files on " + w.Owner
	}
	if w.End.Restarts() && !w.FilesUnsure && (w.Protection == nil || !w.Protection.HoldOutput) {
		why.Text += ", and starts again when that is back"
	}
	return why
}

// withoutHost fits the advice for a lost workload to an owner that is silent, or has been removed.
func withoutHost(w record.Workload, lost reason.Reason) reason.Reason {
	anew := fmt.Sprintf("drover show %s prints the command that starts it anew, in which you name another host; drover rm %[1]s forgets it", w.Name)
	if unit := w.Spec.Find.Unit; unit != "" {
		anew = fmt.Sprintf("drover rm %s forgets it; then drover rearm %s --host HOST lets a former host start it on older data", w.Name, workload.ShellWord(unit))
	}
	return lost.WithCommand("%s; drover restore %s --host HOST --dir DIR brings it back from a checkpoint", anew, w.Name)
}

// WithoutFiles returns the advice for an ended workload whose files are on no host of the cluster.
func (v *Status) WithoutFiles(w record.Workload) string {
	if v.fleet.NewestPoint(w) != nil {
		return recoverOrForget(w.Name)
	}
	return fmt.Sprintf("drover restore %s --host HOST --dir DIR brings it back from a checkpoint; drover rm %[1]s forgets it, and frees its name", w.Name)
}

// takenForDead returns the reason for a tree that was stopped because its host was wrongly declared off.
func takenForDead(w record.Workload) reason.Reason {
	return reason.New(reason.WorkloadFenced, "host %s was taken for dead, and has stopped its copy of %s since", w.Owner, w.Name).
		WithCommand("drover continue %s lets it go on", w.Name)
}

// Missing says that a host answers and does not have a workload that it should.
func Missing(w record.Workload) reason.Reason {
	return reason.New(reason.WorkloadLost, "host %s answers, and knows nothing of %s", w.Owner, w.Name).
		WithCommand("look on %s whether it still runs; drover rm --force %s forgets it", w.Owner, w.Name)
}

// whyLost explains a workload that the record has as lost. unknown is true if its host answers and does not have it. If
// a rebuild marked such a workload as lost, it was probably removed or released after the record's backup, and it may
// well run.
func whyLost(w record.Workload, unknown bool) reason.Reason {
	if !unknown || !w.FilesUnsure {
		return Lost(w)
	}
	return whyForgotten(w)
}

// whyForgotten says that a host has nothing of a workload that has ended there.
func whyForgotten(w record.Workload) reason.Reason {
	why := Missing(w)
	why.Since = w.Since
	return why.WithCommand("%s", ForgetOrRenew(w.Name))
}

// ForgetOrRenew is the advice for a workload that has ended, and of which its host has nothing.
func ForgetOrRenew(name string) string {
	return fmt.Sprintf("if it was removed or released, drover rm %s forgets it; else drover show %[1]s prints the command that starts it anew", name)
}

// migrationReasons says what a migration waits for, and why it was aborted or its workload given back to the source.
func migrationReasons(m record.Migration, waits []reason.Reason) (all []reason.Reason) {
	if !m.Phase.Final() {
		all = append(all, waits...)
	}
	if crash := m.Crashed(); crash.Code != "" {
		all = append(all, crash)
	}
	all = append(all, m.Faults...)
	if why := m.Why(); why.Code != "" {
		if why.Command == "" {
			why = why.WithCommand("to try again: drover migrate %s --to %s", m.Workload, m.Target)
		}
		all = append(all, why)
	}
	return all
}

// FleetReasons says which hosts are not heard of, and which workloads are lost.
func (v *Status) FleetReasons(now time.Time) (all []reason.Reason) {
	v.node.Read(func(s *record.State) {
		for _, name := range slices.Sorted(maps.Keys(s.Hosts)) {
			if v.fleet.Silent(name, now) {
				all = append(all, v.whyHostSilent(s, name))
			}
		}
		if gone := s.Lost(); len(gone) > 0 {
			all = append(all, reason.New(reason.WorkloadLost, "%d of the services went down with their hosts, %s among them", len(gone), gone[0]).
				WithCommand("drover show %s says what can be done", gone[0]))
		}
	})
	return all
}

// DrainedUnheard returns a reason if a host is silent, so that nobody knows whether a drain has emptied it. Otherwise
// it returns the zero Reason.
func (v *Status) DrainedUnheard(host string) reason.Reason {
	if _, err := v.node.Host(host); err != nil || !v.fleet.Silent(host, time.Now()) {
		return reason.Reason{}
	}
	var why reason.Reason
	v.node.Read(func(s *record.State) { why = v.whyHostSilent(s, host) })
	why.Text += ": what runs there is not known"
	return why
}

// orRecover adds the command for a recovery to the reason of a workload that is or may be lost, if it has a restore
// point.
func (v *Status) orRecover(w record.Workload, why reason.Reason) reason.Reason {
	if v.fleet.NewestPoint(w) == nil || why.Code == reason.HostDoubled {
		return why
	}
	if why.Code == reason.HostSilent {
		return why.WithCommand("%s; if the machine is off for good: drover recover %s --off %s --reason TEXT",
			fleet.SeeWorker, w.Name, w.Owner)
	}
	if (w.Vouched() || w.MayRestart()) && v.fleet.Silent(w.Owner, time.Now()) {
		return why.WithCommand("see that %s is still off, and say so again: drover recover %s --off %[1]s --reason TEXT",
			w.Owner, w.Name)
	}
	if w.End != nil {
		return why.WithCommand("%s; drover recover %s goes back to its newest restore point, without what it wrote since", why.Command, w.Name)
	}
	return why.WithCommand("%s", recoverOrForget(w.Name))
}

// recoverOrForget returns the advice for a workload that has ended and has a restore point.
func recoverOrForget(name string) string {
	return fmt.Sprintf("drover recover %s brings it back from its newest restore point, without what it wrote since; drover rm %[1]s forgets it, and its points", name)
}
