package criu

import (
	"encoding/binary"
	"os"
	"strconv"
	"strings"
)

// list answers getdents64 for a directory of CRIU, with entries of up to size bytes. It returns false if the kernel is to
// answer.
func (d *dump) list(directory string, size int) (entries []byte, ok bool) {
	link, _ := os.Readlink(directory) // the kernel reports a wrong descriptor
	name, kind, _ := strings.Cut(strings.TrimPrefix(link, "/proc/"), "/")
	pid, err := strconv.Atoi(name)
	if err != nil {
		return nil, false
	}
	if entries, ok := d.rings.list(pid, kind, size); ok {
		return entries, true
	}
	switch kind {
	case "fd":
		return d.files.list(pid, size)
	case "task":
		return d.tasks.list(pid, size)
	}
	return nil, false
}

// appendEntry appends a struct linux_dirent64. Its inode and offset follow from index.
func appendEntry(entries []byte, index int, kind byte, name string) []byte {
	const head = 19
	size := (head + len(name) + 8) &^ 7
	entries = binary.NativeEndian.AppendUint64(binary.NativeEndian.AppendUint64(entries, uint64(index)+1), uint64(index)+1)
	entries = append(append(binary.NativeEndian.AppendUint16(entries, uint16(size)), kind), name...)
	return append(entries, make([]byte, size-head-len(name))...)
}
