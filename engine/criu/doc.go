// Package criu implements engine.Engine with CRIU 4.2 or later, through `criu swrk`.
//
// It speaks CRIU's RPC protocol, cleans up after a CRIU that died, and turns CRIU's log into useful errors. It knows
// nothing of workloads, and of the network only CRIU's lock rules. Start with Engine.Dump in dump.go, whose steps are
// in dump_steps.go, and Engine.Restore in restore.go. swrk.go has the RPC protocol, and explain.go reads the log. Most
// other files each work around one limit of CRIU. Several use an injector: a helper process that makes system calls
// inside another process with ptrace (engine/track/inject).
//
// A process that calls Restore should be a child subreaper (prctl PR_SET_CHILD_SUBREAPER), so that the restored root
// becomes its child when CRIU exits.
package criu
