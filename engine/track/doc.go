// Package track finds the pages of a running tree that may have changed since the previous round.
//
// It reads other processes' memory but never writes it, and the caller decides what to do with the pages. drover uses
// two trackers: hash reads everything and works anywhere, and wp has the kernel record writes. A third, softdirty, uses
// CRIU's pre-dump and can miss changes.
//
// Start with Tracker and Exact in track.go, then wp.go. watch.go tracks one process, and package inject creates its
// userfaultfd. docs/internals/memory.md#tracking-changed-pages explains the design.
package track
