// Package rules defines, as data, what a session does and in which order. worker/move executes the rules on a real
// host. The simulator (testenv/sim) executes them on a model, with a crash between any two ops.
//
// A Session holds everything that decisions depend on. For an event (opening, verdict, confirmation, restart), a
// function here returns a Program: a list of ops, each one action on the host or one journal record. The order in
// programs.go ensures that the journal is written first and that a held tree is released only after a verdict. else.go
// handles failed ops, verdict.go validates verdicts, and past.go and takeup.go interpret the journal.
//
// The package does no I/O, reads no clock and starts no goroutine.
package rules
