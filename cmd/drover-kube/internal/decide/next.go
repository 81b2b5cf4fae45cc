// Package decide chooses what drover-kube does, from what the pods and drover's record say. It does no I/O, and remembers
// nothing. Next takes a move one step further, and Evict answers an eviction. Package pods defines hop and stopover.
//
// Two rules keep one copy. A replacement runs nothing until the record has given it the trees. And neither pod is deleted
// before the record has said that the other one has them.
package decide

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	core "k8s.io/api/core/v1"

	"drover/cmd/drover-kube/internal/pods"
)

// View is what is known of one hop of a move. Old is Leaving or Left, and New is Arriving. One of them may be nil.
type View struct {
	Now      time.Time
	Old, New *core.Pod
	Record   Record
	// Refusals say why Old cannot move, and NodeGone that its node was deleted or declared out of service. Busy says that
	// enough others are moving. They count only while it has no replacement.
	Refusals       []string
	NodeGone, Busy bool
}

// State is what the record says of the migrations of a hop's containers.
type State int

// The states.
const (
	Unknown    State = iota // the coordinators do not answer
	NotBegun                // there are none
	Moving                  // under way, with nothing running in the replacement
	Released                // under way, and it runs
	Done                    // all have arrived
	RolledBack              // none has
	Split                   // some have
)

// Record is the state of a hop's migrations in the coordinators' replicated record.
type Record struct {
	State State
	// Forbidden says that it is Unknown because the coordinators refuse drover-kube's key.
	Forbidden bool
	Adopted   bool          // one of its workloads exists
	Why       string        // it is Unknown, waits, or was rolled back
	Pause     time.Duration // the longest of its containers
}

// Kind says what an Action does.
type Kind string

// The kinds of Action. Each changes one pod or the record, and may be repeated.
const (
	Wait      Kind = "wait"
	NoteMove  Kind = "note the move"    // Old gets Move
	Stay      Kind = "stay"             // Old's move ends without it, because of Why
	Create    Kind = "create"           // the replacement
	NoteNew   Kind = "note the arrival" // New gets Arrival
	Adopt     Kind = "adopt"            // Old's containers, and then NoteNew
	Migrate   Kind = "migrate"
	Open      Kind = "open"       // New's gate
	Handover  Kind = "hand over"  // New, with Arrival
	Release   Kind = "release"    // the workloads
	DropOld   Kind = "drop old"   // it gets the role Left
	DropNew   Kind = "drop new"   // likewise
	Finish    Kind = "finish"     // New's move is over; like Continue, it also tries Release
	Continue  Kind = "continue"   // New, a stopover, gets Move
	AskPerson Kind = "ask person" // the record cannot say where the trees are
)

// Action is one step.
type Action struct {
	Kind    Kind
	Why     string
	Move    pods.Move
	Arrival pods.Arrival
}

// Timeouts of the steps.
const (
	noDrover           = time.Minute
	noPlace            = 5 * time.Second
	placeholdersWithin = 5 * time.Minute // the kubelet may pull images
	letGoWithin        = 30 * time.Second
	longestPause       = time.Minute // between attempts
)

// Next returns the step that a hop needs.
func Next(v View) Action {
	if v.New == nil {
		return v.alone()
	}
	a := pods.Read[pods.Arrival](v.New, pods.ArrivalNote)
	switch state := v.Record.State; {
	case a.Done:
		return v.arrived(a)
	case state == Unknown && (a.Ordered || a.Failure == nil && v.Now.Sub(v.New.CreationTimestamp.Time) < placeholdersWithin):
		return Action{Kind: Wait, Why: v.Record.Why}
	case (state == Released || state == Done) && !pods.IsOpen(v.New):
		return Action{Kind: Open}
	case state == Moving, state == Released:
		return Action{Kind: Wait, Why: v.Record.Why}
	case state == Done:
		a.Pauses = append(a.Pauses, v.Record.Pause)
		return Action{Kind: Handover, Arrival: a}
	case state == Split:
		return Action{Kind: AskPerson, Why: "drover's record does not say that all its containers have moved, nor that none has"}
	case a.Failure != nil:
		return v.failed(*a.Failure)
	case state == RolledBack:
		return v.fail(a, "the move was rolled back: "+v.Record.Why)
	case a.Ordered && !v.Record.Adopted:
		return Action{Kind: AskPerson, Why: "drover's record has lost its move"}
	}
	return v.prepare(a)
}

