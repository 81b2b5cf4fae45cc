package status

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"drover/coordinator/api"
	"drover/coordinator/evidence"
	"drover/coordinator/fleet"
	"drover/coordinator/members"
	"drover/coordinator/node"
	"drover/coordinator/record"
	"drover/internal/errs"
	"drover/internal/model/migration"
	"drover/internal/model/reason"
	"drover/internal/model/workload"
	workerapi "drover/worker/api"
)

// HostShown returns a host as every view shows it.
func (v *Status) HostShown(h record.Host, now time.Time) api.Host {
	out := v.HostNow(h, now)
	for i, why := range out.Reasons {
		v.node.Read(func(s *record.State) {
			switch why.Code {
			case reason.HostSilent, reason.HostDoubled:
				out.Reasons[i] = v.whyHostSilent(s, h.Name)
			case reason.HostCordoned:
				out.Reasons[i] = s.WhyCordoned(h)
				out.Reasons[i].Text += ": it gets no new services"
			}
		})
	}
	if out.State != "up" {
		return out
	}
	if err := out.Facts.Engine.Fit(); err != nil {
		out.Reasons = append(out.Reasons, reason.Reason{
			Code: reason.HostUnfit, Text: fmt.Sprintf("host %s can move no service: %v", h.Name, err),
			Since: out.Facts.Started, Command: errs.NextOf(err),
		})
	} else if criu := out.Facts.Engine; criu.Untested() {
		out.Reasons = append(out.Reasons, reason.New(reason.EngineUntested,
			"the drover on host %s was not tested with its CRIU %s, so moves and restore points may fail", h.Name, criu.Version).
			WithCommand("upgrade drover on %s, or try a checkpoint and its restore there", h.Name))
	}
	out.Reasons = append(out.Reasons, reportedBy(h.Name, out.Facts.Problems)...)
	out.Reasons = append(out.Reasons, v.whyUndecided(h.Name)...)
	if v.OwnCopies != nil {
		out.Reasons = append(out.Reasons, v.OwnCopies(h.Name)...)
	}
	out.Reasons = append(out.Reasons, members.CertificateReasons("worker", h.Name, out.Facts.CertificateUntil, now)...)
	return out
}

// whyUndecided says that the restore points which a host takes lack some of its data. It names no file, since viewers read it.
func (v *Status) whyUndecided(host string) []reason.Reason {
	if len(v.fleet.LastFacts(host).Undecided) == 0 {
		return nil
	}
	var protected []string
	v.node.Read(func(s *record.State) {
		for _, name := range s.Owned(host) {
			if s.Workloads[name].Protection != nil {
				protected = append(protected, name)
			}
		}
	})
	if len(protected) == 0 {
		return nil
	}
	slices.Sort(protected)
	why := reason.New(reason.DataUndecided, "host %s has data that is too large to come along unasked, so the restore points of %s lack it",
		host, node.Listed(protected))
	return []reason.Reason{why.WithCommand("drover list local %s names it; then drover decide %[1]s --take PATH, or --stay PATH", host)}
}

// WhyCopyLeft says that a host has a fenced copy of another host's workload. The copy gets a Since, which makes it a
// warning, unless only live moves separate it from the present tree. Those leave a copy only if they are asked to.
func WhyCopyLeft(w record.Workload, left api.Copy) reason.Reason {
	if !left.KeptUntil.IsZero() {
		return whyCopyKept(w, left)
	}
	why := reason.New(reason.CopyLeft, "a stopped copy of %s uses memory on %s, and keeps it from moving there", w.Name, left.Host).
		WithCommand("once it is not needed: drover rm %s --host %s", w.Name, left.Host)
	if r := w.Recovery.Stands(); r != nil && left.Epoch <= r.Epoch {
		why.Since = r.Time
		if w.RecoveryReplaced(left.Host, left.Epoch) {
			why.Text = fmt.Sprintf("a stopped copy of %s uses memory on %s, until the service is moved back there", w.Name, left.Host)
		}
	} else if left.Epoch < w.Line {
		why.Since = w.Since
	}
	return why
}

// whyCopyKept says that a move has kept its source, because the tree has died on the target.
func whyCopyKept(w record.Workload, left api.Copy) reason.Reason {
	why := reason.New(reason.CopyLeft, "%s died just after its move from %s, which keeps a frozen copy for a day; "+
		"to go back to that, and lose all that was written since the move: drover stop %[1]s, then drover continue %[1]s --host %[2]s --force",
		w.Name, left.Host).
		WithCommand("to free its memory sooner, or to move there: drover rm %s --host %s", w.Name, left.Host)
	why.Since, why.Until = left.KeptUntil.Add(-migration.KeepSourceFor), left.KeptUntil
	return why
}

