// Package sysv finds the System V shared memory of a tree among that of other programs, and makes it again. All of it
// works in the calling thread's IPC namespace.
package sysv

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"
)

// Segment describes a segment (shmctl(2)).
type Segment struct {
	ID      int    `json:"id"`
	Key     int32  `json:"key,omitempty"`
	Size    int64  `json:"size"`
	Mode    uint32 `json:"mode"` // includes the bits SHM_DEST (removed) and SHM_LOCKED (locked)
	UID     uint32 `json:"uid"`
	GID     uint32 `json:"gid"`
	Creator int    `json:"creator"` // a pid
	// Guard is set if the segment is the one in which PostgreSQL records its data directory.
	Guard *postgresGuard `json:"guard,omitempty"`

	Attached int   `json:"-"` // the number of its mappings in all processes
	changed  int64 // shm_ctime: when it was created or last changed by IPC_SET, in Unix seconds
}

// From include/linux/shm.h and include/uapi/linux/shm.h.
const (
	removed   = 0o1000 // SHM_DEST: the segment is destroyed at its last detach
	locked    = 0o2000
	noReserve = 0o10000
	lock      = 11
	slots     = 1 << 15 // two ids that are equal modulo slots cannot exist at once
)

// table returns the numbers in each row of a file in /proc/sysvipc, with at least that many columns. The third is octal.
// A kernel without System V IPC has no rows.
func table(kind string, columns int) (rows [][]int64, err error) {
	text, err := os.ReadFile("/proc/sysvipc/" + kind)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	_, body, _ := strings.Cut(string(text), "\n")
	for line := range strings.Lines(body) {
		words := strings.Fields(line)
		if len(words) < columns {
			return nil, fmt.Errorf("/proc/sysvipc/%s has the line %q", kind, line)
		}
		row := make([]int64, columns)
		for i := range row {
			base := 10
			if i == 2 {
				base = 8
			}
			row[i], _ = strconv.ParseInt(words[i], base, 64) // the kernel writes only numbers
		}
		rows = append(rows, row)
	}
	return rows, err
}

// List returns all segments.
func List() (all []Segment, err error) {
	rows, err := table("shm", 14)
	for _, r := range rows {
		all = append(all, Segment{
			Key: int32(r[0]), ID: int(r[1]), Mode: uint32(r[2]), Size: r[3], Creator: int(r[4]), Attached: int(r[6]),
			UID: uint32(r[7]), GID: uint32(r[8]), changed: r[13],
		})
	}
	return all, err
}

// Is reports whether two descriptions are of one segment. Ids are used again, but not soon.
func (s Segment) Is(other Segment) bool {
	return s.ID == other.ID && s.Size == other.Size && s.Creator == other.Creator
}

// InTheWay returns the segment among all that prevents making one with that id and key.
func InTheWay(all []Segment, id int, key int32) (Segment, bool) {
	i := slices.IndexFunc(all, func(s Segment) bool { return s.ID%slots == id%slots || key != unix.IPC_PRIVATE && s.Key == key })
	if i < 0 {
		return Segment{}, false
	}
	return all[i], true
}

// FreeKey returns the first key, counting up from key, that none of the segments has.
func FreeKey(all []Segment, key int32) int32 {
	for key == unix.IPC_PRIVATE || slices.ContainsFunc(all, func(s Segment) bool { return s.Key == key }) {
		key++
	}
	return key
}

// Make creates an empty segment with the id, key, size, owner and mode of s, and returns it attached. It fails with
// fs.ErrExist if the id or the key is taken.
func Make(s Segment) (memory []byte, err error) {
	if err := os.WriteFile("/proc/sys/kernel/shm_next_id", []byte(strconv.Itoa(s.ID)), 0); err != nil {
		return nil, err
	}
	id, err := unix.SysvShmGet(int(s.Key), int(s.Size), unix.IPC_CREAT|unix.IPC_EXCL|noReserve|0o600)
	if err != nil {
		return nil, err
	}
	if id != s.ID {
		return nil, errors.Join(fs.ErrExist, Remove(id))
	}
	if memory, err = unix.SysvShmAttach(id, 0, 0); err != nil {
		return nil, errors.Join(err, Remove(id))
	}
	err = Give(id, s.UID, s.GID, s.Mode)
	if err == nil && s.Mode&locked != 0 {
		_, err = unix.SysvShmCtl(id, lock, nil)
	}
	if err != nil {
		return nil, errors.Join(err, Remove(id), unix.SysvShmDetach(memory))
	}
	if s.Mode&removed != 0 { // Linux lets it be attached all the same
		err = Remove(id)
	}
	return memory, err
}

// Give sets a segment's owner and permissions.
func Give(id int, uid, gid, mode uint32) error {
	var desc unix.SysvShmDesc
	desc.Perm.Uid, desc.Perm.Gid, desc.Perm.Mode = uid, gid, mode&0o777
	_, err := unix.SysvShmCtl(id, unix.IPC_SET, &desc)
	return err
}

// Remove marks a segment to be destroyed at its last detach. A segment that no longer exists is not an error.
func Remove(id int) error {
	if _, err := unix.SysvShmCtl(id, unix.IPC_RMID, nil); err != nil && !errors.Is(err, unix.EINVAL) && !errors.Is(err, unix.EIDRM) {
		return fmt.Errorf("remove System V segment %d: %w", id, err)
	}
	return nil
}

// image is the file that Save adds to a dump's images. CRIU ignores it.
const image = "drover-segments.img"

// Save adds the description of a tree's segments to its images.
func Save(images string, all []Segment) error {
	text, err := json.Marshal(all)
	if err != nil {
		return err
	}
	return os.WriteFile(filepath.Join(images, image), text, 0o600)
}

// Load returns what Save has added to the images, if anything.
func Load(images string) (all []Segment, err error) {
	text, err := os.ReadFile(filepath.Join(images, image))
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err == nil {
		err = json.Unmarshal(text, &all)
	}
	if err != nil {
		return nil, fmt.Errorf("read image %s: %w", image, err)
	}
	return all, nil
}
