package image

import (
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"

	"golang.org/x/sys/unix"
	"google.golang.org/protobuf/encoding/protowire"
)

// More of CRIU's magic numbers (criu/include/magic.h).
const (
	magicMemfd  = 0x48453499
	magicFiles  = 0x56303138
	magicFdinfo = 0x56213732
)

const (
	memfdImage = "memfd.img"
	filesImage = "files.img"
	typeMemfd  = 18 // in images/fdinfo.proto
)

// Memfd describes a memory file in the images: a memfd or the backing file of an anonymous shared mapping. CRIU treats
// both alike.
type Memfd struct {
	ID       uint64 // the ID of its Space
	Name     string
	Size     int64
	Mode     uint32
	UID, GID int
	Seals    int
	Huge     bool       // it has huge pages
	Open     []OpenFile // descriptions held through a descriptor, not only through a mapping
}

// OpenFile is an open file description.
type OpenFile struct {
	Flags int // open(2) flags, without O_CLOEXEC
	Pos   int64
	Owned bool // a process gets signals for it
}

// ReadMemfds returns a dump's memory files, or none if it has no memfd image.
func ReadMemfds(dir string) (all []Memfd, err error) {
	if _, err := os.Stat(filepath.Join(dir, memfdImage)); errors.Is(err, os.ErrNotExist) {
		return nil, nil
	}
	open, err := openMemfds(dir)
	if err != nil {
		return nil, err
	}
	err = eachMemfd(dir, func(_ []byte, f fields) error {
		number := func(n protowire.Number) uint64 { v, _ := f.one(n); return v }
		name := []byte(nil)
		for b := range f.strings(1) {
			name = b
		}
		all = append(all, Memfd{
			ID: number(5), Name: string(name), Size: int64(number(4)), Mode: uint32(number(9)), UID: int(number(2)), GID: int(number(3)),
			Seals: int(number(6)), Huge: number(8) != 0, Open: open[number(7)],
		})
		return nil
	})
	return all, err
}

// CheckSharedIDs fails if a System V segment's id is the inode number of a memory file. CRIU writes the pages of both to
// one image, and would restore both from it.
func CheckSharedIDs(dir string) error {
	if _, err := os.Stat(filepath.Join(dir, memfdImage)); errors.Is(err, os.ErrNotExist) {
		return nil
	}
	segments, err := ReadSegments(dir)
	if err != nil || len(segments) == 0 {
		return err
	}
	return eachMemfd(dir, func(_ []byte, f fields) error {
		if id := f.number(5); slices.ContainsFunc(segments, func(s Segment) bool { return s.ID == id }) {
			return fmt.Errorf("its System V segment %d has the number of other shared memory, and CRIU would mix them up", id)
		}
		return nil
	})
}

// RenameMemfds renames memory files in the images. names is keyed by Space ID.
func RenameMemfds(dir string, names map[uint64]string) error {
	out := binary.LittleEndian.AppendUint32(binary.LittleEndian.AppendUint32(nil, magicCommon), magicMemfd)
	err := eachMemfd(dir, func(record []byte, f fields) error {
		id, _ := f.one(5)
		record = record[:len(record):len(record)]
		if name, is := names[id]; is { // the last value of a field counts
			record = protowire.AppendString(protowire.AppendTag(record, 1, protowire.BytesType), name)
		}
		out = append(binary.LittleEndian.AppendUint32(out, uint32(len(record))), record...)
		return nil
	})
	if err != nil {
		return err
	}
	return replace(filepath.Join(dir, memfdImage), out)
}

func eachMemfd(dir string, f func(record []byte, entry fields) error) error {
	return eachRecord(dir, memfdImage, magicMemfd, func(b []byte) error {
		entry, ok := parse(b)
		if !ok {
			return bad(memfdImage, "its entry cannot be read")
		}
		return f(b, entry)
	})
}

// MemfdKey returns the key in engine.RestoreRequest.Inherit that supplies the named memory file.
func MemfdKey(name string) string { return "/memfd:" + name }

