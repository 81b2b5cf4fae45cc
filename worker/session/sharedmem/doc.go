// Package sharedmem builds the memory that the processes of an incoming tree share. Each piece is a file in memory. The
// engine is given the files, and the restored processes map them: the content is written once, to where it stays, and
// most of it before the tree is frozen. System V memory the engine makes itself, and copies the content of its file there.
//
// Memory that the engine cannot take from a file goes through images (docs/memory.md).
package sharedmem
