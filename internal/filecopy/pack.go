// Package filecopy turns files into a tar stream and back, as `drover cp` does at both of its ends. Start with Pack and
// Unpack.
//
// Below the path that they are given, they follow no symbolic link. Neither a crafted stream nor a process that changes
// the files meanwhile can therefore lead them elsewhere. Both do all their work in the calling goroutine.
package filecopy

import (
	"archive/tar"
	"bufio"
	"errors"
	"io"
	"io/fs"
	"os"
	"path"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"drover/internal/errs"
)

// bufferSize is how much is read or written at once.
const bufferSize = 64 << 10

// Count is how much was copied.
type Count struct {
	Files int   `json:"files"` // of any type
	Bytes int64 `json:"bytes"`
}

// Top returns the first part of all names that Pack gives the files at src. It is "." if src means a directory's
// contents, as dir/. does.
func Top(src string) string {
	if base := path.Base(src); base != "/" && base != ".." {
		return base
	}
	return "."
}

// Packing says how to pack.
type Packing struct {
	Follow  bool              // follow src if it is a symbolic link
	Skipped func(name string) // is told of each socket, device and named pipe
	// Except reports whether to leave a name out, with all below it. Edit may change a file's mode and owners. Both may be
	// nil.
	Except func(name string) bool
	Edit   func(*unix.Stat_t)
}

// Pack writes the file or directory at src to w. After an error the stream has no end mark, so Unpack rejects it.
func Pack(w io.Writer, src string, how Packing) (Count, error) {
	out := bufio.NewWriterSize(w, bufferSize)
	p := &packer{Packing: how, tar: tar.NewWriter(out), buf: make([]byte, bufferSize)}
	err := p.add(unix.AT_FDCWD, src, Top(src), how.Follow)
	switch {
	case err != nil:
		var at *fs.PathError
		if errors.As(err, &at) && !errors.Is(err, io.ErrClosedPipe) {
			return p.count, failure("read", path.Join(src, strings.TrimPrefix(at.Path, Top(src))), at.Err)
		}
		return p.count, err
	case p.count.Files == 0:
		return p.count, errs.New(errs.Refused, "%s is no file, directory or symbolic link", src)
	}
	return p.count, errors.Join(p.tar.Close(), out.Flush())
}

// failure returns the error for a file, with the kind that fits its cause.
func failure(verb, name string, cause error) *errs.Error {
	kind := errs.Failed
	switch {
	case errors.Is(cause, fs.ErrNotExist):
		kind = errs.NotFound
	case errors.Is(cause, fs.ErrPermission):
		kind = errs.Refused
	}
	return errs.New(kind, "%s %s: %w", verb, name, cause)
}

type packer struct {
	Packing
	tar   *tar.Writer
	buf   []byte
	count Count
}

// add packs the file base of the directory dir under a name.
func (p *packer) add(dir int, base, name string, follow bool) error {
	if p.Except != nil && p.Except(name) {
		return nil
	}
	statFlags, openFlags := unix.AT_SYMLINK_NOFOLLOW, unix.O_NOFOLLOW
	if follow {
		statFlags, openFlags = 0, 0
	}
	var st unix.Stat_t
	if err := unix.Fstatat(dir, base, &st, statFlags); err != nil {
		return &fs.PathError{Path: name, Err: err}
	}
	switch st.Mode & unix.S_IFMT {
	case unix.S_IFLNK:
		n, err := unix.Readlinkat(dir, base, p.buf)
		if err != nil {
			return &fs.PathError{Path: name, Err: err}
		}
		return p.head(tar.Header{Typeflag: tar.TypeSymlink, Name: name, Linkname: string(p.buf[:n])}, &st)
	case unix.S_IFDIR, unix.S_IFREG:
		fd, err := unix.Openat(dir, base, openFlags|unix.O_RDONLY|unix.O_NONBLOCK|unix.O_NOCTTY|unix.O_CLOEXEC, 0)
		if err != nil {
			return &fs.PathError{Path: name, Err: err}
		}
		f := os.NewFile(uintptr(fd), name)
		defer f.Close()
		if err := unix.Fstat(fd, &st); err != nil { // it may have been replaced
			return &fs.PathError{Path: name, Err: err}
		}
		switch st.Mode & unix.S_IFMT {
		case unix.S_IFDIR:
			return p.addDir(f, fd, &st)
		case unix.S_IFREG:
			return p.addFile(f, &st)
		}
	}
	if p.count.Files > 0 {
		p.Skipped(name)
	}
	return nil
}

func (p *packer) head(h tar.Header, st *unix.Stat_t) error {
	if p.Edit != nil {
		p.Edit(st)
	}
	h.Format, h.Mode, h.Uid, h.Gid, h.ModTime = tar.FormatPAX, int64(st.Mode&0o7777), int(st.Uid), int(st.Gid), time.Unix(st.Mtim.Unix())
	p.count.Files++
	p.count.Bytes += h.Size
	return p.tar.WriteHeader(&h)
}

// addFile packs as much of a file as it had when it was opened.
func (p *packer) addFile(f *os.File, st *unix.Stat_t) error {
	if err := p.head(tar.Header{Typeflag: tar.TypeReg, Name: f.Name(), Size: st.Size}, st); err != nil {
		return err
	}
	n, err := io.CopyBuffer(p.tar, io.LimitReader(f, st.Size), p.buf)
	if err == nil && n < st.Size {
		err = &fs.PathError{Path: f.Name(), Err: errors.New("it has become shorter while it was copied")}
	}
	return err
}

func (p *packer) addDir(f *os.File, fd int, st *unix.Stat_t) error {
	if err := p.head(tar.Header{Typeflag: tar.TypeDir, Name: f.Name() + "/"}, st); err != nil {
		return err
	}
	for {
		names, err := f.Readdirnames(256)
		for _, base := range names {
			if err := p.add(fd, base, f.Name()+"/"+base, false); err != nil && !errors.Is(err, unix.ENOENT) { // else it was removed meanwhile
				return err
			}
		}
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return err
		}
	}
}
