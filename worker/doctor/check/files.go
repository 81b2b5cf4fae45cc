package check

import (
	"strconv"

	"golang.org/x/sys/unix"

	"drover/internal/linux/proc"
)

// DeletedMark is what the kernel appends, in /proc, to the path of a file that has been unlinked.
const DeletedMark = " (deleted)"

// Inode identifies a file on this host.
type Inode struct{ Dev, Ino uint64 }

// FDInfo returns /proc/PID/fdinfo/FD, cut off if it is long, or "" if the descriptor was closed meanwhile.
func FDInfo(pid int, fd string) string {
	number, _ := strconv.Atoi(fd)
	return string(proc.FDInfo(pid, number))
}

// FlagsIn returns the flags of open(2) in a descriptor's fdinfo.
func FlagsIn(info string) int {
	return proc.Fields(info).OpenFlags()
}

// IsWritable reports whether flags of open(2) allow writing.
func IsWritable(flags int) bool { return flags&unix.O_ACCMODE != unix.O_RDONLY }

// IsOn reports whether a path leads into a file system with the given statfs(2) magic number.
func IsOn(link string, magic uint32) bool {
	var fs unix.Statfs_t
	return unix.Statfs(link, &fs) == nil && uint32(fs.Type) == magic
}

// SocketName returns a socket's name as the links in /proc/PID/fd show it.
func SocketName(inode uint32) string { return "socket:[" + strconv.FormatUint(uint64(inode), 10) + "]" }

// DiskReserve is how many bytes must stay free on a target's disk after all files have been copied.
const DiskReserve = 64 * Mebibyte
