// Package moves tests complete migrations on test hosts, with real coordinators, workers, keepers, CRIU and network.
// The workloads check themselves, a client keeps one connection busy, and every test ends with a check for leftovers.
// In fault tests the workload sends beats to an external witness.
//
// Start with ground_test.go, then moves_test.go. deaths_test.go lists which process is killed when, and
// points_test.go has the full matrix. A run takes the next few kill points by DROVER_SEED; -rounds 1 takes all.
package moves
