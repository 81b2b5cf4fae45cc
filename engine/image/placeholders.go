package image

import (
	"fmt"
	"path/filepath"
	"slices"

	"google.golang.org/protobuf/encoding/protowire"

	"drover/internal/parallel"
)

// PlaceholderKey is the key under which CRIU must be given a file for the placeholders of carried descriptors. No engine
// that would leave them in place knows it.
const PlaceholderKey = "drover-placeholder"

// noOwner is the fown_entry of a file that sends no signals (images/fown.proto).
var noOwner = withNumbers(nil, 1, 0, 2, 0, 3, 0, 4, 0, 5, 0)

// Hidden says which descriptors of a process CRIU was shown, and which not. Both are in ascending order.
type Hidden struct {
	Pid           int // in the tree's namespace
	Shown, Hidden []int
}

// AddPlaceholders describes each hidden descriptor as one of a regular file. Otherwise CRIU's restorer would keep /proc
// open under one of those numbers, and close it after the hold (proc_fd in criu/pie/restorer.c). Each process gets an open
// file of its own, because CRIU passes a shared one between them for each number.
//
// It fails unless CRIU has dumped exactly the descriptors that it was shown. CRIU takes an error while it lists them for the
// end of the list (collect_fds in criu/cr-dump.c).
func AddPlaceholders(dir string, all []Hidden) error {
	_, err := addPlaceholders(dir, PlaceholderKey, all)
	return err
}

// addPlaceholders returns the id of each process's open file, which CRIU inherits by a key.
func addPlaceholders(dir, key string, all []Hidden) (map[int]uint64, error) {
	var id uint64
	var f fields
	err := eachRecord(dir, filesImage, magicFiles, func(b []byte) error {
		f, _ = parseInto(f, b)
		id = max(id, f.number(2))
		return nil
	})
	if err != nil {
		return nil, err
	}
	var files [][]byte
	ids := map[int]uint64{}
	for _, h := range all {
		id++
		ids[h.Pid] = id
		file := withText(withText(withNumbers(nil, 1, id, 2, 0, 3, 0), 5, string(noOwner)), 6, "/"+key)
		files = append(files, withText(withNumbers(nil, 1, typeRegular, 2, id), fieldRegular, string(file)))
	}
	if err := parallel.Each(all, func(h Hidden) error { return h.addTo(dir, ids[h.Pid]) }); err != nil {
		return nil, err
	}
	return ids, appendRecords(dir, filesImage, magicFiles, files)
}

// addTo adds descriptors of the file id to the process's table. It keeps the order, in which CRIU reads them fastest.
func (h Hidden) addTo(dir string, id uint64) error {
	name, err := tableOf(dir, h.Pid)
	if err != nil {
		return err
	}
	out, hidden := imageHead(magicFdinfo), h.Hidden
	head := withNumbers(make([]byte, 0, 32), 1, id, 2, 0, 3, typeRegular)
	head = slices.Grow(protowire.AppendTag(head, 4, protowire.VarintType), 8)
	addBelow := func(fd int) {
		for ; len(hidden) > 0 && hidden[0] < fd; hidden = hidden[1:] {
			out = withRecord(out, protowire.AppendVarint(head, uint64(hidden[0])))
		}
	}
	var dumped []int
	var f fields
	err = eachRecordIfAny(dir, name, magicFdinfo, func(b []byte) error {
		f, _ = parseInto(f, b)
		dumped = append(dumped, int(f.number(4)))
		addBelow(int(f.number(4)))
		out = withRecord(out, b)
		return nil
	})
	if err != nil {
		return err
	}
	if !slices.Equal(dumped, h.Shown) {
		return fmt.Errorf("CRIU has dumped %d descriptors of process %d, which are not the %d that it was shown", len(dumped), h.Pid, len(h.Shown))
	}
	addBelow(1 << 31)
	return replace(filepath.Join(dir, name), out)
}
