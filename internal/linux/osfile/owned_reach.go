package osfile

import (
	"errors"
	"os"
	"path/filepath"
	"strings"

	"golang.org/x/sys/unix"

	"drover/internal/errs"
)

// mostLinks is how many links a path may lead through, as for the kernel.
const mostLinks = 40

// Reach opens a directory, which may be in another user's area. The caller closes it.
//
// Anyone who can write a directory can plant a symlink in it. Reach therefore follows symlinks only until the first
// directory that someone other than root or this user controls. After that it returns errs.Refused for a symlink, so
// the result always lies below that directory.
func Reach(dir string) (*os.File, error) {
	w, err := newWalk(dir)
	if err != nil {
		return nil, err
	}
	defer func() { unix.Close(w.fd) }()
	for len(w.left) > 0 {
		if err := w.step(); errs.KindOf(err) == errs.Refused {
			return nil, err
		} else if err != nil {
			return nil, &os.PathError{Op: "open", Path: w.at, Err: err}
		}
	}
	fd, err := unix.Openat(w.fd, ".", unix.O_RDONLY|unix.O_DIRECTORY|unix.O_CLOEXEC, 0)
	if err != nil {
		return nil, &os.PathError{Op: "open", Path: dir, Err: err}
	}
	return os.NewFile(uintptr(fd), dir), nil
}

// Reachable returns the error that Reach would return, even if dir does not exist yet.
func Reachable(dir string) error {
	for {
		f, err := Reach(dir)
		if err == nil {
			return f.Close()
		}
		if !errors.Is(err, os.ErrNotExist) || dir == filepath.Dir(dir) {
			return err
		}
		dir = filepath.Dir(dir)
	}
}

// walk resolves a path one directory at a time.
type walk struct {
	fd    int
	stat  unix.Stat_t
	at    string   // the path of fd
	left  []string // path components still to resolve
	links int      // symlinks followed so far
	open  bool     // other users can influence what is found here
}

func newWalk(path string) (*walk, error) {
	path, err := filepath.Abs(path)
	if err != nil {
		return nil, err
	}
	w := &walk{fd: -1, left: names(path)}
	return w, w.begin()
}

func names(path string) []string {
	return strings.FieldsFunc(path, func(r rune) bool { return r == '/' })
}

// begin goes to the root.
func (w *walk) begin() error {
	fd, err := unix.Open("/", unix.O_PATH|unix.O_DIRECTORY|unix.O_CLOEXEC, 0)
	if err != nil {
		return &os.PathError{Op: "open", Path: "/", Err: err}
	}
	return w.enter(fd, "/")
}

// enter makes fd the walk's current directory.
func (w *walk) enter(fd int, path string) error {
	if w.fd >= 0 {
		unix.Close(w.fd)
	}
	w.fd, w.at = fd, path
	return unix.Fstat(fd, &w.stat)
}

// step resolves one path component.
func (w *walk) step() error {
	name := w.left[0]
	w.left = w.left[1:]
	fd, err := unix.Openat(w.fd, name, unix.O_PATH|unix.O_NOFOLLOW|unix.O_CLOEXEC, 0)
	if err != nil {
		w.at = filepath.Join(w.at, name)
		return err
	}
	var st unix.Stat_t
	if err := unix.Fstat(fd, &st); err != nil {
		unix.Close(fd)
		return err
	}
	w.open = w.open || othersMayReplace(&w.stat, &st)
	path := filepath.Join(w.at, name)
	switch st.Mode & unix.S_IFMT {
	case unix.S_IFDIR:
		return w.enter(fd, path)
	case unix.S_IFLNK:
		defer unix.Close(fd)
		return w.follow(fd, path)
	}
	unix.Close(fd)
	w.at = path
	return unix.ENOTDIR
}

// follow goes where a link leads.
func (w *walk) follow(link int, path string) error {
	if w.open {
		return errs.New(errs.Refused, "%s is a link, and %s may be written by others than root, who could have it lead elsewhere", path, w.at).
			WithNext("name the directory by a path without that link, or give %s to root alone", w.at)
	}
	if w.links++; w.links > mostLinks {
		return unix.ELOOP
	}
	var buf [unix.PathMax]byte
	n, err := unix.Readlinkat(link, "", buf[:])
	if err != nil {
		return err
	}
	to := string(buf[:n])
	w.left = append(names(to), w.left...)
	if filepath.IsAbs(to) {
		return w.begin()
	}
	return nil
}

// othersMayReplace reports whether a user other than root and this process's user can replace an entry of a directory.
func othersMayReplace(dir, entry *unix.Stat_t) bool {
	if !trusted(dir.Uid) {
		return true
	}
	return dir.Mode&writers != 0 && (dir.Mode&unix.S_ISVTX == 0 || !trusted(entry.Uid))
}

func trusted(uid uint32) bool { return uid == 0 || int(uid) == os.Geteuid() }