// whyHostSilent returns the reason for a host that sends no heartbeats, with what is at risk there and what to do.
func (v *Status) whyHostSilent(s *record.State, host string) reason.Reason {
	there, leased, pointed, moving := 0, 0, false, migration.ID("")
	for _, has := range s.Owned(host) {
		if w := s.Workloads[has]; w.Active() {
			there, pointed = there+1, pointed || v.fleet.NewestPoint(w) != nil
			moving = cmp.Or(moving, w.Migration)
			if w.Lease != nil && w.Lease.Confirmed {
				leased++
			}
		}
	}
	why := v.fleet.WhySilent(host)
	if there > 0 {
		why.Text += fmt.Sprintf("; services there: %d", there)
	}
	if leased > 0 {
		why.Text += fmt.Sprintf(", with automatic failover: %d", leased)
	}
	switch {
	case why.Code != reason.HostSilent:
	case moving != "":
		why.Command = resolveFirst(moving)
	case pointed && leased == there:
		why.Command = "wait for the leases to run out; " + fleet.SeeWorker
	case pointed:
		return why.WithCommand("%s; if the machine is off for good: drover recover --host %s --off %[2]s --reason TEXT",
			fleet.SeeWorker, host)
	case s.Hosts[host].Cordoned && s.HostsOut()[host] != "":
		why.Command = s.WhyCordoned(s.Hosts[host]).Command
	}
	return why
}

// WorkloadShown returns a workload as every view shows it. drills is the result of FailedDrills.
func (v *Status) WorkloadShown(w record.Workload, drills map[string]reason.Reason, now time.Time) api.Workload {
	out := v.WorkloadNow(w, now)
	switch {
	case w.Migration != "":
		if len(out.Reasons) > 0 && out.Reasons[0].Code == reason.HostSilent {
			out.Reasons[0].Command = resolveFirst(w.Migration)
		}
	case v.ownerHasForgotten(w, now):
		out.Reasons = slices.DeleteFunc(out.Reasons, func(r reason.Reason) bool { return r.Code == reason.WorkloadLost })
		out.Reasons = append(out.Reasons, v.orRecover(w, whyForgotten(w)))
	case w.Life == record.Exited && w.FilesUnsure && !w.End.IsCarried() && !w.Spec.Traits().Transient:
		out.Reasons = append(out.Reasons, v.whyFilesLost(w))
	case out.Status.State == workload.Exited:
		out.Reasons = append(out.Reasons, whyExited(w, out.Status, out.Newest != nil))
	case out.Status.State == workload.Stopped:
		out.Reasons = append(out.Reasons, reason.New(reason.WorkloadStopped, "%s is stopped on %s", w.Name, w.Owner).
			WithCommand("drover continue %s", w.Name))
	case !w.Ended():
		out.Reasons = append(out.Reasons, v.refusals.of(w.Name, w.Epoch, now)...)
		out.Reasons = append(out.Reasons, whyRestarted(w, now)...)
	}
	for i, why := range out.Reasons {
		if w.End == nil || why.Code != reason.WorkloadExited && why.Code != reason.WorkloadCrashed && why.Code != reason.WorkloadLost {
			continue
		}
		if _, removed := v.node.Host(w.Owner); removed != nil {
			out.Reasons[i].Command = v.WithoutFiles(w)
		}
	}
	out.Reasons = append(out.Reasons, v.whyUnfinished(w)...)
	out.Reasons = append(out.Reasons, v.whyKeyMissing(w, out.Newest)...)
	if why, ok := drills[w.Name]; ok && w.Protection != nil && !w.Ended() && !why.Since.Before(w.Protection.Since) {
		out.Reasons = append(out.Reasons, why)
	}
	for i, left := range out.Copies {
		r := w.Recovery.Stands()
		takenForDead := r != nil && r.From == left.Host && v.fleet.Report(left.Host).At.Before(r.Time)
		switch {
		case left.State == workload.Fenced:
			out.Reasons = append(out.Reasons, WhyCopyLeft(w, left))
		case !fleet.Ended(left.State) && (takenForDead || v.fleet.Silent(left.Host, now)):
			out.Copies[i].State = workload.Silent // what its host said last is out of date
		}
	}
	return out
}

