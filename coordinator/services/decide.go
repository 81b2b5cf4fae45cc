package services

import (
	"cmp"
	"time"

	"drover/coordinator/record"
	"drover/coordinator/status"
	"drover/internal/model/workload"
)

// This file derives changes of a workload's lifecycle state from heartbeats and from the results of start orders.
//
// It is pure. The coordinator proposes the changes, and the simulator runs the same functions.

// News returns the change to the record that the owner's report calls for, or nil.
func News(w record.Workload, st workload.Status, now time.Time) record.Change {
	if st.Name != w.Name || w.Migration != "" {
		return nil
	}
	if st.Epoch != w.Epoch {
		return cmp.Or(missed(w, st, now), restartGivenUp(w, st))
	}
	switch st.State {
	case workload.Exited, workload.Lost:
		late := st.End.Same(w.Last) && now.Sub(w.Since).Abs() <= status.ReportDelay // it may name the end before the tree that runs
		if !w.Ended() && !late || w.Ended() && knowsMore(st.End, w.End) {
			return Ended(w, st)
		}
	case workload.Running, workload.Stopped:
		// A living tree at its owner's epoch is the workload's tree, whatever was recorded before.
		switch {
		case w.Life != record.Starting && follows(w, st):
			return record.WorkloadRestarted{Name: w.Name, Epoch: w.Epoch, Last: *st.Last}
		case w.Life == record.Starting || w.Life != record.Started && now.Sub(w.Since) > status.ReportDelay:
			return startedChange(w, st)
		}
	}
	return nil
}

// knowsMore reports whether a host says something else of an end than the record, apart from who has asked for it.
func knowsMore(said, known *workload.End) bool {
	return said != nil && (!said.Same(known) || said.Cause != known.Cause || said.Restarting != known.Restarting || said.Armed != known.Armed)
}

// follows reports whether a living tree is newer than all that the record knows of. A report from before the recorded
// end names an end that the record has as its last, or an earlier one. Several trees may end between two reports.
func follows(w record.Workload, st workload.Status) bool {
	if w.Ended() {
		return st.Last.Same(w.End) || st.Last != nil && w.End != nil && !st.Last.Same(w.Last) && st.Last.At.After(w.End.At)
	}
	return st.Last != nil && !st.Last.Same(w.Last)
}

// MayStart reports whether to start a workload whose owner has booted and asks for that. The start goes through the
// record, where it excludes a recovery. Held output promises more than the owner's disk has, so it takes a recovery.
//
// The owner may have missed epochs: a RECLAIM, or starts that failed on other hosts, raise them while it is down.
func MayStart(w record.Workload, st workload.Status) bool {
	current := w.First <= st.Epoch && st.Epoch <= w.Epoch && !w.FilesUnsure
	return st.AsksToStart && current && w.Life == record.Lost && w.Migration == "" && (w.Protection == nil || !w.Protection.HoldOutput)
}

// missed returns the exit of a tree whose owner never learned the workload's newest epoch. That happens after RECLAIM
// if the source's tree was lost with its host meanwhile. A report from around the record's last change is ignored,
// because it may describe an earlier tree. So is one whose end the record knows a tree to have followed.
//
// An owner also forgets an epoch, if a start fails because it cannot write its record and its worker then ends. The
// restart that it has promised is forgotten with it, so the end that it still knows counts.
func missed(w record.Workload, st workload.Status, now time.Time) record.Change {
	ended := st.State == workload.Exited || st.State == workload.Lost
	living := w.Life == record.Started && !st.End.Same(w.Last)
	awaited := w.Life == record.Exited && w.End.Restarts() && st.End != nil && !st.End.Same(w.End)
	if ended && st.Epoch < w.Epoch && (living || awaited) && now.Sub(w.Since) > status.ReportDelay {
		if st.End != nil { // the report may be later still, so the end is no proof without its host
			end := *st.End
			end.Armed, st.End = true, &end
		}
		return Ended(w, st)
	}
	return nil
}

// restartGivenUp returns the end of a crashed tree that its owner will not start again after all. The owner has ceded it
// for a recovery that has failed, and has not learned the epochs since.
func restartGivenUp(w record.Workload, st workload.Status) record.Change {
	awaited := w.Life == record.Exited && w.End.Failed() && w.End.Restarts()
	if !awaited || st.Epoch > w.Epoch || st.State != workload.Exited || !st.End.Same(w.End) || st.End.Restarts() {
		return nil
	}
	end := *w.End // it stays armed: as in missed, the report is no proof
	end.Restarting, st.End = false, &end
	return Ended(w, st)
}

// Outlived reports whether a host's tree must not run: at a later epoch, the record gave the workload to another host
// or marked it as ended. Epochs only rise, so the result holds even if this record is behind.
//
// m is the active migration, if any, which controls the trees on its two hosts. A tree that was lost with its host, or
// that exited, can also count, because its host may start a new one.
func Outlived(w record.Workload, m record.Migration, host string, st workload.Status) bool {
	if st.AsksToStart && !st.Restartable && w.Life == record.Starting && w.Before != nil && w.Before.Owner == host {
		return false // it gets the workload back if that start fails, and must still ask then
	}
	lives := st.State == workload.Running || st.State == workload.Stopped || st.State == workload.Lost && w.Owner != host
	if r := w.Recovery; r != nil && r.From == host && r.Epoch > st.Epoch && w.Owner != host {
		lives = lives || st.State == workload.Exited && st.Spec.Traits().Restarts
	}
	lives = lives || st.State == workload.Exited && st.Restartable && w.Owner != host
	if st.State == workload.Migrating || st.State == workload.HeldState { // the source of a migration that is over
		lives = st.Migration != w.Migration
	}
	takesPart := host == m.Source || host == m.Target
	return !takesPart && lives && (w.Owner != host || w.Ended()) && w.Epoch > st.Epoch
}

// Settled returns the change that records the outcome of an order to start w's tree. st is the owner's status once the
// order can no longer take effect, or the zero Status if it has no tree.
func Settled(w record.Workload, st workload.Status) record.Change {
	if st.Name == w.Name && st.Epoch == w.Epoch {
		if st.State == workload.Exited || st.State == workload.Lost {
			return Ended(w, st)
		}
		return startedChange(w, st)
	}
	switch {
	case w.Before == nil: // it was given to its owner in a record of the first release, which does not know from whom
		return record.WorkloadExited{Name: w.Name, Epoch: w.Epoch, Code: w.ExitCode, Signal: w.Signal, At: w.ExitedAt}
	case w.Before.Owner == "":
		return record.WorkloadRemove{Name: w.Name, Epoch: w.Epoch}
	}
	return record.WorkloadReturn{Name: w.Name, Epoch: w.Epoch}
}

// startedChange says that w's tree lives. What it was made from is known only then, if that was a checkpoint.
func startedChange(w record.Workload, st workload.Status) record.Change {
	change := record.WorkloadStarted{Name: w.Name, Epoch: w.Epoch}
	if w.Life == record.Starting && st.Spec.Name == w.Name {
		change.Spec = &st.Spec
	}
	return change
}

// Ended returns the change that records the end of a tree, which st reports. Like started, it has the spec of one that
// was just ordered.
func Ended(w record.Workload, st workload.Status) record.Change {
	change := record.WorkloadExited{
		Name: w.Name, Epoch: w.Epoch, Code: st.ExitCode, Signal: st.Signal, At: st.Exited, Lost: st.State == workload.Lost, End: st.End,
	}
	if w.Life == record.Starting && st.Spec.Name == w.Name && st.End != nil {
		change.Spec = &st.Spec
	}
	return change
}
