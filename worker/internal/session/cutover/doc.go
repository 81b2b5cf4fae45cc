// Package cutover decides when a source freezes its tree, based on what the rounds measured. All functions are pure: no
// clock, no I/O.
//
// Predict estimates the blackout of freezing now. State.Next compares that with the user's limits and chooses to copy
// again, freeze or give up. Forecast simulates those decisions from two measured rounds, for a dry run.
package cutover