// openMemfds returns the open file descriptions of each memory file, keyed by the file's inode id in the images. It
// skips the flagless description that CRIU records for a mapping, which no process holds.
func openMemfds(dir string) (map[uint64][]OpenFile, error) {
	type description struct {
		OpenFile
		inode uint64
		held  bool
	}
	all := map[uint64]description{}
	err := eachRecord(dir, filesImage, magicFiles, func(b []byte) error {
		f, ok := parse(b)
		if !ok {
			return bad(filesImage, "its entry cannot be read")
		}
		if m, is := f.message(20); is {
			number := func(n protowire.Number) uint64 { v, _ := m.one(n); return v }
			owner, _ := m.message(4)
			signal, _ := owner.one(3)
			pid, _ := owner.one(5)
			file := OpenFile{Flags: int(number(2)) &^ unix.O_CLOEXEC, Pos: int64(number(3)), Owned: signal != 0 || pid != 0}
			all[number(1)] = description{OpenFile: file, inode: number(5), held: number(2) != 0}
		}
		return nil
	})
	if err != nil || len(all) == 0 {
		return nil, err
	}
	tables, err := filepath.Glob(filepath.Join(dir, "fdinfo-*.img"))
	if err != nil {
		return nil, fmt.Errorf("look for images: %w", err)
	}
	for _, path := range tables {
		if err := eachRecord(dir, filepath.Base(path), magicFdinfo, func(b []byte) error {
			f, ok := parse(b)
			if !ok {
				return bad(filepath.Base(path), "its entry cannot be read")
			}
			if kind, _ := f.one(3); kind == typeMemfd {
				id, _ := f.one(1)
				d := all[id]
				d.held = true
				all[id] = d
			}
			return nil
		}); err != nil {
			return nil, err
		}
	}
	open := map[uint64][]OpenFile{}
	for _, d := range all {
		if d.held {
			open[d.inode] = append(open[d.inode], d.OpenFile)
		}
	}
	return open, nil
}

// ReadOnlyMemfds returns the IDs of the memory files that a process has mapped from a read-only description. Such a
// mapping cannot be made writable.
func ReadOnlyMemfds(dir string) (map[uint64]bool, error) {
	inodes, spaces := map[uint64]uint64{}, map[uint64]uint64{} // inode ids by description id, and Space IDs by inode id
	err := eachRecord(dir, filesImage, magicFiles, func(b []byte) error {
		f, _ := parse(b)
		if m, is := f.message(20); is {
			id, _ := m.one(1)
			inodes[id], _ = m.one(5)
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	if err := eachMemfd(dir, func(_ []byte, f fields) error {
		inode, _ := f.one(7)
		spaces[inode], _ = f.one(5)
		return nil
	}); err != nil {
		return nil, err
	}
	all, err := filepath.Glob(filepath.Join(dir, "mm-*.img"))
	if err != nil {
		return nil, fmt.Errorf("look for images: %w", err)
	}
	readOnly := map[uint64]bool{}
	for _, path := range all {
		var pid uint64
		if _, err := fmt.Sscanf(filepath.Base(path), "mm-%d.img", &pid); err != nil {
			return nil, bad(filepath.Base(path), "its name has no pid")
		}
		mappings, err := readMappings(dir, pid)
		if err != nil {
			return nil, err
		}
		for _, m := range mappings {
			if m.status&vmaMemfd != 0 && m.access != unix.O_RDWR {
				readOnly[spaces[inodes[m.file]]] = true
			}
		}
	}
	return readOnly, nil
}

// replace replaces a file atomically.
func replace(path string, content []byte) error {
	err := os.WriteFile(path+".new", content, 0o600)
	if err == nil {
		err = os.Rename(path+".new", path)
	}
	if err != nil {
		return errors.Join(fmt.Errorf("write image: %w", err), os.Remove(path+".new"))
	}
	return nil
}
