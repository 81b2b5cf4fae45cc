package osfile

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"

	"golang.org/x/sys/unix"

	"drover/internal/errs"
)

// The files owned*.go check that no other user can have created or can change a path.
//
// drover runs as root and trusts keys, records and images because of their location. It therefore checks a directory that
// anyone could have created, such as one in /tmp, before it reads from it. The checks use owner and mode, which includes
// an ACL's mask. They cannot detect that a directory was writable by others in the past.

// writers are the mode bits that let users other than the owner write.
const writers = 0o022

// OpenOwned opens a directory that this user owns and no one else can write. The caller closes it. Open returns
// fs.ErrNotExist if it is missing, and errs.Refused for a symlink, a non-directory or a directory that fails CheckOwned.
func OpenOwned(dir string) (*os.File, error) {
	f, err := os.OpenFile(dir, os.O_RDONLY|unix.O_DIRECTORY|unix.O_NOFOLLOW, 0)
	switch {
	case errors.Is(err, unix.ENOTDIR), errors.Is(err, unix.ELOOP):
		return nil, errs.New(errs.Refused, "%s is a link, or no directory", dir)
	case err != nil:
		return nil, err
	}
	info, err := f.Stat()
	if err == nil {
		err = CheckOwned(dir, info)
	}
	if err != nil {
		f.Close()
		return nil, err
	}
	return f, nil
}

// CheckOwned returns errs.Refused unless this user owns the file and no one else can write it. path is used in the message.
func CheckOwned(path string, info fs.FileInfo) error {
	if uid, own := owner(info), os.Geteuid(); uid != own {
		return errs.New(errs.Refused, "%s belongs to uid %d, not to uid %d, who uses it", path, uid, own)
	}
	if mode := info.Mode(); mode&fs.ModeSymlink == 0 && mode.Perm()&writers != 0 {
		return errs.New(errs.Refused, "%s may be written by others than its owner (mode %04o)", path, mode.Perm())
	}
	return nil
}

// CheckOwnedTree checks dir recursively and also refuses symlinks. It checks the directories named in opaque, but not their
// content.
func CheckOwnedTree(dir string, opaque ...string) error {
	f, err := OpenOwned(dir)
	if err != nil {
		return err
	}
	f.Close()
	return filepath.WalkDir(dir, func(path string, d fs.DirEntry, err error) error {
		var info fs.FileInfo
		if err == nil {
			info, err = d.Info()
		}
		if errors.Is(err, fs.ErrNotExist) { // removed meanwhile by another process of this user
			return nil
		}
		if err == nil {
			err = CheckOwned(path, info)
		}
		if err == nil && info.Mode()&fs.ModeSymlink != 0 {
			err = errs.New(errs.Refused, "%s is a link", path)
		}
		for _, o := range opaque {
			if err == nil && path == o {
				return fs.SkipDir
			}
		}
		return err
	})
}

// CheckOwnedAbove refuses a path that another user could redirect. Every ancestor must belong to root or this user, and must be
// sticky if others can write it.
func CheckOwnedAbove(path string) error {
	real, err := filepath.EvalSymlinks(filepath.Dir(path))
	if err != nil {
		return err
	}
	for _, at := range []string{filepath.Dir(path), real} {
		for ; ; at = filepath.Dir(at) {
			info, err := os.Lstat(at)
			if err != nil {
				return err
			}
			if uid := owner(info); uid != 0 && uid != os.Geteuid() {
				return errs.New(errs.Refused, "%s belongs to uid %d, who could put something else in the place of %s", at, uid, path)
			}
			if mode := info.Mode(); mode&(fs.ModeSymlink|fs.ModeSticky) == 0 && mode.Perm()&writers != 0 {
				return errs.New(errs.Refused, "%s may be written by others than its owner (mode %04o), who could put something else in the place of %s", at, mode.Perm(), path)
			}
			if at == filepath.Dir(at) {
				break
			}
		}
	}
	return nil
}

func owner(info fs.FileInfo) int {
	st, ok := info.Sys().(*syscall.Stat_t)
	if !ok {
		return -1
	}
	return int(st.Uid)
}
