package mirror

import (
	"cmp"
	"context"
	"io/fs"
	"os"
	"slices"

	"golang.org/x/sys/unix"

	"drover/internal/crypto/atrest"
)

// Unpack fills to with the decrypted files of from, which do not change meanwhile. The result is that of a pass and
// Apply, but the content goes straight from file to file, on all processors.
func Unpack(ctx context.Context, from, to Volume) error {
	all, err := scan(ctx, from.Dir, from.Skip)
	if err != nil {
		return atrest.AsDamage(err)
	}
	u := unpacking{from: from, to: to, first: map[inode]string{}}
	if err := u.do(record{Do: doSetAttributes, Path: ".", Attributes: &Attributes{Mode: unix.S_IFDIR | 0o700}}); err != nil {
		return err
	}
	for i := range all {
		if err := cmp.Or(ctx.Err(), u.plan(&all[i])); err != nil {
			return err
		}
	}
	// Writers of one file wait for each other, so neighbours in the list are of different files where possible.
	slices.SortStableFunc(u.content, func(a, b task) int { return cmp.Compare(a.turn, b.turn) })
	if err := inParallel(ctx, len(u.content), func(i int) error { return u.content[i].do() }); err != nil {
		return err
	}
	for _, finish := range slices.Concat(u.leaves, u.directories) {
		if err := cmp.Or(ctx.Err(), finish()); err != nil {
			return err
		}
	}
	return nil
}

// unpacking is the work of Unpack. Directories stay private until all is in them.
type unpacking struct {
	from, to Volume
	first    map[inode]string // the first path of each file that has several links

	content     []task         // run first, in parallel
	leaves      []func() error // run after content, in order
	directories []func() error // run last, in order
}

type task struct {
	turn int // the task's position among the tasks of its file
	do   func() error
}

// do carries out records. Several goroutines may call it.
func (u *unpacking) do(all ...record) error {
	a := applier{top: u.to}
	defer a.closeFile()
	for _, r := range all {
		if err := a.do(r); err != nil {
			return failed(r, err)
		}
	}
	return nil
}

// plan makes a directory or a large file, and notes what else an entry needs.
func (u *unpacking) plan(e *entry) error {
	setOn := func() error { return u.setOn(e) }
	switch first, met := u.first[e.id()]; {
	case e.after:
		u.directories = append(u.directories, setOn)
		return nil
	case e.path == ".":
		return nil
	case e.kind() == unix.S_IFDIR:
		return u.do(record{Do: doDir, Path: e.path})
	case met:
		u.leaves = append(u.leaves, func() error {
			return u.do(record{Do: doKeep, Path: first, Number: unpacked}, record{Do: doPlace, Path: e.path, Number: unpacked})
		})
		return nil
	case e.stat.Nlink > 1:
		u.first[e.id()] = e.path
	}
	size := atrest.SizeOf(e.stat.Size)
	create := record{Do: doFile, Path: e.path, Size: size, New: true}
	switch {
	case e.kind() != unix.S_IFREG:
		u.content = append(u.content, task{0, setOn})
		return nil
	case u.from.Hollow && size > largestSolid && !u.isProgram(e.path):
		u.leaves = append(u.leaves, setOn)
		return u.do(create)
	case size <= atrest.SegmentSize:
		u.content = append(u.content, task{0, func() error {
			if err := u.fill(create, 0); err != nil {
				return err
			}
			return setOn()
		}})
		return nil
	}
	u.leaves = append(u.leaves, setOn)
	in, err := u.open(e.path)
	if err != nil {
		return err
	}
	defer in.OS().Close()
	stored, err := in.Segments()
	for turn, segment := range stored {
		u.content = append(u.content, task{turn, func() error { return u.fill(record{Do: doFile, Path: e.path, Size: size}, segment) }})
	}
	return cmp.Or(err, u.do(create))
}

// largestSolid is the size up to which a file keeps its content despite Volume.Hollow.
const largestSolid = 64 << 10

// isProgram reports whether a file is in the ELF format, or cannot be read.
func (u *unpacking) isProgram(path string) bool {
	in, err := u.open(path)
	if err != nil {
		return true
	}
	defer in.OS().Close()
	var magic [4]byte
	_, err = in.ReadAt(magic[:], 0)
	return err != nil || string(magic[:]) == "\x7fELF"
}

// unpacked is the number of the temporary name by which Unpack links. A pass uses none below 0.
const unpacked = -1

func (u *unpacking) open(path string) (*atrest.File, error) {
	s, err := inParent(u.from.Dir, path, 0)
	if err != nil {
		return nil, atrest.AsDamage(err)
	}
	defer s.close()
	f, err := s.openAs(unix.S_IFREG, 0, path)
	if err != nil {
		return nil, atrest.AsDamage(&fs.PathError{Op: "open", Path: path, Err: err})
	}
	return atrest.Open(f, u.from.Key), nil
}

// fill opens a file by the record r, and writes one segment of it.
func (u *unpacking) fill(r record, segment int64) error {
	in, err := u.open(r.Path)
	if err != nil {
		return err
	}
	defer in.OS().Close()
	a := applier{top: u.to}
	defer a.closeFile()
	if err := a.do(r); err != nil {
		return failed(r, err)
	}
	_, err = in.ReadSegment(segment, func(at int64, content []byte) error {
		if _, err := a.file.WriteAt(content[:max(0, min(int64(len(content)), r.Size-at))], at); err != nil {
			return failed(r, err)
		}
		return nil
	})
	if r.Size > atrest.SegmentSize {
		in.Uncache(segment)
	}
	return err
}

// setOn gives an entry its attributes, and first makes a link, fifo or device node.
func (u *unpacking) setOn(e *entry) error {
	s, err := inParent(u.from.Dir, e.path, 0)
	if err != nil {
		return atrest.AsDamage(err)
	}
	defer s.close()
	a, err := attributesOf(s, &e.stat)
	if err != nil {
		return atrest.AsDamage(&os.PathError{Op: "look at", Path: e.path, Err: err})
	}
	return u.do(record{Do: doSetAttributes, Path: e.path, Attributes: a, New: e.kind() != unix.S_IFREG && e.kind() != unix.S_IFDIR})
}
