package move

// The code in memory*.go accounts for a host's memory: reservations for incoming trees, and the page cache.
//
// # The store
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
// Pages shared since a fork become private in the rebuilt tree, apart from some of plain forks
// ([drover/engine/tasks]). So it can be larger than `drover list` shows. The doctor includes this. Measuring
// it takes about 20 ms per GiB and process, so a worker spends at most 1 % of its time on that. Trees above 32 GiB are
// counted as sharing no such pages.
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
// stream's key. The source treats those slots as already sent. This takes 16 bytes per page and is limited to 16 GiB,
// 5 s of copying and 5 s of sending.
//
// A tree that has not changed then sends little more than its addresses. `drover show host/NAME` lists the cache.
// `drover show move/ID --json` reports pages_kept and pages_found.
//
//   - The cache counts as free memory and stays within store_memory. A reservation that needs the room evicts the
//     oldest entries. The cache is dropped when the host has less than 512 MiB free.
//   - It is also dropped when the worker exits or the workload is removed.
//   - A page that has partly changed since is sent whole.
//   - Pages spilled to disk are not cached.
