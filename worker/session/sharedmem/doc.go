// Package sharedmem builds the shared memory of an incoming tree. Each piece is a memfd that is passed to the engine
// and mapped by the restored processes. Its content is therefore written once, to its final place, and mostly before
// the freeze. For System V memory the engine creates the segment and copies the file into it.
//
// Memory that the engine cannot take from a file goes through images; see docs/memory.md.
package sharedmem
