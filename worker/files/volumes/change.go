package volumes

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"golang.org/x/sys/unix"

	"drover/internal/errs"
	"drover/internal/linux/osfile"
)

// A volume's parent directory may belong to another user, who can replace it at any time. Every operation therefore
// resolves its path again (osfile.Reach) and works relative to the opened directory.

// changing is called before each change on disk. Tests use it to simulate a crash.
var changing = func() {}

// spot is an open directory and a name in it.
type spot struct {
	dir  *os.File
	name string
}

// spotOf finds a path's spot. The caller closes its directory.
func spotOf(path string) (spot, error) {
	dir, err := osfile.Reach(filepath.Dir(path))
	return spot{dir, filepath.Base(path)}, err
}

func (s spot) fd() int { return int(s.dir.Fd()) }

// in calls f with the spot of a path.
func in(op, path string, f func(dir int, name string) error) error {
	s, err := spotOf(path)
	if err != nil {
		return err
	}
	defer s.dir.Close()
	if err := f(s.fd(), s.name); err != nil {
		return &fs.PathError{Op: op, Path: path, Err: err}
	}
	return nil
}

// Rename renames from to to, which must not exist.
func Rename(from, to string) error {
	if err := makeHolder(to); err != nil {
		return err
	}
	defer dropHolder(to) // if the rename has failed
	defer dropHolder(from)
	changing()
	target, err := spotOf(to)
	if err != nil {
		return err
	}
	defer target.dir.Close()
	return in("rename", from, func(dir int, name string) error {
		err := unix.Renameat2(dir, name, target.fd(), target.name, unix.RENAME_NOREPLACE)
		if !errors.Is(err, unix.EINVAL) { // EINVAL: the file system lacks RENAME_NOREPLACE
			return err
		}
		if There(to) {
			return unix.EEXIST
		}
		return unix.Renameat(dir, name, target.fd(), target.name)
	})
}

// mkdir creates a directory with mode 0700.
func mkdir(path string) error {
	changing()
	return in("mkdir", path, func(dir int, name string) error { return unix.Mkdirat(dir, name, 0o700) })
}

// MakeAll creates a directory and its missing parents, and calls note for each one created.
func MakeAll(path string, mode uint32, note func(path string)) error {
	var missing []string
	for d := path; !There(d); d = filepath.Dir(d) {
		if err := osfile.Reachable(filepath.Dir(d)); err != nil {
			return err
		}
		missing = append(missing, d)
	}
	for _, d := range slices.Backward(missing) {
		if err := mkdir(d); errors.Is(err, fs.ErrExist) {
			continue
		} else if err != nil {
			return err
		}
		if err := (Ownership{UID: os.Geteuid(), GID: os.Getegid(), Mode: mode}).putOn(d); err != nil {
			return err
		}
		if note != nil {
			note(d)
		}
	}
	return nil
}

// OpenMade opens a directory that MakeAll has just made with mode 0700. It fails if somebody has replaced it.
func OpenMade(path string) (*os.File, error) {
	d, err := openDir(path)
	if err != nil {
		return nil, err
	}
	info, err := d.Stat()
	if err == nil {
		err = osfile.CheckOwned(path, info)
	}
	if err != nil {
		d.Close()
		return nil, err
	}
	return d, nil
}

// Give changes a directory's owner.
func Give(path string, uid, gid int) error {
	d, err := openDir(path)
	if err != nil {
		return err
	}
	defer d.Close()
	return d.Chown(uid, gid)
}

// Remove removes an empty directory.
func Remove(path string) error {
	changing()
	return in("rmdir", path, func(dir int, name string) error { return unix.Unlinkat(dir, name, unix.AT_REMOVEDIR) })
}

// There reports whether path exists.
func There(path string) bool {
	var st unix.Stat_t
	return in("lstat", path, func(dir int, name string) error { return unix.Fstatat(dir, name, &st, unix.AT_SYMLINK_NOFOLLOW) }) == nil
}

// openDir opens a directory without following a link.
func openDir(path string) (d *os.File, err error) {
	err = in("open", path, func(dir int, name string) error {
		fd, err := unix.Openat(dir, name, unix.O_RDONLY|unix.O_DIRECTORY|unix.O_NOFOLLOW|unix.O_CLOEXEC, 0)
		if err == nil {
			d = os.NewFile(uintptr(fd), path)
		}
		return err
	})
	return d, err
}

// rootOf returns an os.Root for an open directory.
func rootOf(d *os.File) (*os.Root, error) {
	return os.OpenRoot(osfile.Path(d))
}

// RemoveAll removes path recursively, without entering other file systems. Mount points and their parents stay.
func RemoveAll(path string) error {
	changing()
	defer dropHolder(path)
	err := in("remove", path, RemoveIn)
	return errs.Except(err, fs.ErrNotExist)
}

// RemoveIn removes an entry of an open directory, like RemoveAll.
func RemoveIn(dir int, name string) error {
	_, err := removeIn(dir, name)
	return err
}

// removeIn removes an entry of a directory. stays says that something is mounted there or below it.
func removeIn(dir int, name string) (stays bool, err error) {
	switch err = unix.Unlinkat(dir, name, 0); {
	case err == nil, errors.Is(err, unix.ENOENT):
		return false, nil
	case errors.Is(err, unix.EBUSY): // a file that another one is mounted over
		return true, nil
	}
	fd, notDir := unix.Openat2(dir, name, &unix.OpenHow{
		Flags: unix.O_RDONLY | unix.O_DIRECTORY | unix.O_NOFOLLOW | unix.O_CLOEXEC, Resolve: unix.RESOLVE_NO_XDEV,
	})
	switch {
	case errors.Is(notDir, unix.EXDEV):
		return true, nil
	case errors.Is(notDir, unix.ENOTDIR):
		return false, err
	case notDir != nil:
		return false, notDir
	}
	d := os.NewFile(uintptr(fd), name)
	defer d.Close()
	names, err := d.Readdirnames(-1)
	for _, entry := range names {
		s, e := removeIn(fd, entry)
		stays, err = stays || s, errors.Join(err, e)
	}
	if stays || err != nil {
		return stays, err
	}
	return false, unix.Unlinkat(dir, name, unix.AT_REMOVEDIR)
}
