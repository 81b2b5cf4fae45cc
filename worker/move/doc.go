// Package move is one host's side of a migration, which is called a session. coordinator/moves is the leader's side.
// Registry holds a host's sessions, and answers their part of worker/api.
//
// Start with source.go and target.go. Each does what all moves have in common, and has a strategy for the rest: a live
// move's (live_source.go, live_target.go, and their parts in the other live_*.go) or a cold move's (cold_source.go,
// cold_target.go). set*.go keeps workloads that move together in step.
//
// A session borrows its workload from package service, as a service.Source or a service.Reservation. The source takes the
// tree's state with package capture, whose sink (sink.go) is the stream of package transfer. The target rebuilds the tree
// with package restore.
//
// A tree is a workload's processes. It is held while CRIU keeps it from running, after a dump or a restore. The verdict
// is the coordinator's decision: COMMIT lets the target's copy run, and ABORT or RECLAIM resumes the source's.
//
// A session proceeds on its own until the source's tree is held and fully sent, or the target's copy is restored and
// held. Then it waits for the verdict. It journals each step that must survive a crash before taking it, so a restarted
// worker can recover ("take up") every session.
//
// A session never decides: no timeout or lost connection lets a held tree run.
//
// All that a session does, from its opening to its end or after a restart, is a list of operations in rules/programs.go.
// steps.go runs such a list, and passes each operation to the method do of the source or the target. The simulator runs
// the same lists.
//
// # When to freeze
//
// The files decide*.go choose when a source freezes its tree, based on what the rounds measured. All functions are pure:
// no clock, no I/O.
//
// Predict estimates the blackout of freezing now. RoundsState.Next compares that with the user's limits and chooses to
// copy again, freeze or give up. Forecast simulates those decisions from two measured rounds, for a dry run.
//
// After each round, the source takes the first step that applies:
//
//  1. Freeze, if the prediction is within the budget and rounds have stopped shrinking or leave less than 3 ms of work.
//  2. Run another round, if rounds still help.
//  3. Wait for a quiet moment, up to --patience. A patience of up to 10 s is skipped if the pause would be long and
//     exceed one and a half budgets even without writes and on idle hosts.
//  4. Throttle by a further 20 %, after two rounds at the current level, up to --throttle.
//  5. Give up, if strict. Otherwise freeze after a round that matches the best so far, and record the missed budget.
//
// Granting the freeze and starting CRIU take about 50 ms, in which the tree keeps writing. CRIU therefore waits just
// before the freeze, while the source catches up (decide_catchup.go).
//
// A prediction has two parts. The link's comes from the changed data and the measured rate, without the time spent
// yielding the CPUs. The hosts' comes from Costs and from load that has lasted for 100 ms, and earlier moves in the
// record correct it (decide_correct.go). Moves of other workloads count only if there are three, so that the error of one
// workload never corrects another.
//
// # The store
//
// The files memory*.go account for a host's memory: reservations for incoming trees, and the page cache.
//
// The store is the in-memory file in which the target collects pages. Placement, the doctor and the worker use one rule
// (workload.Room) for the memory that a target needs:
//
//   - With twice the tree plus 64 MiB free, the store and the tree coexist, which is fastest.
//   - With the tree, plus a sixteenth, plus 192 MiB, the filler frees the store as it goes, at most 32 MiB behind.
//
// The store is freed early only if the host would have less than 512 MiB left, because that slows the tree's start.
//
// The larger amount is always required with `--fill held`, and on a target that has a memory_limit or lacks lazy pages.
// Shared memory counts once more in both amounts.
//
// Pages shared since a fork become private in the rebuilt tree, apart from some of plain forks ([drover/engine/tasks]).
// So it can be larger than `drover list` shows. The doctor includes this. Measuring it takes about 20 ms per GiB and
// process, so a worker spends at most 1 % of its time on that. Trees above 32 GiB are counted as sharing no such pages.
//
// store_memory limits all stores of a host. A store that outgrows its reservation asks for 64 MiB at a time. If that is
// refused, or memory unexpectedly goes through images and does not fit, the move is rolled back before the verdict.
//
// # The page cache
//
// A workload often returns after maintenance, and a failed move is often retried. A worker therefore caches pages for
// keep_store (10 minutes) in two cases:
//
//   - After a rollback, the target keeps its store, if the tree never ran there.
//   - During probation, the source reads the held tree once more. It stops when probation ends, and keeps what it has
//     read.
//
// On the next move to that host, the target copies the cache into the new store and sends the digests under the new
// stream's key. The source treats those slots as already sent. This takes 16 bytes per page and is limited to 16 GiB, 5 s
// of copying and 5 s of sending.
//
// A tree that has not changed then sends little more than its addresses. `drover show host/NAME` lists the cache. `drover
// show move/ID --json` reports pages_kept and pages_found.
//
//   - The cache counts as free memory and stays within store_memory. A reservation that needs the room evicts the oldest
//     entries. The cache is dropped when the host has less than 512 MiB free.
//   - It is also dropped when the worker exits or the workload is removed.
//   - A page that has partly changed since is sent whole.
//   - Pages spilled to disk are not cached.
//
// # Shared memory
//
// The files shared*.go build the shared memory of an incoming tree. Each piece is a memfd that is passed to the engine
// and mapped by the restored processes. Its content is therefore written once, to its final place, and mostly before the
// freeze.
//
// # Shared memory on the source
//
// Write protection in one process does not reveal writes by another. Shared pages are therefore compared by 128-bit
// hashes, in each round and in the freeze, which grows with their size. drover hides them from CRIU by answering its
// lseek(SEEK_DATA) calls. This applies to mapped objects whose size is a whole number of pages.
//
// # Shared memory on the target
//
// The source announces its shared objects at the start, largest first. The target prepares files for up to 12 of them and
// fills those during the rounds. The final pass corrects them by digest.
//
//   - For an anonymous mapping or a memfd, CRIU inherits the prepared file.
//   - For a System V segment in the tree's own IPC namespace, the prepared file is the segment, in a namespace that the
//     tree joins.
//   - The engine creates any other segment, and copies the pages in during the freeze.
//   - Anything else, and what was created after the announcement, goes through CRIU's images.
//
// A memfd qualifies if it is mapped writable, has at most one open file description, opened read-write, and has no seal
// that prevents mapping it.
//
// A segment in the host's IPC namespace is not made ahead, because it would outlast a worker that dies. Segments are also
// copied if their key or size has changed since the announcement, or if the tree is restored into a sandbox or a new pid
// namespace. Unattached segments are skipped in the rounds, because programs such as PostgreSQL notice an extra
// attachment.
//
// Prepared pages are charged to the cgroup of the worker or the keepers until the tree ends.
package move
