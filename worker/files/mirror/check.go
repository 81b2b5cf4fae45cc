package mirror

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path"
	"runtime"
	"slices"

	"golang.org/x/sync/errgroup"
	"golang.org/x/sys/unix"

	"drover/internal/crypto/atrest"
)

// Piece is a part of an Inventory that is checked at once: an item with its names and attributes, or one segment of a
// file. It stays valid while the Inventory changes, also if its file is renamed.
type Piece struct {
	item    uint64
	segment int64
}

// itself is the segment number of a Piece that stands for an item's names and attributes, not for content.
const itself = -1

// Compare orders pieces as Pieces does.
func (p Piece) Compare(q Piece) int {
	return cmp.Or(cmp.Compare(p.item, q.item), cmp.Compare(p.segment, q.segment))
}

// Pieces lists all that there is to check.
func (v *Inventory) Pieces() (all []Piece) {
	for _, number := range slices.Sorted(maps.Keys(v.items)) {
		all = append(all, Piece{number, itself})
		for _, s := range v.items[number].sums {
			all = append(all, Piece{number, s.Number})
		}
	}
	return all
}

// Reading says how much of a file's content a Checker reads.
type Reading int

const (
	// Tables reads only the tables of nonces and tags, a 129th of the file. This proves that any block that decrypts is
	// the right one.
	Tables Reading = iota
	Blocks         // also reads and decrypts the blocks
	Disk           // like Blocks, but bypasses the page cache
)

// Checker compares an encrypted directory with its Inventory. A difference is an atrest.Damage.
type Checker struct {
	Volume  // Dir, Key and Inventory; Skip selects the paths that the Inventory does not cover
	Reading Reading
}

// All checks every piece, on all processors.
func (c Checker) All(ctx context.Context) error {
	all := c.Inventory.Pieces()
	return inParallel(ctx, len(all), func(i int) error { return c.Check(all[i]) })
}

// inParallel calls do for 0 to n-1 on all processors, beginning in that order, until one call fails.
func inParallel(ctx context.Context, n int, do func(i int) error) error {
	tasks, running := errgroup.WithContext(ctx)
	tasks.SetLimit(min(runtime.GOMAXPROCS(0), maxParallel))
	for i := 0; i < n && running.Err() == nil; i++ {
		tasks.Go(func() error { return do(i) })
	}
	return cmp.Or(tasks.Wait(), ctx.Err())
}

const maxParallel = 16

// Check checks one piece. A piece that the Inventory no longer has passes.
func (c Checker) Check(p Piece) error {
	it := c.Inventory.items[p.item]
	if it == nil {
		return nil
	}
	var err error
	if p.segment == itself {
		err = c.item(it)
	} else {
		err = c.segments(it, func(*atrest.File) ([]int64, error) { return []int64{p.segment}, nil })
	}
	switch {
	case err == nil, errors.As(err, new(atrest.Damage)):
		return err
	case vanished(err) == nil:
		return damaged("%s is missing", it.path())
	}
	return atrest.AsDamage(&fs.PathError{Op: "read", Path: it.path(), Err: err})
}

func damaged(format string, args ...any) error {
	return atrest.Damage{What: fmt.Sprintf(format, args...)}
}

// spotOf opens the directory that a name is in.
func (c Checker) spotOf(n name) (spot, error) {
	return inParent(c.Dir, n.path(), 0)
}

// open opens a file or directory by its first name.
func (c Checker) open(it *item, flags int) (*os.File, error) {
	s := spot{int(c.Dir.Fd()), "."}
	if len(it.names) > 0 {
		var err error
		if s, err = c.spotOf(it.names[0]); err != nil {
			return nil, err
		}
		defer s.close()
	}
	return s.openAs(it.kind, flags, it.path())
}

// openAs opens what is at s for reading, unless it is of another kind, such as a device. label names it in errors.
func (s spot) openAs(kind uint32, flags int, label string) (*os.File, error) {
	var st unix.Stat_t
	if err := unix.Fstatat(s.dir, s.name, &st, unix.AT_SYMLINK_NOFOLLOW); err != nil {
		return nil, err
	}
	if st.Mode&unix.S_IFMT != kind {
		return nil, damaged("%s is another kind of file", label)
	}
	const how = unix.O_RDONLY | unix.O_NOFOLLOW | unix.O_NOATIME | unix.O_CLOEXEC
	fd, err := unix.Openat(s.dir, s.name, how|flags, 0)
	if errors.Is(err, unix.EINVAL) { // the file system has no O_DIRECT
		fd, err = unix.Openat(s.dir, s.name, how, 0)
	}
	if err != nil {
		return nil, err
	}
	return os.NewFile(uintptr(fd), label), nil
}

