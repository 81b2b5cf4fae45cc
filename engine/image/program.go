package image

import (
	"fmt"
	"path/filepath"
	"slices"

	"golang.org/x/sys/unix"
)

// fieldProgram is exe_file_id of an mm_entry (images/mm.proto).
const fieldProgram = 12

// SeparatePrograms gives each program that the tree also has open with O_PATH an entry of its own. CRIU describes a
// process's program by the last entry that it has written for that file (fd_id_generate_special in criu/file-ids.c), and a
// restore opens it with that entry's flags. The kernel takes no O_PATH descriptor as a program.
func SeparatePrograms(dir string) error {
	located, last, err := locatedFiles(dir)
	if err != nil || len(located) == 0 {
		return err
	}
	tasks, err := ReadTasks(dir)
	if err != nil {
		return err
	}
	copies := map[uint64]uint64{} // the id of a new entry, by that of the descriptor's
	var entries [][]byte
	for _, t := range slices.DeleteFunc(tasks, func(t Task) bool { return t.State != Alive && t.State != Stopped }) {
		name := fmt.Sprintf("mm-%d.img", t.Pid)
		err := eachRecordOf(dir, name, magicMM, maxMM, func(mm []byte) error {
			f, _ := parse(mm)
			id := f.number(fieldProgram)
			if located[id] == nil {
				return nil
			}
			if copies[id] == 0 {
				last++
				file := withNumbers(located[id], 1, last, 2, unix.O_RDONLY)
				copies[id], entries = last, append(entries, withText(withNumbers(nil, 1, typeRegular, 2, last), fieldRegular, string(file)))
			}
			return replace(filepath.Join(dir, name), withRecord(imageHead(magicMM), withNumber(mm, fieldProgram, copies[id])))
		})
		if err != nil {
			return err
		}
	}
	if err := appendRecords(dir, filesImage, magicFiles, entries); err != nil {
		return err
	}
	return copyRemaps(dir, copies)
}

// locatedFiles returns the reg_file_entry of each file that is open with O_PATH, by its id, and the highest id of all files.
func locatedFiles(dir string) (located map[uint64][]byte, last uint64, err error) {
	located = map[uint64][]byte{}
	var f, file fields
	err = eachRecordIfAny(dir, filesImage, magicFiles, func(b []byte) error {
		f, _ = parseInto(f, b)
		last = max(last, f.number(2))
		for entry := range f.strings(fieldRegular) {
			if file, _ = parseInto(file, entry); file.number(2)&unix.O_PATH != 0 && file.number(10)&unix.S_IFMT == unix.S_IFREG {
				located[f.number(2)] = slices.Clone(entry)
			}
		}
		return nil
	})
	return located, last, err
}

// copyRemaps lets copied entries of files whose names are gone lead to the same files as their originals.
func copyRemaps(dir string, copies map[uint64]uint64) error {
	var remaps [][]byte
	err := eachRecordIfAny(dir, remapsImage, magicRemaps, func(b []byte) error {
		if f, _ := parse(b); copies[f.number(1)] != 0 {
			remaps = append(remaps, withNumber(b, 1, copies[f.number(1)]))
		}
		return nil
	})
	if err != nil {
		return err
	}
	return appendRecords(dir, remapsImage, magicRemaps, remaps)
}

func appendRecords(dir, name string, magic uint32, records [][]byte) error {
	if len(records) == 0 {
		return nil
	}
	out := imageHead(magic)
	if err := eachRecord(dir, name, magic, func(b []byte) error { out = withRecord(out, b); return nil }); err != nil {
		return err
	}
	for _, r := range records {
		out = withRecord(out, r)
	}
	return replace(filepath.Join(dir, name), out)
}
