package controller

import (
	"time"

	core "k8s.io/api/core/v1"

	"drover/cmd/drover-kube/internal/pods"
)

// View is what is known of one hop of a move. Old is Leaving or Left, and New is Arriving. One of them may be nil.
type View struct {
	Now      time.Time
	Old, New *core.Pod
	Record   Record
	// NamespaceEnds says that the namespace is being deleted, and Anchored that the move has an anchor on its first node.
	NamespaceEnds, Anchored bool
	// Refusals say why Old cannot move, and NodeGone that its node was deleted or declared out of service. They count only
	// while it has no replacement.
	Refusals []pods.Refusal
	NodeGone bool
	Place    Place
	// Turn is since when the hop is among those that move at once, or zero.
	Turn time.Time
}

// Place is what is known of a replacement's node until the migration is ordered.
type Place struct {
	Coming bool   // it has none, and an autoscaler is at work
	Unfit  string // why drover cannot use the node
	Young  bool   // the node may still be set up
	Event  string // the last that the kubelet has said of a replacement that is slow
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
	// Failing is for how long all calls to the coordinators have failed, and Refused for how long they have refused
	// drover-kube's key. Both are zero unless it is Unknown.
	Failing, Refused time.Duration

	Adopted   bool          // one of its workloads exists
	Why       string        // it is Unknown, waits, or was rolled back
	Pause     time.Duration // the longest of its containers
	Paused    bool          // it is Moving, and the old pod no longer runs
	Reclaimed bool          // it is RolledBack, and the replacement may have run
	Occupied  bool          // it is RolledBack, because a new volume has somebody else's files
}

// Kind says what an Action does.
type Kind string

// The kinds of Action. Each may be repeated.
const (
	Wait      Kind = "wait"
	NoteMove  Kind = "note the move"    // Old gets Move
	Stay      Kind = "stay"             // Old's move ends without it, because of Why
	Create    Kind = "create"           // the replacement, with its claims
	NoteNew   Kind = "note the arrival" // New gets Arrival
	Adopt     Kind = "adopt"            // Old's containers, and then NoteNew
	Hold      Kind = "hold"             // Old's status
	Migrate   Kind = "migrate"
	Withdraw  Kind = "withdraw"   // Old from its Services
	Reinstate Kind = "reinstate"  // undoes Hold and Withdraw
	Open      Kind = "open"       // New's gate
	Arrive    Kind = "arrive"     // New's claims become the current ones, and it gets Arrival
	Handover  Kind = "hand over"  // New, with Arrival
	Joined    Kind = "joined"     // its owner may create pods again
	Report    Kind = "report"     // Old, a stopover that has ended, goes to its Job, with Move
	Release   Kind = "release"    // the workloads
	DropOld   Kind = "drop old"   // it gets the role Left
	DropNew   Kind = "drop new"   // likewise, and its claims are deleted
	EvictOld  Kind = "evict old"  // a stopover that is given up
	LetGo     Kind = "let go"     // both lose their roles
	Finish    Kind = "finish"     // New's move is over; like Continue, it also tries Release
	Continue  Kind = "continue"   // New, a stopover, gets Move
	AskPerson Kind = "ask person" // the record cannot say where the trees are
)

// Action is one step.
type Action struct {
	Kind     Kind
	Why      string
	Reason   string // of a failure: one of pods.Reasons
	Occupied bool   // of DropNew; see pods.Failure
	Usual    bool   // Why is nothing to warn of
	Move     pods.Move
	Arrival  pods.Arrival
}

// Timeouts of the steps.
const (
	noDrover           = time.Minute
	keyRefused         = 5 * time.Second // a follower learns of a key's new role a little later
	placeholdersWithin = 5 * time.Minute // the kubelet may pull images
	letGoWithin        = 30 * time.Second
	ownerSeesWithin    = 3 * time.Second
)

