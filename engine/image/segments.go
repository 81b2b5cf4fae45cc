package image

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
)

const (
	magicSegments  = 0x46283044 // IPCNS_SHM_MAGIC in criu/include/magic.h
	segmentImages  = "ipcns-shm-*.img"
	givenSegments  = "segments.json" // not the name of any CRIU image
	firstEmptyPage = 1 << 30         // ID of the first page file that LeaveSegments creates
)

// Segment describes a System V shared memory segment in the images.
type Segment struct {
	ID   uint64 // its id in the IPC namespace, and the ID of its Space
	Size int64
	Huge bool // it has huge pages

	Key            int32
	UID, GID, Mode uint32
}

// ReadSegments returns a dump's System V segments. It cannot read images from before CRIU 3.17, which store the pages
// in the same file.
func ReadSegments(dir string) (all []Segment, err error) {
	files, err := filepath.Glob(filepath.Join(dir, segmentImages))
	if err != nil {
		return nil, fmt.Errorf("look for images: %w", err)
	}
	for _, path := range files {
		name := filepath.Base(path)
		if err := eachRecord(dir, name, magicSegments, func(b []byte) error {
			f, ok := parse(b)
			desc, has := f.message(1)
			if apart, _ := f.one(3); !ok || !has || apart == 0 {
				return bad(name, "entry %d cannot be read", len(all))
			}
			id, _ := desc.one(7)
			size, _ := f.one(2)
			huge, _ := f.one(4)
			all = append(all, Segment{
				ID: id, Size: int64(size), Huge: huge != 0,
				Key: int32(desc.number(1)), UID: uint32(desc.number(2)), GID: uint32(desc.number(3)), Mode: uint32(desc.number(6)),
			})
			return nil
		}); err != nil {
			return nil, err
		}
	}
	return all, nil
}

// dropSegments removes segments from the images of their namespace, so that CRIU does not create them.
func dropSegments(dir string, these []Segment) error {
	files, err := filepath.Glob(filepath.Join(dir, segmentImages))
	for _, path := range files {
		out := imageHead(magicSegments)
		err := eachRecord(dir, filepath.Base(path), magicSegments, func(b []byte) error {
			f, _ := parse(b)
			if desc, _ := f.message(1); !slices.ContainsFunc(these, func(s Segment) bool { return s.ID == desc.number(7) }) {
				out = withRecord(out, b)
			}
			return nil
		})
		if err == nil {
			err = replace(path, out)
		}
		if err != nil {
			return err
		}
	}
	return err
}

// GiveSegments records in dir that the restore takes the content of System V segments from memory files. names maps
// Space IDs to names for MemfdKey. The images must have no pagemap for these segments, so that an engine without this
// feature fails.
func GiveSegments(dir string, names map[uint64]string) error {
	b, err := json.Marshal(names)
	if err != nil {
		return fmt.Errorf("note which segments come from files: %w", err)
	}
	return replace(filepath.Join(dir, givenSegments), b)
}

// LeaveSegments returns the names recorded by GiveSegments, and makes CRIU create those segments empty.
func LeaveSegments(dir string) (names map[uint64]string, err error) {
	b, err := os.ReadFile(filepath.Join(dir, givenSegments))
	if errors.Is(err, os.ErrNotExist) {
		return nil, nil
	}
	if err == nil {
		err = json.Unmarshal(b, &names)
	}
	if err != nil {
		return nil, fmt.Errorf("read which segments come from files: %w", err)
	}
	next := uint32(firstEmptyPage)
	for id := range names {
		w, err := NewPagemapWriter(dir, Space{Shmem, id}, next)
		if err == nil {
			err = w.Close()
		}
		if err != nil {
			return nil, fmt.Errorf("write the image of %s: %w", Space{Shmem, id}, err)
		}
		next++
	}
	return names, nil
}

// SystemVImages returns the paths of the images that have the shared memory, semaphores and queues of an IPC namespace.
func SystemVImages(dir string) []string {
	all, _ := filepath.Glob(filepath.Join(dir, "ipcns-[ms][seh][gm]-*.img")) // the pattern is valid
	return all
}
