package image

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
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

// Descriptors returns one descriptor for each open file that CRIU has dumped, by the file's id. A file that is only on its way through a
// unix socket has none.
func Descriptors(dir string) (map[uint64]Descriptor, error) {
	tasks, err := ReadTasks(dir)
	if err != nil {
		return nil, err
	}
	all := map[uint64]Descriptor{}
	for _, t := range tasks {
		table, err := tableOf(dir, t.Pid)
		if err == nil {
			var f fields
			err = eachRecordIfAny(dir, table, magicFdinfo, func(b []byte) error {
				f, _ = parseInto(f, b)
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

// DescriptorsOf returns one descriptor for each of the ends that has any, by End.ID.
func DescriptorsOf(dir string, ends []End) (map[uint64]Descriptor, error) {
	all, err := Descriptors(dir)
	if err != nil || !slices.ContainsFunc(ends, End.IsCarried) {
		return all, err
	}
	carried, err := ReadCarried(dir)
	carried.each(func(pid int, c *CarriedConnection) { all[firstCarriedID+uint64(c.Inode)] = Descriptor{pid, int(c.FD)} })
	return all, err
}

// tableOf returns the name of the image with a process's descriptors. That of a zombie does not exist.
func tableOf(dir string, pid int) (string, error) {
	ids, err := idsOf(dir, pid)
	return tableName(ids), err
}

func tableName(ids fields) string { return fmt.Sprintf("fdinfo-%d.img", ids.number(2)) }

// idsOf returns the numbers in a process's task_kobj_ids_entry (images/core.proto).
func idsOf(dir string, pid int) (ids fields, err error) {
	err = eachRecordIfAny(dir, fmt.Sprintf("ids-%d.img", pid), magicIDs, func(b []byte) error {
		ids, _ = parse(b)
		return nil
	})
	return ids, err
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
	if !exists(dir, name) {
		return nil
	}
	return eachRecord(dir, name, magic, f)
}

// exists reports whether there may be an image of that name.
func exists(dir, name string) bool {
	_, err := os.Stat(filepath.Join(dir, name))
	return !errors.Is(err, os.ErrNotExist)
}
