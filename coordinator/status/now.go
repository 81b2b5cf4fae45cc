package status

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"drover/coordinator/api"
	"drover/coordinator/record"
	"drover/internal/model/reason"
	"drover/internal/model/workload"
)

// SetUpcomingDrains tells views and single moves which hosts the maintenances will drain.
func (v *Status) SetUpcomingDrains(all []api.Maintenance) {
	v.drainsNext.Store(DrainsNext(all))
}

// waveOf returns api.Host.DrainsNext of a host.
func (v *Status) waveOf(host string) int {
	next, _ := v.drainsNext.Load().(map[string]int)
	return next[host]
}

// HostNow joins a host's record with what it last said.
func (v *Status) HostNow(h record.Host, now time.Time) api.Host {
	w := v.fleet.Report(h.Name)
	state := "up"
	if v.fleet.Silent(h.Name, now) {
		state = "silent"
	}
	w.Facts.Undecided = nil // viewers read hosts, and may not learn the names of files
	return api.Host{
		Name: h.Name, Address: h.Address, Cordoned: h.Cordoned, Bandwidth: h.Bandwidth, Joined: h.Joined, State: state, LastSeen: w.At, Facts: w.Facts,
		Labels: h.Labels, DrainsNext: v.waveOf(h.Name), Reasons: v.HostReasons(h, now),
	}
}

// WorkloadNow joins a workload's record with what its owner last said.
func (v *Status) WorkloadNow(w record.Workload, now time.Time) api.Workload {
	st, why := v.statusNow(w, now)
	st.Name, st.Spec, st.Epoch, st.Migration = w.Name, w.Spec, w.Epoch, w.Migration
	out := api.Workload{Name: w.Name, Spec: w.Spec, Owner: w.Owner, Epoch: w.Epoch, Migration: w.Migration, Created: w.Created, Status: st, Reasons: why,
		Labels: w.Labels, Protection: w.Protection, Recovery: w.Recovery, Group: w.Group, Rank: w.Rank, Drained: w.Drained, Restarts: w.Restarts}
	if w.Migration == "" {
		out.Copies = v.fleet.Copies(w.Name, w.Owner)
	} else {
		out.Reasons = append(out.Reasons, v.Moves.Live(w.Migration).Waits...)
	}
	out.Lease, out.Reasons = w.Lease, append(v.Leases.LeaseReasons(w, now), out.Reasons...)
	if out.Newest = v.fleet.NewestPoint(w); w.Protection != nil && !w.Ended() {
		out.Reasons = append(out.Reasons, v.Points.PointReasons(w, st, out.Newest, now)...)
		if out.Newest != nil {
			out.Newest.Trial, why = v.TrialOf(w, now)
			out.Reasons = append(out.Reasons, why...)
		}
	}
	if w.Protection != nil && w.Protection.Offsite != nil {
		out.Offsite, why = v.Offsite(w, now)
		out.Fetching, out.Reasons = v.Fetching(w.Name), append(out.Reasons, why...)
	}
	return out
}

// statusNow returns a workload's current status, and the reasons for any problems.
func (v *Status) statusNow(w record.Workload, now time.Time) (st workload.Status, why []reason.Reason) {
	host := v.fleet.Report(w.Owner)
	st, said := v.fleet.Status(w.Owner, w.Name)
	if said = said && st.Epoch == w.Epoch; !said {
		st = workload.Status{}
	}
	if st.Last = cmp.Or(w.Last, st.Last); w.Ended() {
		st.End = w.End
	}
	switch {
	case w.Life == record.Exited && w.End.Restarts() && v.fleet.Silent(w.Owner, now): // it may well run again
		st.State, why = workload.Silent, append(why, v.orRecover(w, v.fleet.WhySilent(w.Owner)))
	case w.Life == record.Exited:
		st.State, st.ExitCode, st.Signal, st.Exited = workload.Exited, w.ExitCode, w.Signal, w.ExitedAt
		why = troubleOf(w, st)
	case w.Life == record.Lost:
		left, has := v.fleet.Status(w.Owner, w.Name)
		unknown := !has && host.At.After(w.Since) && !v.fleet.Silent(w.Owner, now)
		known := v.withOwnersEnd(w, now)
		lost := v.orRecover(known, whyLost(known, unknown && v.fleet.NewestPoint(w) == nil))
		lost.Text = whyLost(w, unknown).Text // this text applies even with restore points, where the advice is to recover
		if w.End == nil && v.fleet.Silent(w.Owner, now) && v.fleet.NewestPoint(w) == nil {
			lost = withoutHost(w, lost)
		}
		st.State, st.Exited, why = workload.Lost, w.ExitedAt, append(why, lost)
		if left.State == workload.Fenced {
			why = []reason.Reason{takenForDead(w)}
		}
	case v.fleet.Silent(w.Owner, now):
		st.State, why = workload.Silent, append(why, v.orRecover(w, v.fleet.WhySilent(w.Owner)))
	case said:
		why = append(troubleOf(w, st), staleOf(w, st)...)
	case w.Life == record.Starting:
		st.State, why = workload.Starting, append(why, unconfirmed(w))
	case w.Migration == "" && host.At.Sub(w.Since) > ReportDelay:
		st.State, why = workload.Lost, append(why, Missing(w))
	default:
		st.State = workload.Running
	}
	return st, why
}

// MigrationNow joins a migration's record with what its driver knows.
func (v *Status) MigrationNow(m record.Migration) api.Migration {
	live := v.Moves.Live(m.ID)
	reason, next := m.Reason, m.Next
	if m.Note != "" { // it has a reason only once it is decided, and a note only while it waits
		reason, next = m.Note, fmt.Sprintf("if that does not end: drover resolve %s", m.ID)
	}
	return api.Migration{
		ID: m.ID, Workload: m.Workload, Source: m.Source, Target: m.Target, Epoch: m.Epoch, Phase: m.Phase, Verdict: m.Verdict(),
		Reason: reason, Next: next, Options: m.Options, Plan: m.Plan, By: m.By, Blackout: m.Blackout, Pause: m.Pause,
		Downtime: api.NewDowntime(m.Options.Downtime, m.Predicted, m.Blackout), Transitions: m.Transitions, Progress: live.Source.Progress, Filling: live.Target.Filling, Findings: m.Findings,
		Reasons: slices.Concat(migrationReasons(m, live.Waits), holdReasons(m, live.Source), slowReasons(m, live.Source.Progress)),
		Copied:  m.Copied, With: m.With, Crash: m.Crashed(), Faults: m.Faults, Repeat: m.Repeat, Repeats: m.Repeats,
	}
}

// DrainsNext returns in which wave from now each waiting host will be drained, so that placement can avoid it.
func DrainsNext(all []api.Maintenance) map[string]int {
	next := map[string]int{}
	for _, m := range all {
		if record.PlanEnded(m.State) {
			continue
		}
		ahead := 0
		for _, h := range m.Hosts {
			if h.Step == api.StepWaiting {
				next[h.Name] = 1 + ahead/max(1, m.Spec.AtOnce)
				ahead++
			}
		}
	}
	return next
}
