// Package sqlite keeps the SQLite library in a process working when its databases get other inodes.
//
// SQLite notes the device and inode of each open database in its memory (struct unixInodeInfo in src/os_unix.c). It
// refuses to write if the file's numbers have changed, and its connections share their locks only if they have noted
// the same numbers. This package finds those records and writes the new numbers into them.
package sqlite

import (
	"encoding/binary"
	"strings"

	"golang.org/x/sys/unix"

	"drover/internal/linux/osfile"
	"drover/internal/linux/proc"
)

// Magic begins every database (sqlite.org/fileformat.html).
const Magic = "SQLite format 3\x00"

// ID identifies a file on one host.
type ID struct {
	Device uint64 `json:"device"`
	Inode  uint64 `json:"inode"`
}

// bytes encodes the ID as it appears at the start of both a record and a struct stat.
func (id ID) bytes() []byte {
	return binary.NativeEndian.AppendUint64(binary.NativeEndian.AppendUint64(nil, id.Device), id.Inode)
}

// OpensWith reports whether SQLite opens its files with these flags. It does so since 3.31, and struct unixInodeInfo
// has had its present layout since 3.25.
func OpensWith(flags int) bool {
	const always, never = unix.O_NOFOLLOW | unix.O_CLOEXEC, unix.O_APPEND | unix.O_PATH | unix.O_WRONLY
	return flags&(always|never) == always
}

// Opened returns the ID of a descriptor's file if that is a database which SQLite has opened.
func Opened(d proc.Descriptor) (id ID, is bool) {
	const smallestPage = 512
	var st unix.Stat_t
	if unix.Fstatat(d.Dir, d.Name, &st, 0) != nil || st.Mode&unix.S_IFMT != unix.S_IFREG || st.Size%smallestPage != 0 || st.Nlink == 0 ||
		!OpensWith(proc.FDInfo(d.Pid, d.FD).OpenFlags()) {
		return id, false
	}
	if st.Size == 0 { // a new database stays empty until its first transaction ends
		return ID{st.Dev, st.Ino}, !isJournal(d.Target()) && mapsLibrary(d.Pid)
	}
	return ID{st.Dev, st.Ino}, !isJournal(d.Target()) && hasMagic(d)
}

func isJournal(path string) bool {
	return strings.HasSuffix(path, "-wal") || strings.HasSuffix(path, "-shm") || strings.HasSuffix(path, "-journal")
}

func mapsLibrary(pid int) bool {
	for m := range proc.Mappings(pid) {
		if m.Executable() && strings.Contains(m.Path, "sqlite") {
			return true
		}
	}
	return false
}

// hasMagic reads through the process's own open file, because opening it again could break a lease.
func hasMagic(d proc.Descriptor) bool {
	fd, err := osfile.DuplicateFrom(d.Pid, d.FD)
	if err != nil {
		return false
	}
	defer unix.Close(fd)
	head := make([]byte, len(Magic))
	_, err = unix.Pread(fd, head, 0)
	return err == nil && string(head) == Magic
}
