// Package migration defines the protocol's vocabulary (phases, events, verdicts, epochs and final states) and its
// transition table.
//
// Start with Table, which the coordinator's state machine, the simulator and the diagram in
// docs/architecture.md all use.
// The package does no I/O, reads no clock and starts no goroutine.
package migration
