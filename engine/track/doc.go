// Package track finds the pages of a running tree that may have changed since the previous round.
//
// It reads other processes' memory but never writes it, and the caller decides what to do with the pages. drover uses
// three trackers: wp has the kernel record writes, softdirty does so on older kernels, and hash reads everything and works
// anywhere. A fourth, in predump.go, uses CRIU's pre-dump and can miss changes.
//
// Start with Tracker and Exact in track.go, then exact.go, which makes the rounds of wp.go and bits.go.
// docs/internals/memory.md#tracking-changed-pages explains the design.
package track
