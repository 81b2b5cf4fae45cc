// Package programs tests drover end to end with real-world programs on test hosts. It changes a cluster only by
// drover's commands. Start with bed_test.go; shared_test.go lists the short tests that share a cluster.
//
// # Kernel state
//
// `go test ./testenv/e2e/programs -run 'LikeItsSource|TestZoo'` moves trees with both copies left stopped, and compares
// all that the kernel tells of them: descriptors, locks, socket options, timers, signals, mappings, limits, credentials
// and namespaces. The trees are Debian's programs and one that draws kinds of state from a seed. A difference fails the
// test unless docs/moves.md lists it as reset. `make soak JOB=repeats` draws 100 programs, and moves SQLite's writers
// 100 times.
//
// A drawn program has 16 forks that inherit its state, and the test fails unless drover clones them
// (engine/tasks). With every other seed, its threads must be hidden from CRIU too.
package programs
