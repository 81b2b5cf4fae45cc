package files

import (
	"bytes"
	"context"
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"drover/internal/errs"
	"drover/worker/internal/files/volumes"
)

// maxPath bounds a carried path, as the kernel's PATH_MAX does.
const maxPath = 4095

// Receive writes one file of a WholeSender atomically. os.Root keeps paths and links inside the volume.
func (r *Receiver) Receive(ctx context.Context, f CarriedFile, data io.Reader) error {
	if !filepath.IsLocal(f.Path) || len(f.Path) > maxPath || filepath.Clean(f.Path) != f.Path {
		return errs.New(errs.Invalid, "carried file %q is not a path below its volume", f.Path)
	}
	if err := ctx.Err(); err != nil {
		return err
	}
	if top, _, _ := strings.Cut(f.Path, "/"); f.Volume != Output && volumes.Own(top) { // a source of the first release sends it too
		_, err := io.Copy(io.Discard, data)
		return err
	}
	d, listed := r.List.Find(f.Volume)
	if !listed || d.Number >= Root {
		return r.notCarried(f.Volume)
	}
	root, err := d.openRoot()
	if err != nil {
		return errs.Wrap(err, "open volume %d of service %s", f.Volume, r.Workload)
	}
	defer root.Close()
	err = receive(root, f, data)
	return errs.WrapAs(errs.Failed, err, "write carried file %s of service %s", f.Path, r.Workload)
}

func receive(root *os.Root, f CarriedFile, data io.Reader) error {
	if f.Deleted {
		if f.Path == "." {
			return errs.New(errs.Invalid, "a volume's own directory cannot be deleted")
		}
		return root.RemoveAll(f.Path)
	}
	if err := root.MkdirAll(filepath.Dir(f.Path), 0o700); err != nil {
		return err
	}
	var err error
	switch f.Mode & typeBits {
	case unix.S_IFDIR:
		err = receiveDir(root, f)
	case unix.S_IFREG:
		return receiveFile(root, f, data)
	case unix.S_IFLNK:
		err = replaceBy(root, f.Path, func() error { return root.Symlink(f.Link, f.Path) })
	case unix.S_IFIFO:
		err = replaceBy(root, f.Path, func() error {
			return inParent(root, f.Path, func(d int, name string) error { return unix.Mkfifoat(d, name, 0o600) })
		})
	default:
		return errs.New(errs.Invalid, "it is of a type (%#o) that is not carried", f.Mode&typeBits)
	}
	if err != nil {
		return err
	}
	return setAttributes(root, f.Path, f)
}

func receiveDir(root *os.Root, f CarriedFile) error {
	info, err := root.Lstat(f.Path)
	if err == nil && info.IsDir() {
		return nil
	}
	return replaceBy(root, f.Path, func() error { return root.Mkdir(f.Path, 0o700) })
}

// replaceBy removes path and calls make.
func replaceBy(root *os.Root, path string, make func() error) error {
	if err := root.RemoveAll(path); err != nil {
		return err
	}
	return make()
}

// receiveFile writes a regular file beside its place and renames it there.
func receiveFile(root *os.Root, f CarriedFile, data io.Reader) error {
	tmp := filepath.Join(filepath.Dir(f.Path), ".drover-receiving")
	if err := root.Remove(tmp); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	out, err := root.OpenFile(tmp, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return err
	}
	n, err := copySparse(out, io.LimitReader(data, f.Size))
	if err == nil {
		err = out.Truncate(n)
	}
	if n < f.Size && (err == nil || errors.Is(err, io.EOF)) {
		err = errs.New(errs.Failed, "only %d of %d bytes came: %w", n, f.Size, io.ErrUnexpectedEOF)
	}
	err = errors.Join(err, out.Close())
	if err == nil {
		err = setAttributes(root, tmp, f)
	}
	if err == nil {
		if info, e := root.Lstat(f.Path); e == nil && info.IsDir() {
			err = root.RemoveAll(f.Path)
		}
	}
	if err == nil {
		err = root.Rename(tmp, f.Path)
	}
	if err != nil {
		_ = root.Remove(tmp)
	}
	return err
}

// copySparse writes what r gives, and leaves holes for blocks of zeros.
func copySparse(out io.WriteSeeker, r io.Reader) (n int64, err error) {
	const block = 4 << 10
	buf := make([]byte, 64*block)
	for {
		got, end := io.ReadFull(r, buf)
		for b := range slices.Chunk(buf[:got], block) {
			if bytes.Equal(b, zeroBlock[:len(b)]) {
				_, err = out.Seek(int64(len(b)), io.SeekCurrent)
			} else {
				_, err = out.Write(b)
			}
			if err != nil {
				return n, err
			}
			n += int64(len(b))
		}
		if errors.Is(end, io.EOF) || errors.Is(end, io.ErrUnexpectedEOF) {
			return n, nil
		}
		if end != nil {
			return n, end
		}
	}
}

var zeroBlock [4 << 10]byte

// setAttributes gives path the owner, mode and time of f. The owner comes first, because changing it clears set-id
// bits.
func setAttributes(root *os.Root, path string, f CarriedFile) error {
	if err := root.Lchown(path, f.UID, f.GID); err != nil {
		return err
	}
	if f.Mode&typeBits != unix.S_IFLNK { // a link has no mode
		if err := root.Chmod(path, permissions(f.Mode)); err != nil {
			return err
		}
		if err := keptSetID(root, path, f.Mode); err != nil {
			return err
		}
	}
	return inParent(root, path, func(d int, name string) error {
		t := unix.NsecToTimespec(time.Unix(0, f.Mtime).UnixNano())
		return unix.UtimesNanoAt(d, name, []unix.Timespec{t, t}, unix.AT_SYMLINK_NOFOLLOW)
	})
}

// keptSetID checks that path has the mode's set-id bits. The kernel silently drops those that the caller may not set.
func keptSetID(root *os.Root, path string, mode uint32) error {
	want := permissions(mode) & (fs.ModeSetuid | fs.ModeSetgid)
	if want == 0 {
		return nil
	}
	info, err := root.Lstat(path)
	if err != nil {
		return err
	}
	if have := info.Mode() & want; have != want {
		return errs.New(errs.Forbidden, "the kernel did not set all of %s's set-id bits", path).WithNext("give the worker CAP_FSETID")
	}
	return nil
}

// inParent calls f with a descriptor of path's directory and its name there.
func inParent(root *os.Root, path string, f func(dir int, name string) error) error {
	d, err := root.Open(filepath.Dir(path))
	if err != nil {
		return err
	}
	defer d.Close()
	return f(int(d.Fd()), filepath.Base(path))
}

type unixStat = syscall.Stat_t

// typeBits are the bits of st_mode that give a file's type.
const typeBits = syscall.S_IFMT

// permissions converts st_mode's permission bits to an fs.FileMode.
func permissions(mode uint32) fs.FileMode {
	m := fs.FileMode(mode & 0o777)
	for bit, is := range map[uint32]fs.FileMode{syscall.S_ISUID: fs.ModeSetuid, syscall.S_ISGID: fs.ModeSetgid, syscall.S_ISVTX: fs.ModeSticky} {
		if mode&bit != 0 {
			m |= is
		}
	}
	return m
}
