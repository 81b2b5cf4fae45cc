package controller

import (
	"cmp"
	"strings"
	"time"

	core "k8s.io/api/core/v1"

	"drover/cmd/drover-kube/internal/pods"
)

const (
	startsWithin = 10 * time.Minute
	stuckAfter   = time.Minute
	longestPause = 30 * time.Second // between attempts
)

// alone is next for a pod without a replacement.
func (v View) alone() Action {
	if !v.leaves() {
		return Action{Kind: Wait}
	}
	switch m, state := v.move(), v.Record.State; {
	case m.Next != "" && (state == Done || state == Split): // the replacement was deleted by force, with the trees
		return Action{Kind: DropOld, Why: "its replacement is gone"}
	case m.Next != "" && (state == NotBegun || state == RolledBack):
		return v.again(pods.Failure{Reason: pods.ByReplacement, Why: "its replacement was deleted"})
	case m.Next != "":
		return Action{Kind: Wait, Why: v.Record.Why}
	case pods.HasEnded(v.Old) || v.NodeGone:
		return v.ended(m)
	case m.Name == "":
		return Action{Kind: Stay, Reason: pods.ByPod, Why: "its annotation " + pods.MoveNote + " is not valid"}
	case m.GivenUp && v.isAsked(m):
		return Action{Kind: EvictOld, Why: m.Failure}
	case m.GivenUp:
		m.GivenUp = false
		return Action{Kind: NoteMove, Move: m}
	case v.Now.Before(m.Since):
		return Action{Kind: Wait}
	default:
		return v.begin(m)
	}
}

// begin is next when an attempt is due.
func (v View) begin(m pods.Move) Action {
	starting, since := pods.Starting(v.Old)
	switch state := v.Record.State; {
	case len(v.Refusals) > 0:
		var all []string
		for _, r := range v.Refusals {
			all = append(all, r.Why)
		}
		return v.giveUp(v.Refusals[0].Reason, strings.Join(all, "; "))
	case starting != "" && (since.After(m.Since) || v.Now.Sub(m.Since) > startsWithin):
		return v.giveUp(pods.ByStart, "container "+starting+" does not pass its startup probe")
	case starting != "": // the placeholder would pass it, and the liveness probe would then kill the program
		return Action{Kind: Wait, Usual: true, Why: "it moves when container " + starting + " has passed its startup probe"}
	case state == Unknown && (v.lacksDrover(m.Since) || min(v.Record.Refused, v.Now.Sub(m.Since)) > keyRefused):
		return v.giveUp(pods.ByCoordinators, v.Record.Why)
	case state == Unknown:
		return Action{Kind: Wait, Why: v.Record.Why}
	}
	return Action{Kind: Create, Move: m}
}

// lacksDrover reports whether the coordinators have been silent for too long, counted from since at the earliest. The age
// of a move does not tell: it may have waited for its turn, and a change of leader must not end it.
func (v View) lacksDrover(since time.Time) bool {
	return min(v.Record.Failing, v.Now.Sub(since)) > noDrover
}

// ended is next for a pod that has ended or is ending, and has no replacement.
func (v View) ended(m pods.Move) Action {
	switch p := v.Old; {
	case !pods.IsStopover(p):
	case p.Status.Phase == core.PodRunning && !v.NodeGone: // its name stays reserved while it shuts down
		return Action{Kind: Wait}
	case !m.OfJob() || v.NodeGone || p.DeletionTimestamp != nil:
		return Action{Kind: DropOld, Why: "it has ended"}
	case len(p.OwnerReferences) == 0:
		m.Since = v.Now.Add(ownerSeesWithin)
		return Action{Kind: Report, Move: m}
	case v.Now.Before(m.Since):
		return Action{Kind: Wait}
	}
	return Action{Kind: Stay, Reason: pods.ByEnd, Why: "it has ended"}
}

// giveUp ends a move. A stopover keeps trying, because its owner cannot take it under this name.
func (v View) giveUp(reason, why string) Action {
	if pods.IsStopover(v.Old) {
		return Refused(v, reason, why)
	}
	return Action{Kind: Stay, Reason: reason, Why: why}
}

// Refused returns the step after a replacement could not be created.
func Refused(v View, reason, why string) Action {
	return v.again(pods.Failure{Reason: reason, Why: why})
}

// again ends an attempt that has failed.
func (v View) again(f pods.Failure) Action {
	m, stopover := v.move(), pods.IsStopover(v.Old)
	m.Next, f.Reason = "", cmp.Or(f.Reason, pods.ByReplacement)
	switch {
	case f.NoPlace && v.MayReturn():
		return Return(v)
	case f.NoPlace && v.mayWiden(m):
		m.Anywhere, m.Since = true, v.Now
		return Action{Kind: NoteMove, Move: m}
	case !stopover && (f.NoPlace || m.Attempt+1 >= pods.Attempts):
		return Action{Kind: Stay, Reason: f.Reason, Why: f.Why}
	}
	m.Since = v.Now.Add(min(longestPause, time.Second<<min(m.Attempt, 8)))
	m.Attempt, m.Failure, m.Back, m.Anywhere = m.Attempt+1, f.Why, false, false
	if m.Stuck = stopover && m.Attempt >= pods.Attempts && v.Now.Sub(m.Began) > stuckAfter; m.Stuck {
		m.GivenUp = v.isAsked(m)
	}
	return Action{Kind: NoteMove, Move: m, Reason: f.Reason, Why: f.Why}
}

// isAsked reports whether a drain waits for the eviction of a stuck stopover.
func (v View) isAsked(m pods.Move) bool { return v.Now.Sub(m.Asked) < remembered }

// mayWiden reports whether an autoscaler might act on a replacement whose rules named no nodes.
func (v View) mayWiden(m pods.Move) bool {
	return v.New != nil && v.arrival().Avoids && !m.Back && m.Target() == ""
}

// MayReturn reports whether a stopover can go by its first node, if no other takes the pod.
func (v View) MayReturn() bool {
	m := v.move()
	return pods.IsStopover(v.Old) && v.Old.Spec.NodeName != m.From && v.Anchored && !m.Back && !m.Stuck
}

// Return returns the step that sends a stopover to its first node.
func Return(v View) Action {
	m := v.move()
	m.Back, m.Next, m.Since = true, "", v.Now
	return Action{Kind: NoteMove, Move: m, Usual: true, Why: "no third node takes it, so it comes back to " + v.Old.Spec.NodeName + " by way of " + m.From}
}

// Failed returns the step that fails an attempt whose replacement has not run.
func Failed(v View, reason, why string) Action {
	a := v.arrival()
	a.Failure = &pods.Failure{Why: why, At: v.Now, Reason: reason, NoPlace: reason == pods.ByNoNode}
	return Action{Kind: NoteNew, Arrival: a}
}

// dropReplacement gives a replacement up. The workloads go first, so that no migration which is admitted late moves the trees there.
// That is left out if their host does not answer, because no migration can begin without it.
func (v View) dropReplacement(f pods.Failure) Action {
	switch {
	case v.Record.Adopted && v.Now.Sub(f.At) < letGoWithin:
		return Action{Kind: Release}
	case v.leaves() && v.move().Next == v.New.UID:
		return v.again(f)
	}
	return Action{Kind: DropNew, Why: f.Why, Occupied: f.Occupied}
}
