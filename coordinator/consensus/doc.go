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
// # Faults of the Raft library
//
// hashicorp/raft 1.7.3 and 1.8.0 have faults that lose entries or stop replication. transport.go, incoming.go, lead.go
// and guardedlog.go guard against them. testenv/mutations/raft_test.go removes each guard in turn; run that after an
// upgrade of the library.
//
//   - The library handles heartbeats beside its main loop, so a deposed leader can write under its successor's term.
//     drover passes them through the loop; one of the current term is also answered at once, so a slow disk costs no
//     leader.
//   - The library writes a vote's term and candidate one after the other. drover writes them in one transaction.
//   - The library commits a follower's entries beyond those that the leader has compared. drover lowers the request's
//     commit index.
//   - The library empties the log for a snapshot of entries that it has. drover does not install such a snapshot.
//   - The library rejects entries that begin within its snapshot. drover leaves out those that are applied.
//   - The library keeps the end of a log that a snapshot has replaced, or a change that it has failed to write. drover
//     stops the coordinator, which systemd starts again.
//   - The library confirms a leader by members without a vote, and by answers to earlier requests. drover counts the
//     voters' answers to later ones.
//   - The library takes a rejected heartbeat for contact. drover reports it as failed.
//   - The library can block its pipeline for ever after a rejection. drover sends one request at a time.
//   - The library can refuse all entries after an interrupted transfer of the lead. drover waits for the successor's
//     log, and calls the election itself.
//   - The library keeps a leader whose disk hangs. drover resigns when a write takes 5 s, if there are three voters or
//     more.
package consensus
