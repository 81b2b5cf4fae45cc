// Package engine defines checkpoint and restore of one process tree on one host: the Engine interface, its contract and
// its errors.
//
// An engine never talks to another host, never decides who owns a tree, and knows nothing of workloads or migrations.
// Start with Engine. The subpackages are:
//
//   - criu, the implementation
//   - enginetest, the test suite for the contract
//   - image, for CRIU's files and its page-server protocol
//   - track, which finds the pages that a running tree has changed
//   - lazy, which fills in memory that was sent separately from the images
//   - fake, which writes simulated dumps for tests
package engine
