// Package track finds the pages of a running tree that may have changed since the previous round.
//
// It reads other processes' memory but never writes it, and the caller decides what to do with the pages. There are
// three trackers: hash reads everything and works anywhere, softdirty uses CRIU's pre-dump, and wp has the kernel
// record writes.
//
// Start with Tracker and Exact in track.go, then wp.go. watch.go tracks one process, and package inject creates its
// userfaultfd. docs/internals/memory.md#tracking-changed-pages explains the design.
package track
