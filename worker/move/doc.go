// Package move implements one host's side of a migration. Only this package connects CRIU's images to the page
// stream.
//
// Start with source.go and target.go. Each does what all moves have in common, and has a strategy for the rest: a live
// move's (live_source.go, live_target.go, and their parts in the other live_*.go) or a cold move's (cold_source.go,
// cold_target.go). set*.go keeps workloads that move together in step.
//
// A tree is a workload's processes. It is held while CRIU keeps it from running, after a dump or a restore. The verdict
// is the coordinator's decision: COMMIT lets the target's copy run, and ABORT or RECLAIM resumes the source's.
//
// A session proceeds on its own until the source's tree is held and fully sent, or the target's copy is restored and
// held. Then it waits for the verdict. It journals each step that must survive a crash before taking it, so a restarted
// worker can recover ("take up") every session.
//
// A session never decides: no timeout or lost connection lets a held tree run. Package rules defines the ops for a
// verdict, a confirmation, a failure and a restart as data, which both steps.go and the simulator execute. Package
// cutover decides when to freeze, and hostmem accounts for the host's memory. Registry holds a host's sessions and
// serves their part of worker/api.
package move
