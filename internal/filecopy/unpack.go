package filecopy

import (
	"archive/tar"
	"bufio"
	"crypto/rand"
	"errors"
	"io"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"drover/internal/errs"
)

// ErrCut means that a stream has ended before its end mark.
var ErrCut = errors.New("the tar stream is cut short")

// Unpacking says how to unpack.
type Unpacking struct {
	// Top is the result of Top for the stream's source. A name that does not begin with it is refused. If it is "", the
	// stream may have any names, and the destination must be a directory.
	Top string
	// Owners keeps the files' owners, and with them their set-user-ID and set-group-ID bits.
	Owners bool
	// FollowDest lets a destination that is a symbolic link lead to a directory. Otherwise that takes a slash at its end,
	// because an earlier copy may have made the link, and its sender chose where it leads.
	FollowDest bool
	Skipped    func(name string) // is told of each entry that is no file, directory or link
}

// Unpack writes the files of a tar stream into dest if that is a directory, and otherwise as dest. Each file appears
// whole or not at all. Directories that exist keep their owners and modes.
func Unpack(r io.Reader, dest string, how Unpacking) (Count, error) {
	u := &unpacker{Unpacking: how, dest: dest, root: -1, buf: make([]byte, bufferSize)}
	err := u.all(tar.NewReader(bufio.NewReaderSize(endless{r}, bufferSize)))
	if u.root >= 0 {
		err = errors.Join(err, u.finishDirs())
		unix.Close(u.root)
	}
	return u.count, err
}

// endless is a reader whose end is an error. A tar reader would take an end between two entries for the end mark.
type endless struct{ io.Reader }

func (e endless) Read(p []byte) (int, error) {
	n, err := e.Reader.Read(p)
	if errors.Is(err, io.EOF) {
		err = ErrCut
	}
	return n, err
}

type unpacker struct {
	Unpacking
	dest    string
	root    int    // the directory that names begin in; -1 before the first entry
	rootDir string // its path
	renamed string // replaces Top in each name, unless it is ""
	made    []madeDir
	buf     []byte
	count   Count
}

// madeDir is a directory that gets its mode and time once its files are there.
type madeDir struct {
	name string
	head *tar.Header
}

func (u *unpacker) all(in *tar.Reader) error {
	for {
		h, err := in.Next()
		switch {
		case errors.Is(err, io.EOF):
			return nil
		case errors.Is(err, tar.ErrHeader):
			return errs.New(errs.Invalid, "the input is no tar stream, or is damaged").WithNext("decompress it first, if it is compressed")
		case err != nil:
			return err
		case h.Typeflag == tar.TypeXGlobalHeader:
			continue
		}
		if u.root < 0 {
			if err := u.openRoot(h); err != nil {
				return err
			}
		}
		name, err := u.place(h.Name)
		if err != nil {
			return err
		}
		if err := u.put(name, h, in); err != nil {
			if file, ok := errors.AsType[*fs.PathError](err); ok {
				err = file.Err
			}
			return failure("write", path.Join(u.rootDir, name), err)
		}
	}
}

// openRoot decides by the first entry whether the files go into the destination or take its name.
func (u *unpacker) openRoot(first *tar.Header) (err error) {
	const flags = unix.O_PATH | unix.O_DIRECTORY | unix.O_CLOEXEC
	isDir, links := first.Typeflag == tar.TypeDir, unix.O_NOFOLLOW // which a slash at the end overrides
	replaces := !isDir && path.Base(u.dest) == u.Top               // a link of its own name, as in a repeated copy
	if u.FollowDest && !replaces {
		links = 0
	}
	u.rootDir = u.dest
	if u.root, err = unix.Open(u.dest, flags|links, 0); err == nil {
		return nil
	}
	missing := errors.Is(err, unix.ENOENT)
	switch behind, _ := os.Stat(u.dest); {
	case errors.Is(err, unix.ENOTDIR) && !replaces && behind != nil && behind.IsDir():
		to, _ := os.Readlink(u.dest) // it only informs
		return errs.New(errs.Refused, "%s is a symbolic link to %q, which an earlier copy may have made", u.dest, to).
			WithNext("to copy into that directory, write %s/; otherwise choose another destination", u.dest)
	case u.Top == "", !missing && (isDir || !errors.Is(err, unix.ENOTDIR)), !isDir && strings.HasSuffix(u.dest, "/"):
		return failure("open the directory", u.dest, err)
	case u.Top == "." && !isDir:
		return errs.New(errs.Refused, "the tar stream begins with %q, which is no directory", first.Name)
	}
	u.rootDir, u.renamed = path.Split(strings.TrimRight(u.dest, "/"))
	if u.root, err = unix.Open(u.rootDir+".", flags, 0); err != nil {
		return failure("open the directory", path.Clean(u.rootDir), err)
	}
	return nil
}

// place returns the path of an entry below the root. Like tar, it ignores leading slashes.
func (u *unpacker) place(name string) (string, error) {
	clean := path.Clean("./" + name)
	top, rest, _ := strings.Cut(clean, "/")
	if u.Top == "." || u.Top == "" {
		top, rest = u.Top, clean
	}
	switch {
	case !filepath.IsLocal(clean) || top != u.Top:
		return "", errs.New(errs.Refused, "the tar stream has the name %q, which leads out of %s", name, u.dest)
	case u.renamed != "":
		return path.Join(u.renamed, rest), nil
	}
	return clean, nil
}