func (v View) move() pods.Move { return pods.Read[pods.Move](v.Old, pods.MoveNote) }

func (v View) leaves() bool { return v.Old != nil && pods.RoleOf(v.Old) == pods.Leaving }

// alone is Next for a pod without a replacement.
func (v View) alone() Action {
	if !v.leaves() {
		return Action{Kind: Wait}
	}
	switch m, state := v.move(), v.Record.State; {
	case m.Next != "" && (state == Done || state == Split): // the replacement was deleted by force, with the trees
		return Action{Kind: DropOld, Why: "its replacement is gone"}
	case m.Next != "" && (state == NotBegun || state == RolledBack):
		return v.again(pods.Failure{Why: "its replacement was deleted"})
	case m.Next != "":
		return Action{Kind: Wait, Why: v.Record.Why}
	case (pods.HasEnded(v.Old) || v.NodeGone) && pods.IsStopover(v.Old):
		return Action{Kind: DropOld, Why: "it has ended"}
	case pods.HasEnded(v.Old) || v.NodeGone:
		return Action{Kind: Stay, Why: "it has ended"}
	case m.Name == "":
		return Action{Kind: Stay, Why: "its annotation " + pods.MoveNote + " is not valid"}
	case v.Now.Before(m.Since):
		return Action{Kind: Wait}
	case len(v.Refusals) > 0:
		return v.giveUp(strings.Join(v.Refusals, "; "))
	case state == Unknown && (v.Record.Forbidden || v.Now.Sub(m.Since) > noDrover):
		return v.giveUp(v.Record.Why)
	case state == Unknown:
		return Action{Kind: Wait, Why: v.Record.Why}
	case v.Busy && !pods.IsStopover(v.Old):
		return Action{Kind: Wait}
	}
	return Action{Kind: Create, Move: v.move()}
}

// giveUp ends a move. A stopover's move never ends, because its owner cannot take it under this name.
func (v View) giveUp(why string) Action {
	if pods.IsStopover(v.Old) {
		return Action{Kind: Wait, Why: "it cannot get its name back: " + why}
	}
	return Action{Kind: Stay, Why: why}
}

// Refused returns the step after the API server has refused to create a replacement.
func Refused(v View, why string) Action { return v.again(pods.Failure{Why: why}) }

// again ends an attempt that has failed.
func (v View) again(f pods.Failure) Action {
	m, stopover := v.move(), pods.IsStopover(v.Old)
	if !stopover && (f.NoPlace || m.Attempt+1 >= pods.Attempts) {
		return Action{Kind: Stay, Why: f.Why}
	}
	m.Since = v.Now.Add(min(longestPause, time.Second<<min(m.Attempt, 8)))
	if m.Back = f.NoPlace && v.Old.Spec.NodeName != m.From; m.Back {
		m.Since = v.Now
	}
	m.Attempt, m.Failure, m.Next = m.Attempt+1, f.Why, ""
	return Action{Kind: NoteMove, Move: m, Why: f.Why}
}

