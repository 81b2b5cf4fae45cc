// Package check holds what the doctor's topics share: the process tree under inspection (Tree), the list of results
// (Findings), states that count only if they persist (Suspects), and small helpers for /proc. Start with tree.go.
package check
