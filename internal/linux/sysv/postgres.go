package sysv

import (
	"encoding/binary"
	"io"
	"os"
	"syscall"

	"drover/internal/linux/proc"
)

// This file reads the two structures in PostgreSQL's shared memory that refer to things outside it.

// FilePrefix begins the name of each dynamic segment in /dev/shm. Its handle follows, in decimal.
const FilePrefix = "PostgreSQL."

const (
	headerMagic  = 679834894  // PGShmemMagic in src/include/storage/pg_shmem.h
	controlMagic = 0x9a503d32 // PG_DYNSHMEM_CONTROL_MAGIC in src/backend/storage/ipc/dsm.c
	headerSize   = 64         // at least that of a PGShmemHeader
	controlHead  = 16         // the bytes before a dsm_control_header's items
	maxControl   = 64 << 20
)

var order = binary.NativeEndian

// PostgresHandles lists a server's dynamic segments, if memory, which is size bytes long, is its control segment. Some of the
// segments may be mapped by no process.
func PostgresHandles(memory io.ReaderAt, size int64) (all []uint32) {
	head := make([]byte, controlHead)
	if _, err := memory.ReadAt(head, 0); err != nil || order.Uint32(head) != controlMagic || size > maxControl {
		return nil
	}
	used, most := int64(order.Uint32(head[4:])), int64(order.Uint32(head[8:]))
	each := (size - controlHead) / max(most, 1) // it depends on the version; the handle and a count of references come first
	if used > most || each < 8 {
		return nil
	}
	items := make([]byte, used*each)
	if _, err := memory.ReadAt(items, controlHead); err != nil {
		return nil
	}
	for ; len(items) > 0; items = items[each:] {
		if order.Uint32(items[4:]) > 0 {
			all = append(all, order.Uint32(items))
		}
	}
	return all
}

// postgresGuard says where a server's System V segment names its data directory, by device and inode. A starting server refuses
// to run while processes are attached to a segment that names the same data directory, so a restore must write the new
// numbers.
type postgresGuard struct {
	Dir    []byte `json:"dir"` // bytes, because a path need not be text
	Offset int64  `json:"offset"`
}

// guardOf returns the postgresGuard of a segment that is attached by the process pid, or nil if it has none.
func guardOf(segment io.ReaderAt, pid int) *postgresGuard {
	head := make([]byte, headerSize)
	n, _ := segment.ReadAt(head, 0) // the segment is usually shorter
	if n < 4 || order.Uint32(head) != headerMagic {
		return nil
	}
	cwd := proc.Path(pid, "cwd") // every process of a server works in its data directory
	dir, err := os.Readlink(cwd)
	device, inode, statErr := IdentifyPostgres(cwd)
	for at := 8; err == nil && statErr == nil && at+16 <= n; at += 8 {
		if order.Uint64(head[at:]) == device && order.Uint64(head[at+8:]) == inode {
			return &postgresGuard{Dir: []byte(dir), Offset: int64(at)}
		}
	}
	return nil
}

// IdentifyPostgres returns the device and inode by which PostgreSQL identifies a directory. PostgreSQL also uses the inode as
// the key of its System V segment, or the next number that is free.
func IdentifyPostgres(dir string) (device, inode uint64, err error) {
	info, err := os.Stat(dir)
	if err != nil {
		return 0, 0, err
	}
	st := info.Sys().(*syscall.Stat_t)
	return st.Dev, st.Ino, nil
}

// Renew writes the data directory's new device and inode into a segment.
func (g postgresGuard) Renew(segment []byte, device, inode uint64) {
	if g.Offset >= 0 && g.Offset <= int64(len(segment))-16 {
		order.PutUint64(segment[g.Offset:], device)
		order.PutUint64(segment[g.Offset+8:], inode)
	}
}
