package image

import (
	"path/filepath"
	"slices"

	"google.golang.org/protobuf/encoding/protowire"
)

// CRIU opens a tree's files before it creates threads. So it cannot restore a file that refers to a thread other than the
// first of its process.

// ThreadOwner is an open file whose SIGIO and SIGURG go to such a thread (F_OWNER_TID).
type ThreadOwner struct {
	File uint64 `json:"file"` // its id
	Tid  int    `json:"tid"`
	// UID and EUID are those of the caller of fcntl, whose right to signal the thread counts.
	UID  int `json:"uid"`
	EUID int `json:"euid"`
}

// ownerFields has the field of the fown_entry in each kind of file, by its fd_types (images/fdinfo.proto). That of a FIFO is
// in the entry of its path, which no descriptor has.
var ownerFields = map[uint64]protowire.Number{
	typeRegular: 5, typePipe: 4, typeInet: 13, typeUnix: 9, typeEventfd: 3, typeEpoll: 3, typeTimer: 3,
	8: 4, 9: 3, 10: 6, 11: 4, 13: 11, 18: 4, // inotify, signalfd, packet sockets, terminals, netlink sockets, memfds
}

// TakeThreadOwners removes the owners that are threads from the images in dir, and returns them. It also returns the paths of
// all open files for which isOdd is true.
func TakeThreadOwners(dir string, isOdd func(path string) bool) (owners []ThreadOwner, odd []string, err error) {
	const ownerIsThread = 0 // F_OWNER_TID
	var f, inner, owner fields
	fifos := map[uint64]uint64{} // by the ids of their paths
	err = eachRecordIfAny(dir, filesImage, magicFiles, func(record []byte) error {
		if f, _ = parseInto(f, record); len(f) == 0 {
			return bad(filesImage, "its entry cannot be read")
		}
		kind, id := f.number(1), f.number(2)
		inner, _ = parseInto(inner, f[len(f)-1].bytes)
		if kind == typeFIFO {
			fifos[inner.number(3)] = id
		}
		if kind == typeRegular && isOdd(inner.text(6)) {
			odd = append(odd, inner.text(6))
		}
		if number, has := ownerFields[kind]; has {
			if owner, _ = parseInto(owner, inner.raw(number)); owner.number(4) == ownerIsThread && owner.number(5) != 0 {
				owners = append(owners, ThreadOwner{File: id, Tid: int(owner.number(5)), UID: int(owner.number(1)), EUID: int(owner.number(2))})
			}
		}
		return nil
	})
	if err != nil || len(owners) == 0 {
		return nil, odd, err
	}
	tasks, err := ReadTasks(dir)
	if err != nil {
		return nil, nil, err
	}
	owners = slices.DeleteFunc(owners, func(o ThreadOwner) bool {
		return slices.ContainsFunc(tasks, func(t Task) bool { return t.Pid == o.Tid })
	})
	if err := removeOwners(dir, owners); err != nil {
		return nil, nil, err
	}
	for i, o := range owners {
		if fifo, is := fifos[o.File]; is {
			owners[i].File = fifo
		}
	}
	return owners, odd, nil
}

// removeOwners rewrites the files of these owners. They keep the signal of F_SETSIG.
func removeOwners(dir string, owners []ThreadOwner) error {
	owned := map[uint64]bool{}
	for _, o := range owners {
		owned[o.File] = true
	}
	out := imageHead(magicFiles)
	err := eachRecord(dir, filesImage, magicFiles, func(record []byte) error {
		if f, _ := parse(record); owned[f.number(2)] {
			last, number := f[len(f)-1], ownerFields[f.number(1)]
			inner, _ := parse(last.bytes)
			owner := withNumber(slices.Clone(inner.raw(number)), 5, 0)
			changed := withText(slices.Clone(last.bytes), number, string(owner))
			record = withText(withNumbers(nil, 1, f.number(1), 2, f.number(2)), last.num, string(changed))
		}
		out = withRecord(out, record)
		return nil
	})
	if err != nil {
		return err
	}
	return replace(filepath.Join(dir, filesImage), out)
}
