package mirror

import (
	"bufio"
	"context"
	"errors"
	"io"
	"os"
	"path"
	"path/filepath"
	"strings"

	"golang.org/x/sys/unix"

	"drover/internal/crypto/atrest"
	"drover/internal/errs"
	"drover/worker/files/volumes"
)

// MaxPath bounds a path within a volume, so that it fits into a record however it is escaped.
const MaxPath = 128 << 10

// Copy identifies the volume that a pass is about to change.
type Copy struct {
	Number int
	About  string // Volume.About
	New    bool   // this is its first pass
}

// Apply applies the output of a pass. open opens a volume, which Apply closes. No path or link can lead out of a volume
// or onto another file system.
func Apply(ctx context.Context, in io.Reader, open func(Copy) (Volume, error)) error {
	a := applier{in: reader{Reader: bufio.NewReaderSize(in, 64<<10)}, open: open}
	defer a.leave()
	for {
		if err := ctx.Err(); err != nil {
			return err
		}
		r, err := a.in.record()
		if err != nil {
			return err
		}
		if r.Do == doEnd {
			return nil
		}
		if err := a.do(r); err != nil {
			return failed(r, err)
		}
	}
}

// failed returns the error for a record that could not be carried out.
func failed(r record, err error) error {
	if errors.Is(err, unix.ENOSPC) || errors.Is(err, unix.EDQUOT) {
		return errs.New(errs.Refused, "write %s: %w", r.Path, err).WithNext("free some on that disk, or choose another target")
	}
	return errs.New(errs.KindOf(err), "%s %s: %w", r.Do, r.Path, err)
}

// applier changes a copy.
type applier struct {
	in   reader
	open func(Copy) (Volume, error)
	top  Volume
	file *atrest.File // the file being written, or nil
	size int64        // the size of the file being written
	// fromLayer says that the volume is a Layer on the other side.
	fromLayer bool
	// listedTop and listedFile are the volume and the file being written in the volume's Inventory, if it has one.
	listedTop, listedFile *item
}

// leave closes the volume.
func (a *applier) leave() {
	a.closeFile()
	if a.top.Dir != nil {
		a.top.Dir.Close()
		a.top.Dir = nil
	}
}

func (a *applier) closeFile() {
	if a.file != nil {
		a.file.OS().Close()
		a.file = nil
	}
}

func (a *applier) do(r record) (err error) {
	switch r.Do {
	case doVolume:
		a.leave()
		a.fromLayer = r.About == Layer
		if a.top, err = a.open(Copy{r.Volume, r.About, r.New}); err != nil {
			return err
		}
		return a.noteVolume()
	case doData:
		return a.data(r)
	case doHole:
		return a.hole(r)
	}
	if a.closeFile(); a.top.About == Part && r.Path == "." && r.Do == doSetAttributes {
		return nil
	}
	if r.Attributes != nil && (a.fromLayer || a.top.About == Layer) {
		renameMarks(r.Attributes, a.top.About == Layer)
	}
	s, err := a.spot(r.Path)
	if err != nil {
		return err
	}
	defer s.close()
	if r.Path == "." && r.Do != doSetAttributes {
		return errs.New(errs.Invalid, "it is the volume's own directory")
	}
	if err := a.change(s, r); err != nil {
		return err
	}
	if a.top.Touched != nil {
		a.top.Touched(r.Path)
	}
	return a.note(s, r)
}

// change carries out a record that names a path.
func (a *applier) change(s spot, r record) error {
	switch r.Do {
	case doKeep:
		return unix.Linkat(s.dir, s.name, int(a.top.Dir.Fd()), keptName(r.Number), 0)
	case doPlace:
		return a.place(s, r.Number)
	case doDrop:
		return volumes.RemoveIn(s.dir, s.name)
	case doDir:
		return s.makeDir()
	case doFile:
		return a.begin(s, r)
	case doSetAttributes:
		return a.setOn(s, r)
	}
	return errs.New(errs.Invalid, "received an unknown record").WithNext("run the same release of drover on both hosts")
}

// spot opens the directory that a path is in.
func (a *applier) spot(name string) (spot, error) {
	top, _, _ := strings.Cut(name, "/")
	if a.top.Dir == nil || !filepath.IsLocal(name) || len(name) > MaxPath || path.Clean(name) != name || a.top.Skip(top) && !isKept(name) {
		return spot{}, errs.New(errs.Invalid, "it is not a path below a volume")
	}
	return inParent(a.top.Dir, name, unix.RESOLVE_NO_XDEV)
}

