// Package disk simulates power cuts for test hosts. A Disk is an in-memory block device with an ext4 file system. It
// records every write and flush, so a test can reconstruct the disk after a power cut at any past instant.
//
// The kernel reaches the disk through a loop device on a FUSE file. Neither appears in the machine's file system, and
// both go away at unmount or with the host. A separate process serves the file, because a process that blocks on its
// own FUSE file cannot be killed.
//
// Start with New, Disk.Mount and Disk.Cut. A Small disk has no history, and is for filling.
package disk
