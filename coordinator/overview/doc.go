// Package overview condenses the fleet for those who watch it: short rows, totals, and the problems among all reasons.
// It is pure, and it writes no reason of its own: it only judges how bad each one is.
//
// Start at fleet.go, then severity.go.
package overview
