package plans

import (
	"slices"
	"strings"
	"unicode"

	"drover/coordinator/api"
	"drover/internal/model/reason"
	"drover/internal/model/workload"
)

// setItem marks an item with a state and a reason. If the item already has both, it only repeats the reason in a Wait.
func (d *decision) setItem(i int, item api.PlanResult, state string, why reason.Reason) {
	if item.State == state && sameCause(item.Reason, why) {
		d.wait(i, why)
		return
	}
	d.mark(i, d.withState(item, state, why))
}

// sameCause says whether a recorded reason still holds. Free memory changes with every heartbeat, and is not worth an
// entry of the log each time.
func sameCause(recorded string, why reason.Reason) bool {
	if why.Code != reason.NoHostFits && why.Code != reason.MemoryShort {
		return recorded == why.Text
	}
	return slices.Equal(strings.FieldsFunc(recorded, unicode.IsDigit), strings.FieldsFunc(why.Text, unicode.IsDigit))
}

// waitAndKeepOpen reports which limit an item waits for, and keeps the plan from ending meanwhile.
func (d *decision) waitAndKeepOpen(i int, why reason.Reason) {
	d.held = true
	d.wait(i, why)
}

// withState returns the item in a state, with the reason for it as the record keeps it.
func (d *decision) withState(item api.PlanResult, state string, why reason.Reason) api.PlanResult {
	if why = withRecordedStart(item, why); why.Since.IsZero() {
		why.Since = d.s.Now
	}
	item.State, item.Reason, item.Reasons = state, why.Text, nil
	if why.Code != "" {
		why.Text = ""
		item.Reasons = []reason.Reason{why}
	}
	return item
}

// withRecordedStart returns the reason with the start time that the record has for it, if any.
func withRecordedStart(item api.PlanResult, why reason.Reason) reason.Reason {
	if before := reason.Find(item.Reasons, why.Code); why.Code != "" && !before.Since.IsZero() {
		why.Since = before.Since
	}
	return why
}

// wait says why an item is not moved now. No item waits beyond the plan's deadline.
func (d *decision) wait(i int, why reason.Reason) {
	if why.Code == "" {
		return
	}
	if limit := d.plan.Spec.Deadline; limit > 0 && why.Until.IsZero() && d.plan.State == api.PlanRunning {
		why.Until = d.plan.Started.Add(limit)
	}
	d.do(Wait{Index: i, Why: withRecordedStart(d.plan.Items[i], why)})
}

// waitToRetry says when a drain tries a move again that was undone.
func (d *decision) waitToRetry(i int, item api.PlanResult) {
	if d.isDrain() && d.mayRetry(item) {
		why := reason.New(reason.WaitsToRetry, "%s; it is tried again", item.Reason)
		why.Since, why.Until = ended(d.latest[item.Workload]), d.retryAt(item)
		d.wait(i, why)
	}
}

// waitsForTurn returns the reason of an item that waits for one of the plan's limits.
func (d *decision) waitsForTurn(format string, args ...any) reason.Reason {
	why := reason.New(reason.WaitsForTurn, format, args...)
	if d.plan.State == api.PlanRunning {
		why.Since = d.plan.Started
	}
	return why
}

// awaitMigration makes the plan wait for the workload's current migration, and returns the reason.
func (d *decision) awaitMigration(w *api.Workload) reason.Reason {
	why := reason.New(reason.WaitsForMigration, "migration %s moves it now", w.Migration).WithCommand("drover show %s", w.Migration)
	d.awaited[Concern{Workload: w.Name}] = true
	why.Since = began(d.migrations[w.Migration])
	return why
}

// withWorkloadCause returns why with the start time and the command of the workload's first reason.
func withWorkloadCause(w *api.Workload, why reason.Reason) reason.Reason {
	if len(w.Reasons) > 0 {
		why.Since, why.Command = w.Reasons[0].Since, w.Reasons[0].Command
	}
	return why
}

// gone returns why there is no tree to move, as far as is known, or the zero Reason if there is one.
func gone(w *api.Workload) reason.Reason {
	switch w.Status.State {
	case workload.Exited:
		switch end := w.Status.End; {
		case end.Restarts():
			return reason.Reason{} // it is about to have one
		case end != nil:
			return reason.New(reason.WorkloadExited, "it %s: there is nothing to move", end)
		case w.Spec.Supervised():
			return reason.New(reason.WorkloadExited, "it has exited; if its manager has started it again, that stays").
				WithCommand("%s", w.Spec.AdoptAgain())
		}
		return reason.New(reason.WorkloadExited, "it has exited: there is nothing to move")
	case workload.Lost:
		return withWorkloadCause(w, reason.New(reason.WorkloadLost, "it is lost: there is nothing to move"))
	case workload.Silent:
		return withWorkloadCause(w, reason.New(reason.HostSilent, "host %s does not answer: whether it lives there is not known", w.Owner))
	case workload.Fenced:
		return reason.New(reason.WorkloadFenced, "it is fenced: it runs elsewhere")
	}
	return reason.Reason{}
}