// openParent opens the directory of a name, and makes it if the stream has no entry for it.
func (u *unpacker) openParent(name string) (dir int, base string, err error) {
	const flags = unix.O_PATH | unix.O_DIRECTORY | unix.O_NOFOLLOW | unix.O_CLOEXEC
	dir, err = unix.Openat(u.root, ".", flags, 0)
	parts := strings.Split(name, "/")
	for ; err == nil && len(parts) > 1; parts = parts[1:] {
		above := dir
		if dir, err = unix.Openat(above, parts[0], flags, 0); errors.Is(err, unix.ENOENT) {
			if err = unix.Mkdirat(above, parts[0], 0o755); err == nil {
				dir, err = unix.Openat(above, parts[0], flags, 0)
			}
		}
		unix.Close(above)
	}
	if errors.Is(err, unix.ENOTDIR) {
		err = errors.New("a file or a symbolic link is in the place of a directory above it")
	}
	return dir, parts[0], err
}

func (u *unpacker) put(name string, h *tar.Header, data io.Reader) error {
	create := map[byte]func(dir int, temp string) error{
		tar.TypeReg:       func(dir int, temp string) error { return u.createFile(dir, temp, h, data) },
		tar.TypeGNUSparse: func(dir int, temp string) error { return u.createFile(dir, temp, h, data) },
		tar.TypeSymlink:   func(dir int, temp string) error { return u.createSymlink(dir, temp, h) },
		tar.TypeLink:      func(dir int, temp string) error { return u.createLink(dir, temp, h) },
	}[h.Typeflag]
	if create == nil && h.Typeflag != tar.TypeDir {
		u.Skipped(h.Name)
		return nil
	}
	dir, base, err := u.openParent(name)
	if err != nil {
		return err
	}
	defer unix.Close(dir)
	u.count.Files++
	if create == nil {
		return u.makeDir(dir, base, madeDir{name, h})
	}
	temp := ".drover-cp-" + rand.Text()[:12]
	defer unix.Unlinkat(dir, temp, 0) //nolint:errcheck // it is gone if all went well
	if err := create(dir, temp); err != nil {
		return err
	}
	return unix.Renameat(dir, temp, dir, base)
}

func (u *unpacker) createFile(dir int, name string, h *tar.Header, data io.Reader) error {
	fd, err := unix.Openat(dir, name, unix.O_WRONLY|unix.O_CREAT|unix.O_EXCL|unix.O_CLOEXEC, 0o600)
	if err != nil {
		return err
	}
	f := os.NewFile(uintptr(fd), name)
	n, err := io.CopyBuffer(struct{ io.Writer }{f}, data, u.buf)
	u.count.Bytes += n
	if err == nil {
		err = u.describe(fd, h)
	}
	if err == nil {
		err = setTime(dir, name, h)
	}
	return errors.Join(err, f.Close())
}

func (u *unpacker) createSymlink(dir int, name string, h *tar.Header) error {
	err := unix.Symlinkat(h.Linkname, dir, name)
	if err == nil && u.Owners {
		err = unix.Fchownat(dir, name, h.Uid, h.Gid, unix.AT_SYMLINK_NOFOLLOW)
	}
	if err != nil {
		return err
	}
	return setTime(dir, name, h)
}

func (u *unpacker) createLink(dir int, name string, h *tar.Header) error {
	target, err := u.place(h.Linkname)
	if err != nil {
		return err
	}
	from, base, err := u.openParent(target)
	if err != nil {
		return err
	}
	defer unix.Close(from)
	return unix.Linkat(from, base, dir, name, 0)
}

func (u *unpacker) makeDir(dir int, base string, d madeDir) error {
	err := unix.Mkdirat(dir, base, 0o700)
	if err == nil {
		u.made = append(u.made, d)
	}
	if !errors.Is(err, unix.EEXIST) {
		return err
	}
	var st unix.Stat_t
	if err = unix.Fstatat(dir, base, &st, unix.AT_SYMLINK_NOFOLLOW); err == nil && st.Mode&unix.S_IFMT != unix.S_IFDIR {
		err = errors.New("a file or a symbolic link is in the place of this directory")
	}
	return err
}

// finishDirs gives the new directories their modes and times, the innermost first.
func (u *unpacker) finishDirs() error {
	for _, d := range slices.Backward(u.made) {
		if err := u.finishDir(d); err != nil {
			return failure("write", path.Join(u.rootDir, d.name), err)
		}
	}
	return nil
}

func (u *unpacker) finishDir(d madeDir) error {
	dir, base, err := u.openParent(d.name)
	if err != nil {
		return err
	}
	defer unix.Close(dir)
	fd, err := unix.Openat(dir, base, unix.O_RDONLY|unix.O_DIRECTORY|unix.O_NOFOLLOW|unix.O_CLOEXEC, 0)
	if err != nil {
		return err
	}
	defer unix.Close(fd)
	return errors.Join(u.describe(fd, d.head), setTime(dir, base, d.head))
}

// describe gives an open file its owner and mode.
func (u *unpacker) describe(fd int, h *tar.Header) error {
	mode := uint32(h.Mode & 0o7777)
	if !u.Owners {
		mode &^= unix.S_ISUID | unix.S_ISGID
	} else if err := unix.Fchown(fd, h.Uid, h.Gid); err != nil {
		return err
	}
	return unix.Fchmod(fd, mode)
}

func setTime(dir int, name string, h *tar.Header) error {
	modified, err := unix.TimeToTimespec(h.ModTime)
	if err != nil {
		return err
	}
	return unix.UtimesNanoAt(dir, name, []unix.Timespec{{Nsec: unix.UTIME_OMIT}, modified}, unix.AT_SYMLINK_NOFOLLOW)
}