// next returns the step that a hop needs.
func next(v View) Action {
	state := v.Record.State
	underWay := state == Moving || state == Released
	switch {
	case v.NamespaceEnds && (!underWay || v.Record.Why != ""):
		return Action{Kind: LetGo}
	case v.resumed():
		return Action{Kind: Reinstate}
	case v.New == nil:
		return v.alone()
	}
	switch a := v.arrival(); {
	case a.Done:
		return v.arrived(a)
	case state == Unknown && (a.Ordered || a.Failure == nil && !v.lacksDrover(v.New.CreationTimestamp.Add(placeholdersWithin-noDrover))):
		return Action{Kind: Wait, Why: v.Record.Why}
	case underWay, state == Done:
		return v.follow(a)
	case state == Split:
		return Action{Kind: AskPerson, Why: "drover's record does not say that all its containers have moved, nor that none has"}
	case a.Failure != nil:
		return v.dropReplacement(*a.Failure)
	case state == Unknown:
		return Failed(v, pods.ByCoordinators, v.Record.Why)
	case state == RolledBack:
		failed := Failed(v, pods.ByRollback, "the move was rolled back: "+v.Record.Why)
		failed.Arrival.Failure.Occupied = v.Record.Occupied
		return failed
	case a.Ordered && !v.Record.Adopted:
		return Action{Kind: AskPerson, Why: "drover's record has lost its move"}
	default:
		return v.prepare(a)
	}
}

func (v View) move() pods.Move { return pods.Read[pods.Move](v.Old, pods.MoveNote) }

func (v View) arrival() pods.Arrival { return pods.Read[pods.Arrival](v.New, pods.ArrivalNote) }

func (v View) leaves() bool { return v.Old != nil && pods.RoleOf(v.Old) == pods.Leaving }

// resumed reports whether the old pod's status is held although it runs on, or may.
func (v View) resumed() bool {
	if !v.leaves() || !pods.IsHeld(v.Old) || v.New != nil && (v.arrival().Done || v.move().Next != v.New.UID) {
		return false
	}
	switch v.Record.State {
	case NotBegun:
		return v.New == nil || v.arrival().Failure != nil
	case Unknown:
		return v.New != nil && !pods.IsOpen(v.New) && !v.move().HidesEnd(v.Old)
	}
	return v.Record.State == RolledBack
}

// follow is next from the migration's beginning to its end. The old pod leaves its Services before the new one enters
// them, so that no budget counts both.
func (v View) follow(a pods.Arrival) Action {
	runs := v.Record.State != Moving
	switch paused := runs || v.Record.Paused; {
	case v.leaves() && paused && !pods.IsWithdrawn(v.Old):
		return Action{Kind: Withdraw}
	case v.leaves() && !paused && a.Unready == pods.Is(v.Old, core.ContainersReady):
		a.Unready = !a.Unready
		return Action{Kind: NoteNew, Arrival: a}
	case runs && v.opens(a):
		return Action{Kind: Open}
	case v.Record.State == Done:
		a.Done, a.At, a.Pauses = true, v.Now, append(a.Pauses, v.Record.Pause)
		return Action{Kind: Arrive, Arrival: a}
	}
	return Action{Kind: Wait, Why: v.Record.Why}
}

// opens reports whether the gate of a replacement that runs is to be opened. Its placeholders have passed every probe. So
// if the pod was not ready, the gate stays closed until the kubelet has the program's own answer.
func (v View) opens(a pods.Arrival) bool {
	probed := !pods.Is(v.New, core.ContainersReady) || a.Done && v.Now.Sub(a.At) > pods.UnreadyWithin(v.New)
	return !pods.IsOpen(v.New) && !pods.HasEnded(v.New) && (!a.Unready || probed)
}

// arrived is next for a replacement that is the only copy.
func (v View) arrived(a pods.Arrival) Action {
	stopover, joins := pods.IsStopover(v.New), v.New.Annotations[pods.JoinsNote] != ""
	switch {
	case v.leaves() && a.Joins() && !joins: // an older release has noted the arrival
		return Action{Kind: Arrive, Arrival: a}
	case v.leaves():
		return Action{Kind: DropOld}
	case v.Old != nil && v.Old.DeletionTimestamp == nil:
		return Action{Kind: Wait}
	case !stopover && len(v.New.OwnerReferences) < len(a.Owners) && !a.Owned:
		a.At, a.Owned = v.Now, true
		return Action{Kind: Handover, Arrival: a}
	case v.opens(a):
		return Action{Kind: Open}
	case !stopover && joins && v.Now.Sub(a.At) < ownerSeesWithin:
		return Action{Kind: Wait}
	case !stopover && joins:
		return Action{Kind: Joined}
	case !pods.IsOpen(v.New) && !pods.HasEnded(v.New):
		return Action{Kind: Wait, Usual: true, Why: "it was not ready, and stays so until the kubelet has probed it on " + v.New.Spec.NodeName}
	case stopover:
		return Action{Kind: Continue, Move: pods.Move{Request: a.Request, Since: v.Now, Began: v.Now}}
	}
	return Action{Kind: Finish, Arrival: a}
}
