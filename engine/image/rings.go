package image

import (
	"cmp"
	"fmt"
	"path/filepath"
	"slices"

	"golang.org/x/sys/unix"
)

// RingKey is the key under which CRIU must be given a file for the placeholders of io_uring instances. No engine that
// would leave them in place knows it.
const RingKey = "drover-ring"

// AddRingPlaceholders is like AddPlaceholders for the descriptors of rings. It also describes the ranges of their
// mappings, by pid, as inaccessible mappings of a file. CRIU's restorer would otherwise put its own code there.
func AddRingPlaceholders(dir string, tables []Hidden, mapped map[int][]Range) error {
	files, err := addPlaceholders(dir, RingKey, tables)
	if err != nil {
		return err
	}
	for pid, ranges := range mapped {
		if err := addMappings(dir, pid, files[pid], ranges); err != nil {
			return err
		}
	}
	return nil
}

// addMappings adds inaccessible private mappings of a file to a process's mm image.
func addMappings(dir string, pid int, file uint64, ranges []Range) error {
	const fieldMappings, noDescriptor = 14, ^uint64(0) // images/mm.proto
	name, out := fmt.Sprintf("mm-%d.img", pid), imageHead(magicMM)
	err := eachRecordOf(dir, name, magicMM, maxMM, func(record []byte) error {
		mm, ok := parse(record)
		if !ok {
			return bad(name, "its entry cannot be read")
		}
		var all []entryOfMapping
		for b := range mm.strings(fieldMappings) {
			vma, _ := parse(b)
			all = append(all, decodeMapping(vma, b))
		}
		for _, r := range ranges {
			b := messageOf(r.Start, r.End, 0, file, unix.PROT_NONE, unix.MAP_PRIVATE, vmaRegular|vmaFilePrivate, noDescriptor, 0, unix.O_RDONLY)
			vma, _ := parse(b)
			all = append(all, decodeMapping(vma, b))
		}
		slices.SortFunc(all, func(a, b entryOfMapping) int { return cmp.Compare(a.Start, b.Start) })
		entry := message(without(record, fieldMappings))
		for _, m := range all {
			entry.bytes(fieldMappings, m.raw)
		}
		out = withRecord(out, entry)
		return nil
	})
	if err != nil {
		return err
	}
	return replace(filepath.Join(dir, name), out)
}
