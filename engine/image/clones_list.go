package image

import (
	"encoding/binary"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"

	"drover/internal/errs"
)

// ClonesImage lists the tasks that AddClones has described, and the pages that they share with their parents. Their
// pagemaps lack those pages, so only a release that knows this file may get it.
const ClonesImage = "drover-clones.img"

// cloneList is the content of ClonesImage.
type cloneList struct {
	Threads []int           // without the first ones of forks
	Forks   map[int][]Range // Fork.Inherited, by pid
}

// ClonesImage has a record for each task: its id and, only for a fork, the start and the end of each range in eight bytes.
const magicClones, cloneID, clonePages = 0x6e6f6c63, 1, 2

func readCloneList(dir string) (list cloneList, err error) {
	if !HasClones(dir) {
		return list, nil
	}
	list.Forks = map[int][]Range{}
	var f fields
	err = eachRecordOf(dir, ClonesImage, magicClones, maxMM, func(record []byte) (err error) {
		var ok bool
		f, ok = parseInto(f, record)
		switch id := int(f.number(cloneID)); {
		case !ok:
			err = bad(ClonesImage, "its entry cannot be read")
		case f.has(clonePages):
			list.Forks[id], err = decodeRanges(f.raw(clonePages))
		default:
			list.Threads = append(list.Threads, id)
		}
		return err
	})
	return list, err
}

func decodeRanges(words []byte) ([]Range, error) {
	const size = 16
	if len(words)%size != 0 {
		return nil, bad(ClonesImage, "it is torn")
	}
	all, end := make([]Range, 0, len(words)/size), uint64(0)
	for b := range slices.Chunk(words, size) {
		r := Range{binary.LittleEndian.Uint64(b), binary.LittleEndian.Uint64(b[size/2:])}
		if r.Start < end || r.End <= r.Start || (r.Start|r.End)%PageSize != 0 {
			return nil, bad(ClonesImage, "it has pages at %#x-%#x", r.Start, r.End)
		}
		all, end = append(all, r), r.End
	}
	return all, nil
}

func (l cloneList) write(dir string) error {
	if len(l.Threads)+len(l.Forks) == 0 {
		return errs.Except(os.Remove(filepath.Join(dir, ClonesImage)), fs.ErrNotExist)
	}
	out := imageHead(magicClones)
	for _, tid := range l.Threads {
		out = withRecord(out, messageOf(uint64(tid)))
	}
	var words []byte
	for _, pid := range slices.Sorted(maps.Keys(l.Forks)) {
		words = words[:0]
		for _, r := range l.Forks[pid] {
			words = binary.LittleEndian.AppendUint64(binary.LittleEndian.AppendUint64(words, r.Start), r.End)
		}
		out = withRecord(out, appendBytes(messageOf(uint64(pid)), clonePages, words))
	}
	return replace(filepath.Join(dir, ClonesImage), out)
}

// CountClones returns how many threads and processes a dump has hidden from CRIU. The first thread of a process counts as
// that process.
func CountClones(dir string) (threads, processes int, err error) {
	list, err := readCloneList(dir)
	return len(list.Threads), len(list.Forks), err
}

// HasClones reports whether a dump has hidden any task from CRIU.
func HasClones(dir string) bool { return exists(dir, ClonesImage) }
