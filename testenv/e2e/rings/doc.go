// Package rings tests that a program which checks its io_uring notices no move, checkpoint or recovery. See
// [drover/engine/iouring].
package rings
