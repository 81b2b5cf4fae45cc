package repository

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path"
	"slices"

	"golang.org/x/sys/unix"

	"drover/internal/crypto/atrest"
	"drover/internal/errs"
	"drover/worker/files/mirror"
)

// Dir is a directory tree on this host, whose files are encrypted with Key unless that is nil. Nothing may change it
// while it is in use. No symbolic link in it is followed.
type Dir struct {
	Path string
	Key  *atrest.Key
	Skip func(path string) bool // selects what Walk leaves out; may be nil
}

const openFlags = unix.O_NOFOLLOW | unix.O_CLOEXEC | unix.O_NONBLOCK

func openAt(dir *os.File, name string, flags int) (*os.File, error) {
	fd, err := unix.Openat(int(dir.Fd()), name, flags|openFlags, 0o600)
	if name = path.Join(dir.Name(), name); err != nil {
		return nil, &fs.PathError{Op: "open", Path: name, Err: err}
	}
	return os.NewFile(uintptr(fd), name), nil
}

// Walk implements Source.
func (d Dir) Walk(ctx context.Context, q Query, to Sink) error {
	top, err := os.Open(d.Path)
	if err != nil {
		return err
	}
	defer top.Close()
	w := walker{Dir: d, ctx: ctx, q: q, to: to, linked: map[uint64]string{}, buf: make([]byte, 1<<20)}
	return w.visit(top, ".")
}

type walker struct {
	Dir
	ctx    context.Context
	q      Query
	to     Sink
	linked map[uint64]string // the first path of each inode that has several
	buf    []byte
}

// visit passes on a path, whose last part is in dir.
func (w *walker) visit(dir *os.File, at string) error {
	selected, name := w.q.selects(at), path.Base(at)
	if err := w.ctx.Err(); err != nil || !selected && !w.q.leadsTo(at) || w.Skip != nil && w.Skip(at) {
		return err
	}
	var st unix.Stat_t
	if err := unix.Fstatat(int(dir.Fd()), name, &st, unix.AT_SYMLINK_NOFOLLOW); err != nil {
		return &fs.PathError{Op: "stat", Path: path.Join(w.Path, at), Err: err}
	}
	a, err := mirror.AttributesAt(int(dir.Fd()), name, &st)
	if err != nil {
		return fmt.Errorf("%s: %w", path.Join(w.Path, at), err)
	}
	e := &Entry{Path: at, Attributes: *a}
	if st.Nlink > 1 && e.Kind() != unix.S_IFDIR {
		if e.Same = w.linked[st.Ino]; e.Same == "" {
			w.linked[st.Ino] = at
		}
	}
	if selected && e.Kind() == unix.S_IFREG {
		return w.file(dir, e)
	}
	if selected {
		err = w.to.Entry(e)
	}
	if err != nil || e.Kind() != unix.S_IFDIR {
		return err
	}
	f, err := openAt(dir, name, unix.O_RDONLY|unix.O_DIRECTORY|unix.O_NOATIME)
	if err != nil {
		return err
	}
	defer f.Close()
	names, err := f.Readdirnames(-1)
	slices.Sort(names)
	for i := 0; i < len(names) && err == nil; i++ {
		err = w.visit(f, path.Join(at, names[i]))
	}
	return err
}

func (w *walker) file(dir *os.File, e *Entry) error {
	f, err := openAt(dir, path.Base(e.Path), unix.O_RDONLY|unix.O_NOATIME)
	if err != nil {
		return err
	}
	defer f.Close()
	content := atrest.Open(f, w.Key)
	if e.Size, err = content.Size(); err != nil {
		return err
	}
	if err := w.to.Entry(e); err != nil || !w.q.Content {
		return err
	}
	for at := int64(0); at < e.Size; {
		data, end, err := content.Extent(at, e.Size, mirror.Extent)
		if err != nil {
			return err
		}
		for at = data; at < end; {
			b := w.buf[:min(int64(len(w.buf)), end-at)]
			if _, err := content.ReadAt(b, at); err != nil {
				return err
			}
			if err := errors.Join(w.to.Data(at, b), w.ctx.Err()); err != nil {
				return err
			}
			at += int64(len(b))
		}
	}
	return nil
}

// Fill writes all of a source into the directory, which must be empty. It does not flush it.
func (d Dir) Fill(ctx context.Context, from Source) error {
	root, err := os.OpenRoot(d.Path)
	if err != nil {
		return err
	}
	defer root.Close()
	top, err := root.Open(".")
	if err != nil {
		return err
	}
	w := &filler{key: d.Key, root: root, open: []opened{{top, &Entry{Path: "."}}}}
	defer func() {
		for _, o := range w.open {
			o.Close()
		}
	}()
	if err := from.Walk(ctx, Query{Content: true}, w); err != nil {
		return err
	}
	return w.leave(".")
}

// filler is a Sink that creates entries. An entry gets its attributes last, so that nothing inherits or changes them.
type filler struct {
	key     *atrest.Key
	root    *os.Root
	open    []opened     // the top, the directories down to the last entry, and that if it is a file
	content *atrest.File // of the last entry; nil if it is a hard link
}

type opened struct {
	*os.File
	entry *Entry
}

// leave finishes what is open below a directory.
func (w *filler) leave(dir string) error {
	for n := len(w.open) - 1; w.open[n].entry.Path != dir; n-- {
		if n == 0 {
			return errs.New(errs.Invalid, "%q comes before its directory", dir)
		}
		last := w.open[n]
		w.open = w.open[:n]
		if err := errors.Join(last.Close(), last.entry.DressAt(int(w.open[n-1].Fd()), path.Base(last.entry.Path))); err != nil {
			return err
		}
	}
	return nil
}

func (w *filler) Entry(e *Entry) (err error) {
	if w.content = nil; e.Path == "." {
		return nil // the top is the caller's
	}
	if err := w.leave(path.Dir(e.Path)); err != nil {
		return err
	}
	dir, name := w.open[len(w.open)-1], path.Base(e.Path)
	var f *os.File
	switch at := int(dir.Fd()); {
	case name == ".." || dir.entry.Kind() == unix.S_IFREG:
		return errs.New(errs.Invalid, "%q is no path in a directory", e.Path)
	case e.Same != "":
		return w.root.Link(e.Same, e.Path)
	case e.Kind() == unix.S_IFDIR:
		if err = unix.Mkdirat(at, name, 0o700); err == nil {
			f, err = openAt(dir.File, name, unix.O_RDONLY|unix.O_DIRECTORY)
		}
	case e.Kind() == unix.S_IFREG:
		f, err = openAt(dir.File, name, unix.O_RDWR|unix.O_CREAT|unix.O_EXCL)
	case e.Kind() == unix.S_IFLNK:
		err = unix.Symlinkat(e.Link, at, name)
	default:
		err = unix.Mknodat(at, name, e.Kind()|0o600, int(e.Device))
	}
	switch {
	case err != nil:
		return fmt.Errorf("create %q: %w", e.Path, err)
	case f == nil:
		return e.DressAt(int(dir.Fd()), name)
	}
	if w.open = append(w.open, opened{f, e}); e.Kind() != unix.S_IFREG {
		return nil
	}
	w.content = atrest.Open(f, w.key)
	return w.content.Truncate(e.Size)
}

func (w *filler) Data(at int64, data []byte) error {
	if w.content == nil {
		return nil
	}
	_, err := w.content.WriteAt(data, at)
	return err
}
