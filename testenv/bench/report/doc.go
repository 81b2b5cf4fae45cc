// Package report writes docs/benchmarks: the results as JSON, and one page with tables and plots.
//
// The page depends only on the JSON and on page.md, which has its text, rows and targets. `go generate` rewrites it
// without measuring. Start with Report and Write.
//
// To add a figure, print it with package sample, give its command and method an entry in features.json, run
// `make bench-features ONLY=NAME`, and add a row to page.md.
package report

//go:generate go test -run TestTheCommittedReport . -update
