package image

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"

	"golang.org/x/sys/unix"
	"google.golang.org/protobuf/encoding/protowire"
)

const (
	fieldProgram = 12 // exe_file_id of an mm_entry (images/mm.proto)

	// Fields of a file_entry (images/fdinfo.proto).
	fieldUnixSocket = 16
	fieldPipe       = 18
	fieldMemfd      = 20
)

// RepairEntries corrects the descriptions of open files that CRIU writes without an error but cannot restore. It fails
// with ErrMoment if a description cannot be corrected. root is a path to the root directory of the tree, which
// must be frozen.
func RepairEntries(dir, root string) error {
	e, err := readEntries(dir, root)
	if err == nil && len(e.names) > 0 {
		err = rename(dir, e.names)
	}
	if err == nil && len(e.early) > 0 {
		err = putLast(dir, e.early)
	}
	if err != nil || len(e.located) == 0 {
		return err
	}
	return separatePrograms(dir, e.located, e.last)
}

// entries collects the entries of the files image that need a repair.
type entries struct {
	located map[uint64][]byte // the reg_file_entry of each regular file that is open with O_PATH, by its id
	names   map[uint64]string // corrected paths, by id
	// early has the ids of unaccepted unix clients that precede their listeners. A restore looks for the listener only among
	// the entries that it has read (try_resolve_unix_peer in criu/sk-unix.c).
	early map[uint64]bool
	last  uint64 // the highest id of all
}

// inProcess matches a path below /proc/PID. CRIU records such a path even for the directory /proc/PID itself: a slash
// follows, and then whatever was left in its buffer (check_path_remap in criu/files-reg.c).
var inProcess = regexp.MustCompile(`^(/proc/\d+)/`)

func readEntries(dir, root string) (entries, error) {
	e := entries{located: map[uint64][]byte{}, names: map[uint64]string{}, early: map[uint64]bool{}}
	clients := map[uint64][]uint64{} // the ids of unix sockets, by their peers' inodes
	var f, file fields
	err := eachRecordIfAny(dir, filesImage, magicFiles, func(b []byte) error {
		if f, _ = parseInto(f, b); len(f) == 0 {
			return bad(filesImage, "its entry cannot be read")
		}
		id, inner := f.number(2), f[len(f)-1] // the last field is the message specific to the kind of file
		if e.last = max(e.last, id); !slices.Contains([]protowire.Number{fieldRegular, fieldUnixSocket, fieldPipe, fieldMemfd}, inner.num) {
			return nil
		}
		file, _ = parseInto(file, inner.bytes)
		if inner.num == fieldUnixSocket {
			const inode, state, peer = 2, 4, 8 // images/sk-unix.proto
			clients[file.number(peer)] = append(clients[file.number(peer)], id)
			for _, client := range clients[file.number(inode)] {
				if file.number(state) == unix.BPF_TCP_LISTEN {
					e.early[client] = true
				}
			}
			return nil
		}
		flags, kind := file.number(2), file.number(10)&unix.S_IFMT
		if inner.num == fieldPipe {
			flags = file.number(3)
		}
		switch {
		case inner.num != fieldRegular && flags&unix.O_PATH != 0:
			return fmt.Errorf("it has a pipe or a memfd open with O_PATH, which CRIU cannot restore: %w", ErrMoment)
		case kind == unix.S_IFREG && flags&unix.O_PATH != 0:
			e.located[id] = slices.Clone(inner.bytes)
		case kind == unix.S_IFDIR:
			if m := inProcess.FindStringSubmatch(file.text(6)); m != nil && isDir(root+m[1]) && !isDir(root+file.text(6)) {
				e.names[id] = m[1]
			}
		}
		return nil
	})
	return e, err
}

func isDir(path string) bool {
	st, err := os.Stat(path)
	return err == nil && st.IsDir()
}

func rename(dir string, names map[uint64]string) error {
	files, err := rewriteFiles(dir, nil, func(record []byte) ([]byte, error) {
		if f, _ := parse(record); names[f.number(1)] != "" {
			record = withText(record, 6, names[f.number(1)])
		}
		return record, nil
	})
	if err != nil {
		return err
	}
	return replace(filepath.Join(dir, filesImage), files)
}

// putLast moves entries to the end of the files image.
func putLast(dir string, ids map[uint64]bool) error {
	first, last := imageHead(magicFiles), []byte(nil)
	err := eachRecord(dir, filesImage, magicFiles, func(b []byte) error {
		if f, _ := parse(b); ids[f.number(2)] {
			last = withRecord(last, b)
		} else {
			first = withRecord(first, b)
		}
		return nil
	})
	if err != nil {
		return err
	}
	return replace(filepath.Join(dir, filesImage), append(first, last...))
}

// separatePrograms gives each program that the tree also has open with O_PATH an entry of its own. CRIU describes a
// process's program by the last entry that it has written for that file (fd_id_generate_special in criu/file-ids.c), and a
// restore opens it with that entry's flags. The kernel takes no O_PATH descriptor as a program.
func separatePrograms(dir string, located map[uint64][]byte, last uint64) error {
	tasks, err := ReadTasks(dir)
	if err != nil {
		return err
	}
	copies := map[uint64]uint64{} // the id of each new entry, by the id of the O_PATH entry that it copies
	var added [][]byte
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
				copies[id], added = last, append(added, withText(withNumbers(nil, 1, typeRegular, 2, last), fieldRegular, string(file)))
			}
			return replace(filepath.Join(dir, name), withRecord(imageHead(magicMM), withNumber(mm, fieldProgram, copies[id])))
		})
		if err != nil {
			return err
		}
	}
	if err := appendRecords(dir, filesImage, magicFiles, added); err != nil {
		return err
	}
	return copyRemaps(dir, copies)
}

// copyRemaps gives each copied entry the remap record of its original, by which CRIU finds a file whose name was
// deleted. copies maps the ids of the originals to the ids of the copies.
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
