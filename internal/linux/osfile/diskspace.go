package osfile

import (
	"golang.org/x/sys/unix"

	"drover/internal/model/reason"
	"drover/internal/model/workload"
)

// This file notices that the disk of a daemon's state directory is full, early enough for the daemon to say so.

// A disk is full if less than 1/freeShare of it is free, and less than freeBytes. The share is below that which restore
// points leave free, so they alone never make a disk count as full. The same goes for inodes.
const (
	freeShare  = 50
	freeBytes  = 256 << 20
	freeInodes = 1000
)

// DiskIsFull reports whether the disk of dir has almost no space or no inodes left. It is false if the kernel does not tell.
func DiskIsFull(dir string) bool {
	var disk unix.Statfs_t
	if unix.Statfs(dir, &disk) != nil {
		return false
	}
	block := uint64(disk.Bsize)
	return disk.Bavail*block < min(disk.Blocks*block/freeShare, freeBytes) || disk.Ffree < min(disk.Files/freeShare, freeInodes)
}

// DiskProblem says that the disk of dir is full. harm is what follows once nothing can be written.
func DiskProblem(dir, harm string) reason.Reason {
	return reason.New(reason.DiskFull, "the disk of %s is full, or nearly so; without room there %s", dir, harm).
		WithCommand("enlarge that disk, or free space and inodes on it, but delete nothing in %s; there, df %[1]s and df -i %[1]s show what is left",
			workload.ShellWord(dir))
}
