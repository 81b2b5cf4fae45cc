package image

import (
	"bytes"
	"strconv"
	"strings"

	"google.golang.org/protobuf/encoding/protowire"
)

// openFiles is what ReadClones needs to know of a dump's open files. All maps but named go by the files' ids.
type openFiles struct {
	regular      map[uint64]*RegularFile // those that have a name, and no owner
	signalfds    map[uint64]*Signalfd
	placeholders map[uint64]bool
	// named has the ids of the tasks that must exist when CRIU restores a file, and perhaps more.
	named map[uint64]bool
}

func readOpenFiles(dir string) (*openFiles, error) {
	o := &openFiles{map[uint64]*RegularFile{}, map[uint64]*Signalfd{}, map[uint64]bool{}, map[uint64]bool{}}
	var f, inner fields
	err := eachRecord(dir, filesImage, magicFiles, func(b []byte) error {
		if f, _ = parseInto(f, b); len(f) == 0 {
			return bad(filesImage, "its entry cannot be read")
		}
		kind := f[len(f)-1] // the message specific to the kind of file
		inner, _ = parseInto(inner, kind.bytes)
		o.add(f.number(2), kind.num, inner)
		return nil
	})
	if err == nil {
		err = eachRecordIfAny(dir, remapsImage, magicRemaps, func(b []byte) error { // it has lost its name
			f, _ = parseInto(f, b)
			delete(o.regular, f.number(1))
			return nil
		})
	}
	if err == nil {
		err = eachRecordIfAny(dir, locksImage, magicLocks, func(b []byte) error {
			f, _ = parseInto(f, b)
			o.named[f.number(3)] = true
			return nil
		})
	}
	return o, err
}

func (o *openFiles) add(id uint64, kind protowire.Number, file fields) {
	const fieldPidfd, external, ownerPid, ownerFields = 22, 9, 5, 5
	hasOwner := true
	for _, one := range file {
		if bytes.Equal(one.bytes, noOwner) {
			hasOwner = false
		} else if kind == fieldPidfd {
			o.named[one.number] = true
		}
	}
	for _, one := range file {
		if !hasOwner {
			break
		}
		if owner, _ := parse(one.bytes); len(owner) == ownerFields { // each kind has its fown_entry in another field
			o.named[owner.number(ownerPid)] = true
		}
	}
	switch name := file.text(6); {
	case kind == fieldSignalfd && !hasOwner:
		o.signalfds[id] = &Signalfd{Flags: file.number(2), Signals: file.number(4)}
	case kind != fieldRegular:
	case name == "/"+PlaceholderKey:
		o.placeholders[id] = true
	case strings.Contains(name, "/proc/"):
		for part := range strings.SplitSeq(name, "/") {
			pid, _ := strconv.ParseUint(part, 10, 32)
			o.named[pid] = true
		}
	case !hasOwner && !file.has(external):
		r := &RegularFile{Name: name, Flags: file.number(2), Position: file.number(3), Mode: uint32(file.number(10)), Size: -1}
		if size, has := file.one(8); has {
			r.Size = int64(size)
		}
		r.Mount, o.regular[id] = uint32(protowire.DecodeZigZag(file.number(7))), r
	}
}
