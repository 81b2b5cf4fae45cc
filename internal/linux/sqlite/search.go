package sqlite

import (
	"encoding/binary"
	"os"
	"slices"

	"drover/internal/linux/proc"
)

// Records has the addresses of a process's records. A file has one, but leftovers on a stack may look like another.
type Records map[ID][]uint64

// Find returns the records that a process has for these files. If an earlier result no longer holds for one of them, it
// reads all of the process's private memory.
func Find(pid int, ids []ID, earlier Records) (Records, error) {
	s := search{pid: pid, found: Records{}, missing: map[ID]bool{}}
	for _, id := range ids {
		if len(earlier[id]) > 0 && !slices.ContainsFunc(earlier[id], func(at uint64) bool { return !isRecord(pid, at, id) }) {
			s.found[id] = earlier[id]
			continue
		}
		if s.missing[id] = true; !slices.Contains(s.devices, id.Device) {
			s.devices = append(s.devices, id.Device)
		}
	}
	if len(s.missing) == 0 {
		return s.found, nil
	}
	pagemap, err := os.Open(proc.Path(pid, "pagemap"))
	if err != nil {
		return nil, err
	}
	defer pagemap.Close()
	s.buffer = make([]byte, pagesAtOnce*os.Getpagesize()+word)
	for _, m := range slices.Collect(proc.Mappings(pid)) {
		if m.Perms != "rw-p" || m.Inode != 0 || m.Path == "[stack]" {
			continue
		}
		if err := s.mapping(pagemap, m); err != nil {
			return nil, err
		}
	}
	return s.found, nil
}

const word, pagesAtOnce = 8, 64

type search struct {
	pid     int
	found   Records
	missing map[ID]bool
	devices []uint64 // of the missing files
	buffer  []byte
}

// mapping searches the pages of a mapping that are present or swapped out. Reading the other pages would allocate page
// tables for them.
func (s *search) mapping(pagemap *os.File, m proc.Mapping) error {
	const presentOrSwapped = 3 << 62
	page := uint64(os.Getpagesize())
	entries := make([]byte, word*min(8192, (m.End-m.Start)/page))
	for at := m.Start; at < m.End; {
		n := min(uint64(len(entries)/word), (m.End-at)/page)
		if _, err := pagemap.ReadAt(entries[:n*word], int64(at/page*word)); err != nil {
			return err
		}
		has := func(i uint64) bool {
			return i < n && binary.NativeEndian.Uint64(entries[i*word:])&presentOrSwapped != 0
		}
		for from := uint64(0); from < n; {
			to := from
			for to-from < pagesAtOnce && has(to) {
				to++
			}
			if to > from {
				s.span(at+from*page, (to-from)*page)
			}
			from = max(to, from+1)
		}
		at += n * page
	}
	return nil
}

// span searches for the records that begin in a range of memory.
func (s *search) span(start, size uint64) {
	b := s.buffer[:read(s.pid, start, s.buffer[:size])]
	for _, device := range s.devices {
		for i := 0; i+word <= len(b); i += word {
			if binary.NativeEndian.Uint64(b[i:]) != device {
				continue
			}
			at := start + uint64(i)
			if i+word == len(b) {
				read(s.pid, at+word, s.buffer[i+word:][:word])
			}
			if id := (ID{device, binary.NativeEndian.Uint64(s.buffer[i+word:])}); s.missing[id] && isRecord(s.pid, at, id) {
				s.found[id] = append(s.found[id], at)
			}
		}
	}
}
