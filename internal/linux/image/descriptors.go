package image

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
)

const (
	magicIDs   = 0x54432030
	magicLocks = 0x54323616
	locksImage = "filelocks.img"
	posixLock  = 1 // FL_POSIX in criu/include/file-lock.h
)

// Descriptor is a descriptor of a dumped process.
type Descriptor struct {
	Pid int // in the tree's namespace
	FD  int
}

// Descriptors returns one descriptor for each open file, by the file's id. A file that is only on its way through a
// unix socket has none.
func Descriptors(dir string) (map[uint64]Descriptor, error) {
	tasks, err := ReadTasks(dir)
	if err != nil {
		return nil, err
	}
	all := map[uint64]Descriptor{}
	for _, t := range tasks {
		var table uint64 // a zombie has none
		err := eachRecordIfAny(dir, fmt.Sprintf("ids-%d.img", t.Pid), magicIDs, func(b []byte) error {
			f, _ := parse(b)
			table, _ = f.one(2)
			return nil
		})
		if err == nil {
			err = eachRecordIfAny(dir, fmt.Sprintf("fdinfo-%d.img", table), magicFdinfo, func(b []byte) error {
				f, _ := parse(b)
				all[f.number(1)] = Descriptor{t.Pid, int(f.number(4))}
				return nil
			})
		}
		if err != nil {
			return nil, err
		}
	}
	return all, nil
}

// Lock is a POSIX record lock (fcntl(2)) that a dumped process held through a descriptor.
type Lock struct {
	Descriptor
	Type       int16 // F_RDLCK or F_WRLCK
	Start, Len int64
}

// Locks returns the POSIX record locks of a dump.
func Locks(dir string) (all []Lock, err error) {
	err = eachRecordIfAny(dir, locksImage, magicLocks, func(b []byte) error {
		f, ok := parse(b)
		if !ok {
			return bad(locksImage, "its entry cannot be read")
		}
		if f.number(1) == posixLock {
			all = append(all, Lock{Descriptor{int(f.number(3)), int(f.number(4))}, int16(f.number(2)), int64(f.number(5)), int64(f.number(6))})
		}
		return nil
	})
	return all, err
}

// eachRecordIfAny works like eachRecord for an image that CRIU does not write if it would be empty.
func eachRecordIfAny(dir, name string, magic uint32, f func(record []byte) error) error {
	if _, err := os.Stat(filepath.Join(dir, name)); errors.Is(err, os.ErrNotExist) {
		return nil
	}
	return eachRecord(dir, name, magic, f)
}
