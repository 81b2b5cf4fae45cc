package volumes

import (
	"cmp"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"drover/internal/errs"
	"drover/internal/linux/fstab"
	"drover/internal/linux/osfile"
	"drover/internal/model/workload"
)

// A volume may be a single file in a directory that stays the host's. It then has a family: the file, and the files
// beside it that must move with it, such as rotated logs and SQLite's journals. Programs replace and rename such files,
// so they are identified by their names.
//
// If the host already has files of the family, they are set aside entry by entry, as in within.go. Otherwise a non-zero
// Volume.Dir says that the names are the workload's.

// relatives matches what follows a file's name in the names of its rotated logs and of SQLite's journals.
var relatives = regexp.MustCompile(`(\.[0-9]{1,3}|-[0-9]{8}[0-9-]*|[.-][0-9]{4}-[0-9]{2}-[0-9]{2}[0-9_-]*)(\.(gz|bz2|xz|zst))?$|-(wal|shm|journal)$`)

// Head returns the main file of a path's family, such as app.log for app.log.1 or db for db-wal. It returns any other
// path unchanged.
func Head(path string) string { return strings.TrimSuffix(path, relatives.FindString(path)) }

// InFamily reports whether path is file, or one of its family.
func InFamily(file, path string) bool { return path == file || Head(path) == file }

// IsFile reports whether an existing volume at path is a single file. A missing path counts as a file, because logs and
// pid files come and go.
func IsFile(path string) bool {
	info, err := os.Lstat(path)
	return errors.Is(err, fs.ErrNotExist) || err == nil && info.Mode().IsRegular()
}

// Members returns what a volume at path consists of: a directory, or a file and what exists of its family.
func Members(path string) []string {
	all := []string{path}
	if !IsFile(path) {
		return all
	}
	entries, _ := os.ReadDir(filepath.Dir(path)) // a directory that is missing has none
	for _, e := range entries {
		if other := filepath.Join(filepath.Dir(path), e.Name()); other != path && !e.IsDir() && InFamily(path, other) {
			all = append(all, other)
		}
	}
	return all
}

// Has reports whether a name in the volume's directory is the workload's.
func (v *Volume) Has(name string) bool {
	if v.File {
		return InFamily(filepath.Base(v.Host), name)
	}
	return !Own(name)
}

// directory returns the path of the directory that has the volume's files.
func (v *Volume) directory() string {
	if v.File {
		return filepath.Dir(v.Host) + "/." // it is on the way to the volume, where root may have a link
	}
	return v.At()
}

// beside returns the path of one of drover's directories for a single file. It is hidden, so that a program which reads all
// of a directory such as conf.d does not find the file in it.
func (v *Volume) beside(kind string) string {
	return filepath.Join(v.directory(), asideName+kind+filepath.Base(v.Host))
}

// IncomingFile is Incoming for a single file.
func IncomingFile(v workload.Volume) (Volume, error) {
	out := Volume{Volume: v, Brought: true, File: true}
	if err := cmp.Or(MayReplace(v.Host), fstab.Check(v.Host), osfile.Reachable(out.directory())); err != nil {
		return out, errs.Wrap(err, "volume %s", v.Host)
	}
	if info, err := os.Lstat(v.Host); err == nil && info.IsDir() {
		return out, errs.New(errs.Refused, "volume %s is a file, and this host has a directory there", v.Host).WithNext("move it away")
	}
	had, err := out.family()
	if len(had) > 0 {
		out.Within, out.SetAside = true, free(out.beside("-"))
	}
	return out, err
}

// family lists the names of the file's family that exist.
func (v *Volume) family() ([]string, error) {
	names, err := namesIn(v.directory())
	return slices.DeleteFunc(names, func(name string) bool { return !v.Has(name) }), errs.Except(err, fs.ErrNotExist)
}

// receiveFile is Receive for a single file.
func (v *Volume) receiveFile() (err error) {
	if v.Within {
		if err := v.clear(); err != nil {
			return err
		}
	}
	if had, err := v.family(); err != nil {
		return err
	} else if len(had) > 0 {
		return errs.New(errs.Conflict, "make volume %s: somebody has just made %s", v.Host, had[0]).WithNext("try again")
	}
	v.Dir, err = Identify(v.directory())
	return err
}

// putFileBack is PutBack for a single file.
func (v *Volume) putFileBack() error {
	switch {
	case v.Within:
		return v.restore()
	case v.Dir.IsZero() || v.Replaced():
		return nil
	}
	return v.RemoveFamily()
}

// RemoveFamily removes a single file and its family. A directory of such a name stays, unless it is empty.
func (v *Volume) RemoveFamily() error {
	names, err := v.family()
	for _, name := range names {
		changing()
		err = errors.Join(err, in("remove", filepath.Join(v.directory(), name), func(dir int, name string) error {
			err := unix.Unlinkat(dir, name, 0)
			if errors.Is(err, unix.EISDIR) {
				err = unix.Unlinkat(dir, name, unix.AT_REMOVEDIR)
			}
			return errs.Except(err, unix.ENOENT, unix.ENOTEMPTY)
		}))
	}
	return err
}

// MakeFile makes an empty file for a single file that is yet to arrive, so that it can be mounted.
func (v *Volume) MakeFile() error {
	return in("create", v.Host, func(dir int, name string) error {
		return errs.Except(unix.Mknodat(dir, name, unix.S_IFREG|0o600, 0), unix.EEXIST)
	})
}

// IsMounted checks that an open file is the volume's single file, and not what a link in its place leads to.
func (v *Volume) IsMounted(file int) error {
	found, err1 := identityOf(file, "")
	own, err2 := Identify(v.Host)
	if err := errors.Join(err1, err2); err != nil || found == own {
		return err
	}
	return errs.New(errs.Conflict, "volume %s: somebody has put another file in its place", v.Host).WithNext("see who may write the directory above it")
}
