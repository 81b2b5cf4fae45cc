package restart

// Action is what the caller of Next must do. Each event's comment lists the actions that it can lead to.
type Action string

// Actions that complete an event.
const (
	Nothing       Action = "nothing"
	Save          Action = "save"           // store the new state
	Wait          Action = "wait"           // send another Tick after a while
	PollManager   Action = "poll manager"   // ask the service manager, and send ManagerPolled
	StartCommand  Action = "start command"  // start the command's next tree; send StartFailed if that fails
	FinishRestart Action = "finish restart" // end the tree, for a restart that was ordered earlier
	Disarm        Action = "disarm"         // disarm the service
	DisarmAndStop Action = "disarm, stop"   // also stop any tree that its manager has started meanwhile
)

// Actions whose result Next needs. They leave the state unchanged. The caller puts the result into the event, and calls
// Next again. In this way a slow question is asked only if its answer matters.
const (
	AskShutdown     Action = "ask shutdown"     // sets TreeEnded.ShuttingDown
	AskEnabled      Action = "ask enabled"      // sets TreeEnded.Enabled
	AskManager      Action = "ask manager"      // sets TreeEnded.Manager
	AskDependencies Action = "ask dependencies" // sets TreeEnded.StoppedWith
	ExpirePin       Action = "expire pin"       // keep a pinned service from starting in this boot too; sets TreeEnded.PinExpired
	AskLease        Action = "ask lease"        // sets Tick.Leased
	TakeAddress     Action = "take address"     // give the host the workload's address; sets State.AddressHeld
	AttachTree      Action = "attach tree"      // follow the tree that the manager has started, or set ManagerPolled.NoTree
	StartService    Action = "start service"    // tell the manager to start the service; sets ManagerPolled.Start
)

// Answer is the result of an action. Its zero value says that the action has not been taken.
type Answer[T any] struct {
	value T
	given bool
}

// Is returns the answer v.
func Is[T any](v T) Answer[T] { return Answer[T]{v, true} }

// Event is something that has happened to a workload, with the facts that the caller has gathered about it.
//
//	ends.go    TreeEnded
//	boot.go    ServiceInspected, WorkerRestarted, LostInReboot, HostBooted
//	starts.go  Tick, ManagerPolled, StartFailed, Rearmed
//	orders.go  StartOrdered, StopOrdered, StopFailed, Retired, PolicyChanged, MovedIn, MovedOn, RolledBack, ColdRolledBack
type Event interface {
	next(State) (State, Action)
}

// Next returns a workload's state after an event, and what to do now.
func Next(s State, e Event) (State, Action) { return e.next(s) }
