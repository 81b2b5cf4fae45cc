// Package engine defines checkpoint and restore of one process tree on one host: the Engine interface, its contract and
// its errors.
//
// An engine never talks to another host, never decides who owns a tree, and knows nothing of workloads or migrations.
// Start with Engine. Package criu implements it, and README.md lists the other packages. testenv/enginetest has the tests
// of the contract.
package engine
