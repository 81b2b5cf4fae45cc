package local

import (
	"cmp"
	"context"
	"errors"
	"io/fs"
	"os"
	"path"
	"slices"

	"golang.org/x/sys/unix"

	"drover/internal/errs"
	"drover/worker/files/inventory"
	"drover/worker/files/mirror"
)

// installAction is what a installChange does.
type installAction string

const (
	put     installAction = "put" // a file, link or node
	makeDir installAction = "make"
	adjust  installAction = "adjust" // the attributes of what the host has
	remove  installAction = "remove" // a file, or an empty directory
)

// installChange is one step of a installPlan. A Journal stores it.
type installChange struct {
	Do   installAction  `json:"do"`
	Path inventory.Path `json:"path"`
	// Had says that the host has something there. IsOwn says that this exists nowhere else, as far as is known.
	Had   bool `json:"had,omitempty"`
	IsOwn bool `json:"own,omitempty"`
	// Was has the attributes of what is adjusted, or of a removed directory. Modified is the mtime that it is given.
	Was      *mirror.Attributes `json:"was,omitempty"`
	Modified int64              `json:"modified,omitempty"`

	from    string // the path in the copy
	to      *mirror.Attributes
	content []byte // replaces that of the copy, if it is not nil
}

// draftName is the name of a file until it is complete. No wildcard of a configuration matches it.
const draftName = ".drover-draft~"

// place is a directory, below which no symbolic link is followed.
type place string

// at calls f with the open parent of a path, and its last name.
func (p place) at(file string, f func(dir int, name string) error) error {
	top, err := unix.Open(cmp.Or(string(p), "/"), unix.O_PATH|unix.O_DIRECTORY|unix.O_CLOEXEC, 0)
	if err != nil {
		return err
	}
	defer unix.Close(top)
	dir, err := unix.Openat2(top, "."+path.Dir(file), &unix.OpenHow{
		Flags: unix.O_PATH | unix.O_DIRECTORY | unix.O_CLOEXEC, Resolve: unix.RESOLVE_BENEATH | unix.RESOLVE_NO_SYMLINKS,
	})
	if err != nil {
		return err
	}
	defer unix.Close(dir)
	return f(dir, path.Base(file))
}

// replace has create make a draft, and renames that to a file's name.
func (p place) replace(file string, create func(dir int, draft string) error) error {
	return p.at(file, func(dir int, name string) error {
		_ = unix.Unlinkat(dir, draftName, 0)   // a crash may have left one
		defer unix.Unlinkat(dir, draftName, 0) //nolint:errcheck // it is gone unless the rename has failed, or had nothing to do
		if err := create(dir, draftName); err != nil {
			return err
		}
		return unix.Renameat(dir, draftName, dir, name)
	})
}

// copyFrom gives a path here the file that another place has at the path from. If a is nil, the attributes are that
// file's. content, unless it is nil, replaces its content.
func (p place) copyFrom(ctx context.Context, source place, from, file string, a *mirror.Attributes, content []byte) error {
	return source.at(from, func(fromDir int, fromName string) (err error) {
		var st unix.Stat_t
		if err := unix.Fstatat(fromDir, fromName, &st, unix.AT_SYMLINK_NOFOLLOW); err != nil {
			return err
		}
		if a == nil {
			if a, err = mirror.AttributesAt(fromDir, fromName, &st); err != nil {
				return err
			}
		}
		return p.replace(file, func(dir int, draft string) error {
			if a.Mode&unix.S_IFMT != unix.S_IFREG {
				return cmp.Or(a.MakeAt(dir, draft), a.DressAt(dir, draft))
			}
			fd, err := unix.Openat(dir, draft, unix.O_WRONLY|unix.O_CREAT|unix.O_EXCL|unix.O_CLOEXEC, 0o600)
			if err != nil {
				return err
			}
			made := os.NewFile(uintptr(fd), file)
			defer made.Close()
			if content != nil {
				_, err = made.Write(content)
			} else {
				err = cloneAt(ctx, fromDir, fromName, made, st.Size)
			}
			return cmp.Or(err, a.DressAt(dir, draft))
		})
	})
}

func cloneAt(ctx context.Context, dir int, name string, to *os.File, size int64) error {
	fd, err := unix.Openat(dir, name, unix.O_RDONLY|unix.O_NOFOLLOW|unix.O_NONBLOCK|unix.O_NOATIME|unix.O_CLOEXEC, 0)
	if err != nil {
		return err
	}
	from := os.NewFile(uintptr(fd), name)
	defer from.Close()
	return mirror.Clone(ctx, from, to, size)
}

// linkFrom gives a path here to the file that another place has at the path from.
func (p place) linkFrom(source place, from, file string) error {
	return source.at(from, func(fromDir int, fromName string) error {
		return p.replace(file, func(dir int, draft string) error { return unix.Linkat(fromDir, fromName, dir, draft, 0) })
	})
}

// makeDir creates a directory that only root can enter, unless there is one.
func (p place) makeDir(dir string) error {
	return errs.Except(p.at(dir, func(parent int, name string) error { return unix.Mkdirat(parent, name, 0o700) }), fs.ErrExist)
}

// remove removes a file, or a directory if it is empty.
func (p place) remove(file string) error {
	return errs.Except(p.at(file, func(dir int, name string) error {
		err := unix.Unlinkat(dir, name, 0)
		if errors.Is(err, unix.EISDIR) {
			err = unix.Unlinkat(dir, name, unix.AT_REMOVEDIR)
		}
		return err
	}), fs.ErrNotExist, unix.ENOTEMPTY, unix.EEXIST)
}

// Apply makes changes without a journal, as in a view that is thrown away.
func (m *Merge) Apply(ctx context.Context, changes []installChange) error {
	host := place(m.Root)
	first := map[[2]uint64]string{} // the host's path of each of the copy's files that has several names
	for _, c := range changes {
		file := string(c.Path)
		var err error
		switch c.Do {
		case remove:
			err = host.remove(file)
		case makeDir:
			err = host.makeDir(file)
		case put:
			err = m.put(ctx, c, first)
		}
		if err = cmp.Or(err, ctx.Err()); err != nil {
			return failed(c, err)
		}
	}
	for _, c := range slices.Backward(changes) { // a directory stays private until all is in it
		if c.Do != makeDir && c.Do != adjust {
			continue
		}
		if err := host.at(string(c.Path), c.to.DressAt); err != nil {
			return failed(c, err)
		}
	}
	return nil
}

func (m *Merge) put(ctx context.Context, c installChange, first map[[2]uint64]string) error {
	host := place(m.Root)
	if st := statOf(m.Copy + c.from); st != nil && st.Nlink > 1 {
		id := [2]uint64{st.Dev, st.Ino}
		if other := first[id]; other != "" && host.linkFrom(host, other, string(c.Path)) == nil { // else it is on another disk here
			return nil
		}
		first[id] = string(c.Path)
	}
	return host.copyFrom(ctx, place(m.Copy), c.from, string(c.Path), c.to, c.content)
}

func failed(c installChange, err error) error {
	if errors.Is(err, unix.ENOSPC) || errors.Is(err, unix.EDQUOT) {
		return errs.New(errs.Refused, "write %s: %w", c.Path, err).WithNext("free some space on that disk, or choose another target")
	}
	return errs.Wrap(err, "%s %s", c.Do, c.Path)
}