// FailedDrills says, by workload, why its last drill has failed.
func (v *Status) FailedDrills() map[string]reason.Reason {
	var drills []api.Drill
	v.node.Read(func(s *record.State) { drills = s.Drills })
	failed := map[string]reason.Reason{}
	for _, d := range drills {
		for _, r := range d.Results {
			switch r.State {
			case api.DrillPassed:
				delete(failed, r.Workload)
			case api.DrillFailed:
				why := reason.New(reason.DrillFailed, "the last drill of %s has failed: %s", r.Workload, r.Error).
					WithCommand("%s; then drover drill %s", cmp.Or(r.Next, "fix that"), r.Workload)
				why.Since = d.Began
				failed[r.Workload] = why
			}
		}
	}
	return failed
}

// holdReasons says that a migration's hold was broken, unless that is already the reason for its verdict. source is that
// host's latest report, which the record gets only with the next entry.
func holdReasons(m record.Migration, source workerapi.SessionState) []reason.Reason {
	found := cmp.Or(evidence.HoldBroken(m), source.HoldBroken)
	if found.IsZero() || m.Code == reason.HoldBroken {
		return nil
	}
	return []reason.Reason{evidence.WhyHoldBroken(m, found)}
}

// slowReasons says what slows a migration or its workload down, and why its blackout was too long.
func slowReasons(m record.Migration, p workerapi.Progress) (all []reason.Reason) {
	if m.Phase == migration.Copying && p.Limit > 0 {
		why := reason.New(reason.BandwidthLimited, "the migration may send only %.4g MB/s", float64(p.Limit)/1e6).
			WithCommand("drover limit %s none", m.Workload)
		if p.Limit != p.Bandwidth {
			why.Text += ", by the limit of host " + m.Source
			why.Command = "drover host limit " + m.Source + " none"
		}
		all = append(all, why)
	}
	if m.Phase == migration.Copying && p.Throttle > 0 {
		all = append(all, reason.New(reason.WorkloadThrottled, "%s is slowed by %d%% so that copying catches up",
			m.Workload, p.Throttle).WithCommand("if that hurts: drover abort %s", m.Workload))
	}
	if d := api.NewDowntime(m.Options.Downtime, m.Predicted, m.Blackout); d.Missed && m.Phase == migration.Done {
		why := reason.New(reason.BlackoutTooLong, "%s was paused for %s, longer than the %s of --downtime", m.Workload,
			d.Measured.Round(time.Millisecond), d.Budget).WithCommand("drover show %s has the time of each phase", m.ID)
		if d.Predicted > 0 {
			why.Text += fmt.Sprintf("; %s was predicted", d.Predicted.Round(time.Millisecond))
		}
		why.Text, why.Since = strings.TrimSuffix(why.Text+"; "+p.Note, "; "), m.Entered(migration.Frozen)
		if d.Predicted > d.Budget {
			why.Command += "; --strict refuses a move that is predicted to exceed --downtime"
		}
		all = append(all, why)
	}
	return all
}

// resolveFirst says what to do about a silent host that a migration waits for: only the end of the migration frees the
// workload.
func resolveFirst(id migration.ID) string {
	return fmt.Sprintf("%s; if the machine is off for good: drover resolve %s", fleet.SeeWorker, id)
}

// refusalLasts is for how long a leader remembers why it has refused a move.
const refusalLasts = time.Hour

// refusals remembers the moves that users requested and that were refused. They are not in the record.
type refusals struct {
	mu   sync.Mutex
	last map[string]refusedMove // by workload
}

type refusedMove struct {
	epoch migration.Epoch
	why   reason.Reason
}

// NoteRefusal remembers why a person's move of a workload was refused. Any other outcome forgets the last refusal.
func (v *Status) NoteRefusal(w record.Workload, err error, now time.Time) {
	r := &v.refusals
	r.mu.Lock()
	defer r.mu.Unlock()
	if delete(r.last, w.Name); err == nil || errs.KindOf(err) != errs.Refused {
		return
	}
	if r.last == nil {
		r.last = map[string]refusedMove{}
	}
	maps.DeleteFunc(r.last, func(_ string, m refusedMove) bool { return now.Sub(m.why.Since) > refusalLasts })
	r.last[w.Name] = refusedMove{w.Epoch, reason.Reason{
		Code: reason.MoveRefused, Text: "the last move was refused: " + err.Error(), Since: now, Command: errs.NextOf(err),
	}}
}

func (r *refusals) of(name string, epoch migration.Epoch, now time.Time) []reason.Reason {
	r.mu.Lock()
	defer r.mu.Unlock()
	if m, ok := r.last[name]; ok && m.epoch == epoch && now.Sub(m.why.Since) <= refusalLasts {
		return []reason.Reason{m.why}
	}
	return nil
}
