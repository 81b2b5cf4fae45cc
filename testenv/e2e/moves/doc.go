// Package moves tests complete migrations on test hosts, with real coordinators, workers, keepers, CRIU and network.
// The workloads check themselves, a client keeps one connection busy, and every test ends with a check for leftovers.
//
// Start with ground_test.go, then moves_test.go. deaths_test.go lists which process is killed when, and points_test.go
// has the full matrix. A run takes the next few kill points by DROVER_SEED; -rounds 1 takes all.
//
// # Kill points
//
// A test cannot hit an exact moment by watching a log. A worker built with the tag halts therefore looks for the named
// pipe /run/drover-halts/ROLE.OP before each operation. If a test is reading it, the worker writes one byte and waits
// until the pipe is closed. Release builds omit this check.
//
// points_test.go lists each combination of operation, victim and fault with its expected outcome
// (docs/architecture.md#failures). Faults within an operation strike at random times, and copying is prolonged by a
// bandwidth limit. A full disk is a file size limit and a full tmpfs. Memory exhaustion is a full memory cgroup.
// `make soak JOB=chaos-network` goes through the kill points with the tree in a cluster network.
//
// The tree has plain threads and forks ([drover/engine/tasks]) and quiet connections
// ([drover/engine/conns]). The forks count each beat.
//
// testenv/witness receives the trees' heartbeats independently of drover. It fails the test on a beat from the wrong
// host, from two hosts at once, or with a counter or clock that goes backwards. For PostgreSQL trees, every
// acknowledged transaction must exist exactly once and pg_amcheck must pass. A dying host loses its unwritten data, as
// in a power cut.
package moves
