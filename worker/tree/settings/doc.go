// Package settings preserves the external settings of a tree that CRIU does not restore: its cgroup's limits and
// weights, and its threads' CPU affinity and I/O priorities. It also reapplies scheduling priorities and OOM scores,
// which CRIU restores only partly and with silent failures.
//
// Read takes them from a frozen tree, and Settings.Save stores them with the images, so that every move, checkpoint and
// restore point has them. Load and Settings.Apply apply them to the restored tree before it runs.
//
// A thread counts as pinned if its affinity differs from that of the host's process 1. Other threads get the target's
// default affinity. A restored tree inherits no setting from the worker.
//
// Start at settings.go.
package settings