// place renames a temporarily kept file to its final name.
func (a *applier) place(s spot, number int) error {
	top, kept := int(a.top.Dir.Fd()), keptName(number)
	err := unix.Renameat(top, kept, s.dir, s.name)
	if errors.Is(err, unix.EISDIR) || errors.Is(err, unix.EEXIST) || errors.Is(err, unix.ENOTEMPTY) {
		if err = volumes.RemoveIn(s.dir, s.name); err == nil {
			err = unix.Renameat(top, kept, s.dir, s.name)
		}
	}
	if err != nil {
		return err
	}
	if err := unix.Unlinkat(top, kept, 0); !errors.Is(err, unix.ENOENT) { // both were names of one file: then a rename does nothing
		return err
	}
	return nil
}

// makeDir creates a directory. It keeps an existing one that this user owns, because another volume may lie in it.
// Anything else with that name is removed first.
func (s spot) makeDir() error {
	var st unix.Stat_t
	if unix.Fstatat(s.dir, s.name, &st, unix.AT_SYMLINK_NOFOLLOW) == nil && st.Mode&unix.S_IFMT == unix.S_IFDIR && int(st.Uid) == os.Geteuid() {
		return nil
	}
	if err := volumes.RemoveIn(s.dir, s.name); err != nil {
		return err
	}
	return unix.Mkdirat(s.dir, s.name, 0o700)
}

// begin opens a file for the data and hole records that follow.
func (a *applier) begin(s spot, r record) error {
	flags := unix.O_RDWR | unix.O_NOFOLLOW | unix.O_NONBLOCK | unix.O_CLOEXEC
	if r.New {
		if err := volumes.RemoveIn(s.dir, s.name); err != nil {
			return err
		}
		flags |= unix.O_CREAT | unix.O_EXCL
	}
	fd, err := unix.Openat(s.dir, s.name, flags, 0o600)
	if err != nil {
		return err
	}
	a.file, a.size = atrest.Open(os.NewFile(uintptr(fd), r.Path), a.top.Key), r.Size
	info, err := a.file.OS().Stat()
	if err != nil {
		return err
	}
	if !info.Mode().IsRegular() {
		return errs.New(errs.Invalid, "it is not a regular file")
	}
	if err := a.noteFile(s, r); err != nil {
		return err
	}
	if size, err := a.file.Size(); err != nil || size == r.Size { // a needless truncate would change the file's mtime
		return err
	}
	return a.file.Truncate(r.Size)
}

// bounded refuses a piece that does not lie in the file.
func (a *applier) bounded(r record) error {
	if a.file == nil || r.At < 0 || r.Size < 0 || r.At > a.size || r.Size > a.size-r.At {
		return errs.New(errs.Invalid, "received %d bytes at %d outside any file", r.Size, r.At)
	}
	return nil
}

func (a *applier) data(r record) error {
	if err := a.bounded(r); err != nil {
		return err
	}
	if r.Size > maxData {
		return errs.New(errs.Invalid, "a data record of %d bytes is too large", r.Size)
	}
	b, err := a.in.bytes(r.Size)
	if err == nil {
		_, err = a.file.WriteAt(b, r.At)
	}
	return err
}

// hole punches a hole, or writes zeros if the file system cannot.
func (a *applier) hole(r record) error {
	if err := a.bounded(r); err != nil || r.Size == 0 {
		return err
	}
	a.top.Inventory.undate(a.listedFile)
	err := a.file.Punch(r.At, r.Size)
	if !errors.Is(err, unix.EOPNOTSUPP) {
		return err
	}
	zeros := make([]byte, min(r.Size, chunk))
	for at := r.At; at < r.At+r.Size; at += chunk {
		if _, err := a.file.WriteAt(zeros[:min(chunk, r.At+r.Size-at)], at); err != nil {
			return err
		}
	}
	return nil
}

// setOn sets an entry's attributes. It first creates a new link, fifo or device node.
func (a *applier) setOn(s spot, r record) error {
	if r.Attributes == nil {
		return errs.New(errs.Invalid, "the record has no attributes")
	}
	if r.New {
		if err := volumes.RemoveIn(s.dir, s.name); err != nil {
			return err
		}
		if err := r.make(s); err != nil {
			return err
		}
	}
	if a.top.About == Layer {
		if err := dropMarks(s); err != nil {
			return err
		}
	}
	return r.setOn(s)
}

// make makes a link, fifo or device node.
func (a *Attributes) make(s spot) error {
	switch kind := a.Mode & unix.S_IFMT; kind {
	case unix.S_IFLNK:
		return unix.Symlinkat(a.Link, s.dir, s.name)
	case unix.S_IFIFO, unix.S_IFCHR, unix.S_IFBLK:
		return unix.Mknodat(s.dir, s.name, kind|0o600, int(a.Device))
	default:
		return errs.New(errs.Invalid, "cannot create a file of type %#o this way", kind)
	}
}