// restarting says that a workload cannot move until its next tree runs.
func restarting(w *api.Workload) reason.Reason {
	why := reason.New(reason.WaitsForRestart, "it %s, and is being started again", w.Status.End).
		WithCommand("drover logs %s shows why; drover stop %[1]s leaves it stopped", w.Name)
	why.Since = w.Status.End.At
	return why
}

// noHost says why none of the hosts can take a workload.
func (d *decision) noHost(w *api.Workload, whyNot string) reason.Reason {
	why := reason.New(reason.NoHostFits, "no host can take it: %s", whyNot)
	if named := d.askedTarget(); named != anywhere {
		return why.WithCommand("uncordon or fix %s (drover doctor %s --to %[1]s says how), or name another host", named, w.Name)
	}
	return why.WithCommand("uncordon or fix one of them (drover doctor %s --to HOST says how), or let another host join", w.Name)
}

// undone says why a migration was rolled back.
func undone(m *api.Migration) reason.Reason {
	why := reason.Reason{Code: reason.Uncoded}
	if n := len(m.Reasons); n > 0 {
		why = m.Reasons[n-1]
	}
	if why.Text = m.Reason; why.Text == "" {
		why.Text = "the migration was rolled back"
	}
	if m.Repeat.Refused != "" {
		why.Text += "; it was not repeated cold: " + m.Repeat.Refused
	}
	return why
}

// harm returns how a workload has died on its target in probation, or else its first fault there, or the zero Reason.
func harm(m *api.Migration) reason.Reason {
	if m.Crash.Code == "" && len(m.Faults) > 0 {
		return m.Faults[0]
	}
	return m.Crash
}

func notBack(why reason.Reason) reason.Reason {
	why.Text = "could not be moved back: " + why.Text
	return why
}

func notYetBack(why reason.Reason) reason.Reason {
	why.Text = "waits to be moved back: " + why.Text
	return why
}

// waits returns the reasons of the Wait actions, by item index.
func waits(actions []Action) map[int]reason.Reason {
	waits := map[int]reason.Reason{}
	for _, a := range actions {
		if w, ok := a.(Wait); ok {
			waits[w.Index] = w.Why
		}
	}
	return waits
}

// Explain adds reasons to a recorded plan. waits holds the items' current reasons, by index.
func Explain(p api.Plan, waits map[int]reason.Reason) api.Plan {
	switch p.State {
	case api.PlanScheduled:
		why := reason.New(reason.WaitsToStart, "the plan begins at its time").
			WithCommand("to call it off: drover plan cancel %s", p.Spec.Name)
		why.Until = p.NextRun
		p.Reasons = []reason.Reason{why}
	case api.PlanPaused:
		why := reason.New(reason.PlanPaused, "the plan is paused: it begins no further move").WithCommand("drover plan resume %s", p.Spec.Name)
		why.Since = p.Paused
		p.Reasons = []reason.Reason{why}
	}
	if !Active(p) {
		waits = nil
	}
	p.Items = slices.Clone(p.Items)
	for i, item := range p.Items {
		p.Items[i].Reasons = explain(item, waits[i])
	}
	return p
}

// explain returns why an item waits, or why it was not done.
func explain(item api.PlanResult, now reason.Reason) []reason.Reason {
	switch {
	case item.State == moving:
		return nil
	case now.Code != "":
		return []reason.Reason{now}
	case len(item.Reasons) > 0:
		why := item.Reasons[0]
		why.Text = item.Reason
		return []reason.Reason{why}
	case item.Reason != "" && item.State != moved:
		return []reason.Reason{{Code: reason.Uncoded, Text: item.Reason}}
	}
	return nil
}

// Innocent reports whether an item has stayed or gone back only because another could not move.
func Innocent(item api.PlanResult) bool {
	return item.State == movedBack || reason.Find(item.Reasons, reason.StaysWithOthers).Code != ""
}

// HeldByParty reports whether an item would not have stayed or gone back with api.PlanSpec.Split.
func HeldByParty(item api.PlanResult) bool {
	return item.State == movedBack || reason.Find(item.Reasons, reason.StaysWithOthers).Command != ""
}
