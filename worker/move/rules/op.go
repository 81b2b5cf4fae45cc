package rules

import workerapi "drover/worker/api"

// Op is one action on a host or one journal record. Every op is idempotent, because an interrupted program restarts
// from the beginning.
type Op uint8

const (
	_ Op = iota

	// Journal writes. All except WriteFrozen return once the record is on disk.
	WriteOpen      // a session is about to be opened
	WriteOpened    //
	WriteEnded     // the opening failed, and nothing is left of it
	WriteThrottle  // a throttle is about to start; part of Copy
	WriteThrottled // the throttle has ended
	WriteFreeze    // the tree is about to be frozen
	WriteThawed    // the freeze failed, and the tree runs
	WriteFrozen    // the tree is frozen; asynchronous, completed by AwaitFrozen
	AwaitFrozen    //
	WriteHold      // the tree is about to be restored
	WriteHeld      // it is restored and held
	WriteVerdict   // a verdict has arrived
	WriteRuled     // the verdict has been carried out
	WriteConfirm   // a confirmation has arrived
	WriteConfirmed //

	// State changes that are published to the coordinators.
	TellOpen
	TellFrozen
	TellStaged
	TellHeld
	TellVerdict
	TellReleased
	TellUndone
	TellDone
	TellFailed

	// Actions on both sides.
	EndWork    // cancels the session's background work and waits for it
	AwaitWork  // only waits
	DropImages // removes the images; a target also takes the workload over for good
	Deny       // fails: the verdict cannot be carried out here

	// Actions of a source.
	Lend        // acquires the tree from its host
	Connect     // finds a tracker, opens the stream
	Disarm      // keeps the host's service manager from starting the tree a second time
	Copy        // makes rounds until the freeze is allowed
	Dump        // freezes, dumps and fences the tree; CRIU and the cgroup then hold it
	SendRest    // sends everything except the end of the stream
	Finish      // ends the stream and waits for the target's confirmation
	StopCopying // closes stream and tracker without affecting the tree
	AnswerNo    // aborts CRIU's hold, if any, which resumes the tree
	Freeze      // freezes the cgroup
	Thaw        //
	Fence       // blocks the tree's address
	Unfence     //
	Return      // gives the tree back to its host
	EndTree     // commits CRIU's hold, which applies the final state
	Kill        // kills everything in the cgroup
	Leave       // gives up the workload, which has moved

	// Actions of a target.
	Reserve  // makes the reservation
	Receive  // reads the stream to its end
	Restore  // restores the tree, which CRIU then holds
	VouchFor // waits until the memory is in place, or the filler confirms that it has every page
	LetRun   // commits CRIU's hold: the tree runs
	Accept   // records the workload here and announces its address
	SeeAlive // checks that the root is alive before that is reported; kills the rest after a crash
	Refuse   // aborts CRIU's hold, which kills the copy
	Discard  // kills and removes whatever is left of the copy
	NoteDead // records that a copy which may have run is dead, and what it has done to its files

	// Only in a cold move.
	Stop        // source: ends the program in its own way, and fences its address
	Settle      // target: puts the files in their place and on the disk
	Start       // starts the program behind a barrier
	Probe       // waits until it listens
	WriteServes // journal: clients are about to reach it
	Serve       // removes the barrier

	// Only for the live target of a set in which other members move cold.
	AwaitServers // waits until the cold members that it needs have started, unless one may need it
	AwaitCold    // waits until no cold member can fail its start any more, and lets clients in
)

