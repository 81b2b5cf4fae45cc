package base

import (
	"strconv"

	"golang.org/x/sys/unix"

	"drover/internal/linux/proc"
)

// DeletedMark is what the kernel puts after the path of a file that has lost its name.
const DeletedMark = " (deleted)"

type Inode struct{ Dev, Ino uint64 }

// FDInfo returns what the kernel says of a descriptor, without the end of long lists; "" if it was closed meanwhile.
func FDInfo(pid int, fd string) string {
	number, _ := strconv.Atoi(fd)
	return string(proc.FDInfo(pid, number))
}

// FlagsIn returns the flags of open(2) in a descriptor's fdinfo.
func FlagsIn(info string) int {
	return proc.Fields(info).OpenFlags()
}

func IsWritable(flags int) bool { return flags&unix.O_ACCMODE != unix.O_RDONLY }

// IsOn reports whether a file is on a file system of that type.
func IsOn(link string, magic uint32) bool {
	var fs unix.Statfs_t
	return unix.Statfs(link, &fs) == nil && uint32(fs.Type) == magic
}

func SocketName(inode uint32) string { return "socket:[" + strconv.FormatUint(uint64(inode), 10) + "]" }

// DiskReserve is what must be left of a disk when all files are there.
const DiskReserve = 64 * Mebibyte
