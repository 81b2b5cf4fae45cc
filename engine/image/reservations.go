package image

import (
	"encoding/binary"
	"fmt"
	"path/filepath"

	"golang.org/x/sys/unix"
	"google.golang.org/protobuf/encoding/protowire"

	"drover/internal/parallel"
)

// smallReservation is the size below which reserved address space is left to CRIU, because mapping it as memory is
// cheap.
const smallReservation = 1 << 20

// Statuses that change how CRIU restores a mapping (criu/include/image.h). CRIU sets vmaNoWrite itself while it
// restores.
const vmaNoWrite = 1 << 29

// MapReservations rewrites the images in dir so that CRIU restores reserved address space as empty private mappings
// without access. Otherwise CRIU allocates a bit per page and maps them writable first. The kernel refuses that if they
// exceed the host's memory, or at any size if overcommit is off. The images must be complete, including pagemaps.
func MapReservations(dir string) error {
	all, err := filepath.Glob(filepath.Join(dir, "mm-*.img"))
	if err != nil {
		return err
	}
	return parallel.Each(all, func(path string) error {
		var pid uint64
		if _, err := fmt.Sscanf(filepath.Base(path), "mm-%d.img", &pid); err != nil {
			return bad(filepath.Base(path), "its name has no pid")
		}
		return mapReservations(dir, pid)
	})
}

func mapReservations(dir string, pid uint64) error {
	mappings, err := readMappings(dir, pid)
	if err != nil {
		return err
	}
	var reserved []Range
	for _, m := range mappings {
		if m.reserves() {
			reserved = append(reserved, m.Range)
		}
	}
	if len(reserved) == 0 {
		return nil
	}
	_, entries, err := ReadPagemap(dir, Space{Process, pid})
	if err != nil {
		return err
	}
	used := make([]Range, len(entries))
	for i, e := range entries {
		used[i] = Range{e.Addr, e.End()}
	}
	empty := map[uint64]bool{} // by start
	for _, r := range reserved {
		if pages, _ := Parted([]Range{r}, used); len(pages) == 0 {
			empty[r.Start] = true
		}
	}
	return rewriteMappings(dir, pid, func(start uint64) bool { return empty[start] })
}

// reserves reports whether the mapping may be reserved address space: large, private, anonymous and inaccessible.
func (m mapping) reserves() bool {
	return m.prot == unix.PROT_NONE && m.status == vmaRegular|vmaAnonPrivate && m.flags&unix.MAP_HUGETLB == 0 && m.End-m.Start >= smallReservation
}

// rewriteMappings rewrites a process's mm image, and changes the status of the mappings that which selects by start
// address.
func rewriteMappings(dir string, pid uint64, which func(start uint64) bool) error {
	path := filepath.Join(dir, fmt.Sprintf("mm-%d.img", pid))
	var out []byte
	err := eachRecordOf(dir, filepath.Base(path), magicMM, maxMM, func(record []byte) error {
		mm := make([]byte, 0, len(record)+1<<10)
		for len(record) > 0 {
			num, typ, n := protowire.ConsumeField(record)
			if n < 0 {
				return bad(filepath.Base(path), "its entry cannot be read")
			}
			field := record[:n]
			record = record[n:]
			if num == 14 && typ == protowire.BytesType {
				_, _, tag := protowire.ConsumeTag(field)
				vma, _ := protowire.ConsumeBytes(field[tag:])
				if f, ok := parse(vma); ok {
					if start, _ := f.one(1); which(start) {
						mm = protowire.AppendTag(mm, 14, protowire.BytesType)
						mm = protowire.AppendBytes(mm, withStatus(vma, vmaRegular|vmaNoWrite))
						continue
					}
				}
			}
			mm = append(mm, field...)
		}
		out = append(binary.LittleEndian.AppendUint32(out, uint32(len(mm))), mm...)
		return nil
	})
	if err != nil {
		return err
	}
	head := binary.LittleEndian.AppendUint32(binary.LittleEndian.AppendUint32(nil, magicCommon), magicMM)
	return replace(path, append(head, out...))
}

// withStatus returns a vma_entry with another status. The last value of a field counts.
func withStatus(vma []byte, status uint64) []byte {
	out := append([]byte(nil), vma...)
	return protowire.AppendVarint(protowire.AppendTag(out, 7, protowire.VarintType), status)
}
