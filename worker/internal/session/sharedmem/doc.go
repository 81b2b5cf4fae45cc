// Package sharedmem builds the shared memory of an incoming tree. Each piece is a memfd that is passed to the engine
// and mapped by the restored processes. Its content is therefore written once, to its final place, and mostly before
// the freeze. System V segments are made ahead in an IPC namespace that the tree joins. If it has none of its own, the
// engine creates each segment and copies a file into it.
//
// Memory that the engine cannot take from a file goes through images; see docs/internals/memory.md.
package sharedmem
