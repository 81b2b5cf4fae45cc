// Package hooks runs named, timed steps around every dump and restore of a process tree: in moves, checkpoints, restore
// points and drills. Hooks save and restore what CRIU leaves out, such as cgroup limits and firewall state.
//
// Start with order.go, which lists all hooks in their order. Dump and Restore describe the phases of a hook, and Trace
// collects the timings.
//
// # Phases
//
// A hook is a [Dump] or a [Restore]: a name, and a function for each phase that it needs. The fields of those types say
// when each phase runs. A phase goes through the list in one direction:
//
//	phase         of       order        adds to a move's pause
//	Before        both     downwards    no
//	EngineReady   restore  upwards      no
//	BeforeCopy    dump     downwards    if the copy ends last
//	WhileFrozen   dump     all at once  if it ends last
//	ImagesReady   restore  downwards    yes
//	After         both     upwards      yes
//	Undo          both     downwards    the move fails
//	Cleanup       both     upwards      yes
//	BeforeCommit  restore  downwards    yes
//
// After an error a dumped tree runs on, and a restored one is killed. An error from BeforeCommit leaves it held.
//
// A hook's variables die with the worker, whereas a held tree survives. So Undo does not run when a move is rolled back
// later. The driver's TakeBack and Remove do, and need on disk whatever they must revert.
//
// # Adding a hook
//
//  1. In order.go, declare its name, and put that into dumpOrder, restoreOrder or both. A restore hook below CheckPids
//     may run twice, so put it above unless it needs a hook that is below.
//  2. Write a function that returns the hook. It is called for each dump or restore, so the phases can share its
//     variables.
//  3. Call it in DumpHooks or RestoreHooks: in worker/driver for every workload, or in a driver.
//
// For example:
//
//	func dumpGreeting() Dump {
//		return Dump{
//			Name: hooks.Greeting,
//			WhileFrozen: func(req engine.DumpRequest) error {
//				return writeImage(req.Images, "drover-greeting.img", "hello")
//			},
//		}
//	}
//
//	func restoreGreeting(greeting *string) Restore {
//		return Restore{
//			Name: hooks.Greeting,
//			ImagesReady: func(req engine.RestoreRequest) error {
//				return readImage(req.Images, "drover-greeting.img", greeting)
//			},
//		}
//	}
//
// A file named drover-*.img travels with CRIU's images; a move leaves other files behind. The restoring hook must accept
// images without the file, which earlier releases write. Give a new file a row among the formats in
// docs/compatibility.md. `go test ./worker/service -run MovedTreeGoesOn` runs the hooks of every workload in a real move.
//
// writeImage and readImage store JSON, as in worker/driver/treestate_gateways.go, and are private to package driver. A
// driver's hook opens its file below files.Through(req.Images), as in worker/driver/container/hooks.go.
//
// # Timings
//
// Every phase is timed. A worker logs the timings of each dump and restore at the level debug. In a move, both workers
// report those within the pause, for the move's report. The record keeps the six longest steps of each host, and none
// under 0.1 ms. Besides the hooks, these steps appear:
//
//   - dump: from the freeze until the images are written and all concurrent steps have ended.
//   - last-copy: the move's own work during the dump, such as finding the last changes, or waiting for its set.
//   - restore: from the last ImagesReady until CRIU holds the tree.
//   - restart-restore: starting CRIU again in a pid namespace, because one of the tree's pids was in use.
package hooks
