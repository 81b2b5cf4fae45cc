// Package filler fills in the memory of a restored tree. CRIU restores the process state; drover supplies the pages.
//
// A lazy dump (engine.DumpRequest.Lazy) omits private anonymous memory from the images, and track.OpenStill reads it
// from the held tree. On the target, a Filler listens in the image directory before the restore starts. It receives a
// userfaultfd for each process that CRIU rebuilds. Once the restore is held and the Filler has checked that it has
// every page, it vouches for the memory, which allows the tree to be released. All pages are already on this host by
// then.
//
// The package replaces CRIU's lazy-pages daemon (criu/uffd.c). It does not decide whether a restore is committed, and
// it gets its pages through the Memory interface. Start with Filler in filler.go. space.go handles one process, and
// relay.go is the engine's side.
//
// # Filling
//
// Putting pages in place takes long, so the filler (`drover keeper fill`) does it while the tree runs. It serves page
// faults first, and fills the rest in order once CRIU has released the tree. The source is held until it finishes.
// While it fills a process, no poller watches that process's userfaultfd, because each would be woken by every fault.
//
// A tree that can be filled within 10 ms is filled before it runs. `--fill held` always does this, and `--fill running`
// never does. `drover show` reports the progress. Each process's arguments and environment are always filled first,
// because the kernel does not wait for a page that is read through /proc, and ps would find them empty.
//
// The filler follows fork, mremap, munmap and MADV_DONTNEED through userfaultfd events. It survives the worker and the
// keeper, and records its progress and its error in the keeper's directory under a lock. A rollback's reason quotes
// that error.
//
// Closing a userfaultfd early would let the tree read zeros, so the keeper holds a duplicate of each, through the
// engine's [Relay]. If the filler dies, faults block, and the keeper kills the tree before closing them. If the filler
// makes no progress during 10 s of observation, the worker kills the tree. Both cases lead to RECLAIM. Time in which
// the filler waits for a CPU, or retries because the tree is changing its mappings, does not count.
//
// # Limits
//
// These limits apply until filling ends; `--fill held` avoids them:
//
//   - Each first access to a missing page waits for the filler. A forked child gets its own copy of missing pages.
//   - If the keeper and the filler both die, the tree can read zeros until the worker kills it, within 50 ms if the
//     worker is running. A child forked just as the filler dies can also read zeros until it is killed.
//   - mremap across a restored mapping and a newer neighbour fails with EFAULT.
//   - If two threads unmap, remap or fork the same range at once, the events may be seen out of order.
//   - A robust futex in a missing page is not handed on when its thread dies.
//   - MADV_WIPEONFORK and MADV_DONTFORK memory is filled before the tree runs only if it is already marked.
package filler
