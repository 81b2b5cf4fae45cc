package mirror

import (
	"context"
	"errors"
	"math"
	"os"
	"path"
	"slices"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"drover/internal/errs"
	"drover/internal/linux/filelock"
	"drover/internal/linux/osfile"
)

// entry is a name that a scan has found. A directory comes twice: before what is in it, and after.
type entry struct {
	path  string
	stat  unix.Stat_t
	at    time.Time // just before it was looked at
	after bool
	watch int32 // the dirWatch descriptor that has covered the directory since it was listed, or 0
}

func (e *entry) id() inode    { return inode{e.stat.Dev, e.stat.Ino} }
func (e *entry) kind() uint32 { return e.stat.Mode & unix.S_IFMT }

// inode identifies a file among the files that exist at the same time. A deleted file's number may be reused.
type inode struct{ device, number uint64 }

// scan lists all that is in a directory, and the directory itself as ".". What goes away meanwhile is left out, as are
// sockets and what skip names.
func scan(ctx context.Context, top *os.File, skip func(path string) bool) ([]entry, error) {
	return scanUpTo(ctx, top, skip, math.MaxInt)
}

var errMany = errors.New("too many names")

// scanUpTo scans, but gives up with errMany when it finds more than so many entries.
func scanUpTo(ctx context.Context, top *os.File, skip func(path string) bool, most int) ([]entry, error) {
	s := scanner{ctx: ctx, skip: skip, most: most}
	fd, err := unix.Openat(int(top.Fd()), ".", unix.O_RDONLY|unix.O_DIRECTORY|unix.O_CLOEXEC|unix.O_NOATIME, 0)
	if err != nil {
		return nil, &os.PathError{Op: "open", Path: top.Name(), Err: err}
	}
	e := entry{path: ".", at: time.Now()}
	if err := unix.Fstat(fd, &e.stat); err != nil {
		unix.Close(fd)
		return nil, err
	}
	err = s.directory(fd, e)
	return s.all, err
}

type scanner struct {
	ctx  context.Context
	skip func(path string) bool
	most int
	all  []entry
}

// directory lists an open directory, which it closes.
func (s *scanner) directory(fd int, e entry) error {
	d := os.NewFile(uintptr(fd), e.path)
	defer d.Close()
	s.all = append(s.all, e)
	names, err := d.Readdirnames(-1)
	if err != nil {
		return vanished(err)
	}
	if len(s.all)+len(names) > s.most {
		return errMany
	}
	slices.Sort(names)
	for _, name := range names {
		if err := s.ctx.Err(); err != nil {
			return err
		}
		in := entry{path: path.Join(e.path, name), at: time.Now()}
		if s.skip(in.path) {
			continue
		}
		if err := unix.Fstatat(fd, name, &in.stat, unix.AT_SYMLINK_NOFOLLOW); err != nil {
			if err := vanished(err); err != nil {
				return &os.PathError{Op: "look at", Path: in.path, Err: err}
			}
			continue
		}
		switch in.kind() {
		case unix.S_IFSOCK:
		case unix.S_IFDIR:
			below, err := unix.Openat(fd, name, unix.O_RDONLY|unix.O_DIRECTORY|unix.O_NOFOLLOW|unix.O_CLOEXEC|unix.O_NOATIME, 0)
			if err != nil {
				if err := vanished(err); err != nil {
					return &os.PathError{Op: "open", Path: in.path, Err: err}
				}
				continue
			}
			if err := s.directory(below, in); err != nil {
				return err
			}
		default:
			s.all = append(s.all, in)
		}
	}
	e.after = true
	s.all = append(s.all, e)
	return nil
}

// vanished ignores the errors caused by an entry disappearing during the scan.
func vanished(err error) error {
	// EXDEV: a directory left the volume while a path was followed through it.
	return errs.Except(err, unix.ENOENT, unix.ENOTDIR, unix.ELOOP, unix.ESTALE, unix.EXDEV)
}

// reopen opens an entry's file through o. It returns no file if the entry was removed or replaced.
func reopen(top *os.File, e *entry, o *filelock.Opener) (filelock.File, error) {
	held, err := openBeneath(int(top.Fd()), e.path, unix.O_PATH|unix.O_NOFOLLOW, 0)
	if err != nil {
		return filelock.File{}, vanished(err)
	}
	defer unix.Close(held)
	var now entry
	if err := unix.Fstat(held, &now.stat); err != nil || now.id() != e.id() || now.kind() != unix.S_IFREG {
		return filelock.File{}, vanished(err)
	}
	f, err := o.Reopen(held, e.path)
	if err != nil {
		return f, vanished(err)
	}
	if err := unix.Fstat(int(f.Fd()), &e.stat); err != nil { // NFS learns the size at the open
		f.Close()
		return filelock.File{}, err
	}
	return f, nil
}

// restat reads an entry's present state.
func (e *entry) restat(top *os.File) error {
	fd, err := openBeneath(int(top.Fd()), e.path, unix.O_PATH|unix.O_NOFOLLOW, 0)
	if err != nil {
		return err
	}
	defer unix.Close(fd)
	return unix.Fstat(fd, &e.stat)
}

// openBeneath opens a path below a directory, and follows no link. how adds RESOLVE_* flags.
func openBeneath(dir int, name string, flags, how uint64) (int, error) {
	return osfile.OpenDeep(dir, name, flags, how|unix.RESOLVE_BENEATH|unix.RESOLVE_NO_SYMLINKS)
}

// inParent opens an entry's parent directory, which the caller closes. how adds RESOLVE_* flags.
func inParent(top *os.File, name string, how uint64) (spot, error) {
	fd, err := openBeneath(int(top.Fd()), path.Dir(name), unix.O_PATH|unix.O_DIRECTORY, how)
	if err != nil {
		return spot{}, &os.PathError{Op: "open the directory of", Path: name, Err: err}
	}
	return spot{fd, path.Base(name)}, nil
}

func (s spot) close() { unix.Close(s.dir) }

const keptPrefix = ".drover-kept-"

func keptName(n int) string { return keptPrefix + strconv.Itoa(n) }

func isKept(name string) bool { return path.Dir(name) == "." && strings.HasPrefix(name, keptPrefix) }