// ops defines every op. A new op needs a constant, a row here, and an implementation in worker/move and testenv/sim.
var ops = [...]struct {
	name    string         // shown in logs, traces and the manual
	journal string         // the journal step that the op writes, if any
	done    bool           // the record marks the step as finished, not as about to begin
	tells   bool           // the op reports to the coordinators
	reaches workerapi.Step // the session's step after the op, if it changes
}{
	WriteOpen:      {name: "journal: about to open", journal: stepOpen},
	WriteOpened:    {name: "journal: open", journal: stepOpen, done: true},
	WriteEnded:     {name: "journal: not opened", journal: stepVerdict, done: true},
	WriteThrottle:  {name: "journal: about to throttle", journal: stepThrottle},
	WriteThrottled: {name: "journal: not throttled", journal: stepThrottle, done: true},
	WriteFreeze:    {name: "journal: about to freeze", journal: stepFreeze},
	WriteThawed:    {name: "journal: runs again", journal: stepThaw, done: true},
	WriteFrozen:    {name: "begin journal: frozen", journal: stepFreeze, done: true},
	AwaitFrozen:    {name: "await journal: frozen"},
	WriteHold:      {name: "journal: about to rebuild", journal: stepHold},
	WriteHeld:      {name: "journal: held", journal: stepHold, done: true},
	WriteVerdict:   {name: "journal: verdict", journal: stepVerdict},
	WriteRuled:     {name: "journal: verdict acted on", journal: stepVerdict, done: true},
	WriteConfirm:   {name: "journal: about to end", journal: stepConfirm},
	WriteConfirmed: {name: "journal: ended", journal: stepConfirm, done: true},

	TellOpen:     {name: "say open", tells: true},
	TellFrozen:   {name: "say frozen", tells: true, reaches: workerapi.StepFrozen},
	TellStaged:   {name: "say staged", tells: true, reaches: workerapi.StepStaged},
	TellHeld:     {name: "say held", tells: true, reaches: workerapi.StepHeld},
	TellVerdict:  {name: "say verdict", tells: true},
	TellReleased: {name: "say released", tells: true, reaches: workerapi.StepReleased},
	TellUndone:   {name: "say undone", tells: true, reaches: workerapi.StepUndone},
	TellDone:     {name: "say done", tells: true, reaches: workerapi.StepDone},
	TellFailed:   {name: "say failed", tells: true, reaches: workerapi.StepFailed},

	EndWork:    {name: "end the work"},
	AwaitWork:  {name: "await the work"},
	DropImages: {name: "drop images"},
	Deny:       {name: "deny"},

	Lend:        {name: "borrow the tree"},
	Connect:     {name: "connect"},
	Disarm:      {name: "disarm the service manager"},
	Copy:        {name: "copy in rounds"},
	Dump:        {name: "dump and hold"},
	SendRest:    {name: "send the rest"},
	Finish:      {name: "send the last word"},
	StopCopying: {name: "stop copying"},
	AnswerNo:    {name: "answer no to CRIU"},
	Freeze:      {name: "freeze the cgroup"},
	Thaw:        {name: "thaw the cgroup"},
	Fence:       {name: "fence"},
	Unfence:     {name: "unfence"},
	Return:      {name: "give the tree back"},
	EndTree:     {name: "answer yes to CRIU: final state"},
	Kill:        {name: "kill the cgroup"},
	Leave:       {name: "leave"},

	Reserve:  {name: "make a place"},
	Receive:  {name: "receive"},
	Restore:  {name: "rebuild and hold"},
	VouchFor: {name: "memory vouched for"},
	LetRun:   {name: "answer yes to CRIU: runs"},
	Accept:   {name: "announce the address"},
	SeeAlive: {name: "see whether it lives"},
	Refuse:   {name: "answer no to CRIU"},
	Discard:  {name: "kill and remove the copy"},
	NoteDead: {name: "note that it is dead"},

	Stop:        {name: "stop the program"},
	Settle:      {name: "put the files on the disk"},
	Start:       {name: "start it behind a barrier"},
	Probe:       {name: "probe it"},
	WriteServes: {name: "journal: about to serve", journal: stepServe},
	Serve:       {name: "let its clients in"},

	AwaitServers: {name: "await its cold servers"},
	AwaitCold:    {name: "await all cold members"},
}

// Ops lists every op.
func Ops() (all []Op) {
	for op := WriteOpen; int(op) < len(ops); op++ {
		all = append(all, op)
	}
	return all
}

func (op Op) String() string { return ops[op].name }

// Writes reports whether op writes to the journal. If such an op fails, nothing more may be done.
func (op Op) Writes() bool { return ops[op].journal != "" || op == AwaitFrozen }

// Tells reports whether op publishes the session's state to the coordinators.
func (op Op) Tells() bool { return ops[op].tells }

// NeedsAll reports whether op must be skipped after an earlier op of a clean-up program failed, because it records that
// nothing is left.
func (op Op) NeedsAll() bool { return op == WriteEnded }

// Program is a sequence of ops. It stops at the first failure, which Session.Else handles.
type Program []Op