// item checks the attributes under each name, and that a file or directory has nothing more than is listed.
func (c Checker) item(it *item) error {
	var first inode
	for i, n := range it.names {
		s, err := c.spotOf(n)
		if err != nil {
			return err
		}
		now, id, err := inspectItem(s)
		s.close()
		if i == 0 {
			first = id
		}
		switch {
		case errors.Is(err, unix.ENOENT):
			return damaged("%s is missing", n.path())
		case err != nil:
			return err
		case now.kind != it.kind:
			return damaged("%s is another kind of file", n.path())
		case now.size != it.size:
			return damaged("%s does not have its size of %d bytes", n.path(), it.size)
		case now.leads != it.leads:
			return damaged("%s leads elsewhere", n.path())
		case now.attrSum != it.attrSum:
			return damaged("%s has another owner, mode or extended attribute", n.path())
		case id != first:
			return damaged("%s is no longer a link of %s", n.path(), it.path())
		case it.kind == unix.S_IFDIR:
			if err := c.names(it); err != nil { // before the mtime, which a missing name would also change
				return err
			}
		}
		if it.dated && now.mtime != it.mtime {
			return damaged("%s was changed after it was stored", n.path())
		}
	}
	switch {
	case it.number == topItem:
		return c.names(it)
	case it.kind != unix.S_IFREG, it.size <= atrest.SegmentSize && len(it.sums) > 0, it.size == 0:
		return nil
	}
	return c.segments(it, func(f *atrest.File) ([]int64, error) { // the segments that should be holes
		all, err := f.Segments()
		return slices.DeleteFunc(all, func(n int64) bool { return it.sums.Of(n) != atrest.Sum{} }), err
	})
}

// names compares the names in a directory.
func (c Checker) names(it *item) error {
	d, err := c.open(it, unix.O_DIRECTORY)
	if err != nil {
		return err
	}
	defer d.Close()
	all, err := d.Readdirnames(-1)
	if err != nil {
		return err
	}
	slices.Sort(all)
	for base := range it.in {
		if _, there := slices.BinarySearch(all, base); !there {
			return damaged("%s is missing", name{it, base}.path())
		}
	}
	for _, base := range all {
		if it.in[base] != nil {
			continue
		}
		if at := (name{it, base}).path(); !c.Skip(at) {
			return unlisted(at)
		}
	}
	return nil
}

// segments checks the sums of a file's segments. The function which chooses the segments.
func (c Checker) segments(it *item, which func(*atrest.File) ([]int64, error)) error {
	flags, each := 0, func(int64, []byte) error { return nil }
	switch c.Reading {
	case Tables:
		each = nil
	case Disk:
		flags = unix.O_DIRECT
	}
	f, err := c.open(it, flags)
	if err != nil {
		return err
	}
	defer f.Close()
	if c.Reading == Tables {
		_ = unix.Fadvise(int(f.Fd()), 0, 0, unix.FADV_RANDOM) // at worst more is read
	}
	in := atrest.Open(f, c.Key)
	all, err := which(in)
	for _, n := range all {
		sum, err := in.ReadSegment(n, each)
		if err != nil {
			return err
		}
		if sum != it.sums.Of(n) {
			return damaged("%s has lost blocks, or has foreign ones, between %d and %d MiB", it.path(), n*atrest.SegmentSize>>20, (n+1)*atrest.SegmentSize>>20)
		}
	}
	return err
}

// TakeInventory builds an Inventory from the current content of an encrypted directory. Use it for a directory that was
// just written, or to read the blocks of a directory that has no Inventory.
func TakeInventory(ctx context.Context, what Volume) (*Inventory, error) {
	all, err := scan(ctx, what.Dir, what.Skip)
	if err != nil {
		return nil, err
	}
	c := Checker{Volume: what}
	c.Inventory = NewInventory()
	met := map[inode]*item{}
	for i := range all {
		if err := cmp.Or(ctx.Err(), c.take(&all[i], met)); err != nil {
			return nil, &fs.PathError{Op: "read", Path: all[i].path, Err: err}
		}
	}
	return c.Inventory, nil
}

// take adds an entry of a scan to the Inventory. met has the files so far.
func (c Checker) take(e *entry, met map[inode]*item) error {
	v := c.Inventory
	if e.path == "." {
		return nil
	}
	n := name{v.items[topItem].below(path.Dir(e.path)), path.Base(e.path)}
	it := met[e.id()]
	switch {
	case e.after:
		it.mtime, it.dated = e.stat.Mtim.Sec, true
		return nil
	case it != nil && it.kind != unix.S_IFDIR:
		v.link(n, it)
		return nil
	}
	s, err := c.spotOf(n)
	if err != nil {
		return err
	}
	defer s.close()
	if it, err = v.create(n, s); err != nil {
		return err
	}
	if met[e.id()], it.mtime, it.dated = it, e.stat.Mtim.Sec, true; it.kind != unix.S_IFREG {
		return nil
	}
	it.size = atrest.SizeOf(e.stat.Size)
	f, err := s.openAs(unix.S_IFREG, 0, e.path)
	if err != nil {
		return err
	}
	defer f.Close()
	in := atrest.Open(f, c.Key)
	stored, err := in.Segments()
	for _, segment := range stored {
		sum, err := in.ReadSegment(segment, nil)
		if err != nil {
			return err
		}
		it.sums.Set(segment, sum)
	}
	return err
}
