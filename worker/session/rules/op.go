package rules

import workerapi "drover/worker/api"

// Op is one act on a host, or one record of its journal. Every act may be repeated: a program that was broken off is begun anew.
type Op uint8

const (
	_ Op = iota

	// The journal. Each returns when the record is on the disk, but WriteFrozen.
	WriteOpen      // a session is about to be opened
	WriteOpened    //
	WriteEnded     // the opening failed, and nothing is left of it
	WriteThrottle  // time is about to be taken from the tree; within Copy
	WriteThrottled // and is not any more
	WriteFreeze    // the tree is about to be frozen
	WriteThawed    // it could not be, and runs
	WriteFrozen    // it stands still: begun here, on the disk after AwaitFrozen
	AwaitFrozen    //
	WriteHold      // the tree is about to be rebuilt
	WriteHeld      // it has been, and waits
	WriteVerdict   // a verdict has come
	WriteRuled     // and has been acted on
	WriteConfirm   // the end has been confirmed
	WriteConfirmed //

	// What coordinators are told, in the session's state.
	TellOpen
	TellFrozen
	TellStaged
	TellHeld
	TellVerdict
	TellReleased
	TellUndone
	TellDone
	TellFailed

	// Acts on both sides.
	EndWork    // ends what the session does by itself, and waits until it is over
	AwaitWork  // only waits
	DropImages // removes the images
	Deny       // fails: the verdict cannot be carried out here

	// Acts of a source.
	Lend        // borrows the tree
	Connect     // finds a tracker, opens the stream
	Disarm      // keeps the host's service manager from starting the tree a second time
	Copy        // rounds, while the tree runs, until it may freeze
	Dump        // freezes the tree, writes its state, hides its address; it is held by CRIU and by its cgroup
	SendRest    // sends all but the last word
	Finish      // the last word: the target has all, and says so
	StopCopying // ends stream and tracker; the tree does not notice
	AnswerNo    // to CRIU, if it holds the tree, which undoes the dump: the tree runs
	Freeze      // the cgroup
	Thaw        //
	Fence       // hides the tree's address
	Unfence     //
	Return      // the tree is its host's again
	EndTree     // to CRIU: yes, and the tree is given its final state
	Kill        // whatever is in the cgroup
	Leave       // the workload lives elsewhere

	// Acts of a target.
	Reserve  // makes a place
	Receive  // takes the stream in, to its last word
	Restore  // rebuilds the tree, which waits in CRIU
	VouchFor // waits until its memory is in place, or what fills it in has vouched for it
	LetRun   // answers yes to CRIU: the tree runs
	Accept   // it is this host's workload; its address is announced
	SeeAlive // looks whether it has lived until now, before anybody is told that it does; kills what a crash has left of it
	Refuse   // answers no to CRIU, which kills the copy
	Discard  // kills and removes whatever is left of the copy
	NoteDead // takes note that a tree that may have run is dead
)

// ops defines every op. A new op needs a constant, a row here, and an implementation in worker/session and testenv/sim.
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
}

// Ops lists every op.
func Ops() (all []Op) {
	for op := WriteOpen; int(op) < len(ops); op++ {
		all = append(all, op)
	}
	return all
}

func (op Op) String() string { return ops[op].name }

// Writes says whether op is a record of the journal. After one has failed nothing more may be done.
func (op Op) Writes() bool { return ops[op].journal != "" || op == AwaitFrozen }

// Tells reports whether op publishes the session's state to the coordinators.
func (op Op) Tells() bool { return ops[op].tells }

// NeedsAll says whether op is left out of a program that is tried to its end, once something of that program has failed: it says that nothing is left.
func (op Op) NeedsAll() bool { return op == WriteEnded }

// Program is ops in their order. The first that fails ends it; Session.Else says what then.
type Program []Op
