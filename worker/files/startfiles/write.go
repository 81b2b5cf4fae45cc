package startfiles

import (
	"cmp"
	"errors"
	"io/fs"
	"os"
	"os/user"
	"path"
	"slices"
	"strconv"

	"golang.org/x/sys/unix"

	"drover/internal/errs"
	"drover/internal/linux/osfile"
	"drover/worker/host/mounts"
)

// draftName is the name of a file until it is complete. No wildcard of a configuration matches it.
const draftName = ".drover-draft~"

// Write atomically and durably puts a file in its place, or removes what is there if f is absent. A directory that
// exists only gets f's owner and mode, and one is removed only if it is empty.
func (h Host) Write(f File) error {
	dir, err := h.open(path.Dir(f.Path), os.O_RDONLY|unix.O_DIRECTORY)
	if err != nil {
		if !f.Exists() && errors.Is(err, fs.ErrNotExist) {
			return nil
		}
		return errs.Wrap(err, "write %s", f.Path)
	}
	defer dir.Close()
	at, draft := path.Join(osfile.Path(dir), path.Base(f.Path)), path.Join(osfile.Path(dir), draftName)
	if _, absent := os.Lstat(at); !f.Exists() {
		err = errs.Except(os.Remove(at), fs.ErrNotExist, unix.ENOTEMPTY)
	} else if absent != nil || !f.Mode.IsDir() {
		_ = os.Remove(draft) // a crash may have left one
		if err = create(draft, f); err == nil {
			err = os.Rename(draft, at)
		}
		_ = os.Remove(draft)
	} else {
		err = h.SetOwnerAndMode(f)
	}
	if errno := unix.Errno(0); errors.As(err, &errno) {
		err = errno // without the path in /proc
	}
	return errs.Wrap(cmp.Or(err, dir.Sync()), "write %s", f.Path)
}

// SetOwnerAndMode makes a directory that exists like dir.
func (h Host) SetOwnerAndMode(dir File) error {
	f, err := h.open(dir.Path, os.O_RDONLY|unix.O_DIRECTORY)
	if err != nil {
		return err
	}
	defer f.Close()
	return cmp.Or(f.Chown(dir.owner()), f.Chmod(dir.Mode))
}

// owner returns the numbers that f's user and group have on this host.
func (f File) owner() (uid, gid int) {
	uid, gid = f.User.ID, f.Group.ID
	if u, err := user.Lookup(f.User.Name); err == nil {
		uid, _ = strconv.Atoi(u.Uid)
	}
	if g, err := user.LookupGroup(f.Group.Name); err == nil {
		gid, _ = strconv.Atoi(g.Gid)
	}
	return uid, gid
}

// create makes a file with its attributes.
func create(at string, f File) error {
	uid, gid := f.owner()
	setTime := func() error {
		modified := unix.NsecToTimespec(f.Modified.UnixNano())
		return unix.UtimesNanoAt(unix.AT_FDCWD, at, []unix.Timespec{modified, modified}, unix.AT_SYMLINK_NOFOLLOW)
	}
	flags := os.O_WRONLY | os.O_CREATE | os.O_EXCL
	switch f.Mode.Type() {
	case fs.ModeSymlink:
		return cmp.Or(os.Symlink(string(f.Content), at), os.Lchown(at, uid, gid), setTime())
	case fs.ModeDir:
		if err := os.Mkdir(at, 0o700); err != nil {
			return err
		}
		flags = os.O_RDONLY | unix.O_DIRECTORY | unix.O_NOFOLLOW
	}
	made, err := os.OpenFile(at, flags, 0o600)
	if err != nil {
		return err
	}
	defer made.Close()
	if f.Mode.IsRegular() {
		_, err = made.Write(f.Content)
	}
	err = cmp.Or(err, made.Chown(uid, gid), made.Chmod(f.Mode))
	for _, name := range carriedAttributes {
		if value := f.Attributes[name]; value != nil {
			err = cmp.Or(err, unix.Fsetxattr(int(made.Fd()), name, value, 0))
		}
	}
	return cmp.Or(err, setTime(), made.Sync())
}

// Save writes copies of files below a directory that only root can enter, each at its whole path.
func Save(dir string, all []File) error {
	for _, f := range all {
		if !f.Exists() || f.Mode.IsDir() {
			continue
		}
		if err := os.MkdirAll(dir+path.Dir(f.Path), 0o700); err != nil {
			return err
		}
		if err := (Host{Root: mounts.Resolve(dir)}).Write(f); err != nil {
			return err
		}
	}
	return nil
}

// WriteInto puts a set's files into a scratch view of this host, such as an overlay, as far as that can be written.
func (s Set) WriteInto(view string) {
	h := Host{Root: mounts.Resolve(view)}
	all := slices.DeleteFunc(slices.Clone(s.Dirs), func(dir File) bool { return !h.CanCreate(dir.Path) })
	for _, d := range h.Compare(s.Roots) {
		for _, c := range d.Changes {
			if d.Obstacle == "" {
				all = append(all, c.To)
			}
		}
	}
	for _, f := range all {
		_ = h.Write(f) // whoever needs the file reports it
	}
}
