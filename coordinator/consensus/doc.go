// Package consensus replicates the record with Raft. The log is on disk, and the caller supplies the connections to the
// peers: SSH channels in the daemon, in-memory pipes in tests.
//
// It makes no decisions and knows nothing of migrations. Propose submits a command, Read and Fresh read the record, and
// Changed signals updates. Start with node.go; fsm.go adapts the record to Raft.
//
// A node that lost acknowledged entries could overturn a verdict with its vote. Everything on disk therefore has a
// checksum (store.go, snapshots.go) and is verified at startup (verify.go). Truncated, changed or missing data is an
// error that names the file; the node must then be removed and join again. bbolt's free list has no checksum, so each
// start copies the values into a new file.
//
// The library has faults that lose entries or stop replication. transport.go, incoming.go, lead.go and guardedlog.go
// guard against them, and docs/architecture.md lists them.
package consensus