// prepare is Next until the migration is admitted.
func (v View) prepare(a pods.Arrival) Action {
	if !v.leaves() || pods.HasEnded(v.Old) {
		return v.fail(a, "the pod that it replaces has ended")
	}
	m, scheduled := v.move(), pods.Condition(v.New, core.PodScheduled)
	switch {
	case m.Next == "":
		m.Next = v.New.UID
		return Action{Kind: NoteMove, Move: m}
	case m.Next != v.New.UID:
		return v.fail(a, "the pod has another replacement")
	case scheduled.Reason == core.PodReasonUnschedulable && (v.Now.Sub(scheduled.LastTransitionTime.Time) > noPlace || v.hasWayRound(m)):
		a.Failure = &pods.Failure{Why: "no other node can take it: " + scheduled.Message, At: v.Now, NoPlace: true}
		return Action{Kind: NoteNew, Arrival: a}
	case broken(v.New) != "":
		return v.fail(a, "its replacement on "+v.New.Spec.NodeName+" has failed: "+broken(v.New))
	case v.Now.Sub(v.New.CreationTimestamp.Time) > placeholdersWithin:
		return v.fail(a, fmt.Sprintf("its move has not begun within %s: %s", placeholdersWithin, cmp.Or(v.Record.Why, "see the events of "+v.New.Name)))
	case pods.NotRunning(v.New) != "" || len(v.New.Status.PodIPs) == 0:
		return Action{Kind: Wait}
	case pods.Differs(v.Old, v.New) != "":
		return v.fail(a, pods.Differs(v.Old, v.New))
	case !a.Ordered:
		a.Ordered = true
		return Action{Kind: Adopt, Arrival: a}
	}
	return Action{Kind: Migrate, Arrival: a}
}

// hasWayRound reports whether a stopover can go by its first node, if no other takes the pod.
func (v View) hasWayRound(m pods.Move) bool {
	return pods.IsStopover(v.Old) && v.Old.Spec.NodeName != m.From
}

// broken returns why a replacement will never have its placeholder processes, or "". Each can be made once.
func broken(p *core.Pod) string {
	if pods.HasEnded(p) {
		return cmp.Or(p.Status.Message, "it has ended")
	}
	for _, s := range slices.Concat(p.Status.InitContainerStatuses, p.Status.ContainerStatuses) {
		switch waits, ended := s.State.Waiting, cmp.Or(s.LastTerminationState.Terminated, s.State.Terminated); {
		case ended != nil && (ended.ExitCode != 0 || s.RestartCount > 0):
			return strings.TrimSpace(fmt.Sprintf("container %s has ended with %d. %s", s.Name, ended.ExitCode, ended.Message))
		case waits != nil && slices.Contains([]string{"ErrImageNeverPull", "ImagePullBackOff", "InvalidImageName", "RunContainerError"}, waits.Reason):
			return waits.Message
		}
	}
	return ""
}

// Failed returns the step after drover has refused an Adopt or a Migrate.
func Failed(v View, why string) Action {
	return v.fail(pods.Read[pods.Arrival](v.New, pods.ArrivalNote), why)
}

func (v View) fail(a pods.Arrival, why string) Action {
	a.Failure = &pods.Failure{Why: why, At: v.Now}
	return Action{Kind: NoteNew, Arrival: a}
}

// failed gives a replacement up. The workloads go first, so that no migration which is admitted late moves the trees there.
// That is left out if their host does not answer, because no migration can begin without it.
func (v View) failed(f pods.Failure) Action {
	switch {
	case v.Record.Adopted && v.Now.Sub(f.At) < letGoWithin:
		return Action{Kind: Release}
	case v.leaves() && v.move().Next == v.New.UID:
		return v.again(f)
	}
	return Action{Kind: DropNew, Why: f.Why}
}

// arrived is Next for a replacement that is the only copy. It stays guarded while its owner may see one pod too many.
func (v View) arrived(a pods.Arrival) Action {
	waited := v.Old == nil || v.Old.DeletionTimestamp != nil && v.Now.Sub(v.Old.DeletionTimestamp.Time) > letGoWithin
	switch {
	case v.leaves():
		return Action{Kind: DropOld}
	case !waited:
		return Action{Kind: Wait}
	case pods.IsStopover(v.New):
		return Action{Kind: Continue, Move: pods.Move{Request: a.Request, Since: v.Now}}
	}
	return Action{Kind: Finish, Arrival: a}
}
