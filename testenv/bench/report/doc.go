// Package report renders the results of package bench for docs/benchmarks: raw JSON, tables, plots and a comparison
// with the goals.
//
// Rendering depends only on Report, so the same data always gives the same pages. Start with Report and Write.
package report

//go:generate go test -run TestTheCommittedReport . -update
