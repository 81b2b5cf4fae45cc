package programs

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"regexp"

	"golang.org/x/sys/unix"

	"drover/internal/errs"
	"drover/internal/filelock"
	"drover/internal/osfile"
)

const (
	// Dir is the store's name in a tree's output directory.
	Dir = ".programs"
	// Inside is the store's path inside the tree.
	Inside = "/dev/drover/" + Dir

	planFile = "plan.json"
	partFile = "part" // is being written
)

var (
	copyName = regexp.MustCompile(`^[0-9a-f]{32}-[\w.+-]{1,100}$`)
	oddRunes = regexp.MustCompile(`[^\w.+-]`)
)

// isCopy reports whether a path is that of a copy in a store.
func isCopy(file string) bool {
	return path.Base(path.Dir(file)) == Dir && copyName.MatchString(path.Base(file))
}

// store is the open directory of a tree's copies.
type store struct{ dir *os.File }

// openStore opens the store in an output directory, or returns fs.ErrNotExist. The tree's user can write to the output
// directory, so anything that user created under the store's name counts as missing.
func openStore(output string) (store, error) {
	dir, err := os.OpenFile(filepath.Join(output, Dir), os.O_RDONLY|unix.O_DIRECTORY|unix.O_NOFOLLOW, 0)
	if errors.Is(err, unix.ENOTDIR) || errors.Is(err, unix.ELOOP) {
		return store{}, fs.ErrNotExist
	}
	if err != nil {
		return store{}, err
	}
	var st unix.Stat_t
	if unix.Fstat(int(dir.Fd()), &st) != nil || int(st.Uid) != os.Geteuid() || st.Mode&0o077 != 0 {
		dir.Close()
		return store{}, fs.ErrNotExist
	}
	return store{dir}, nil
}

// makeStore opens the store, and makes it if there is none.
func makeStore(output string) (store, error) {
	at := filepath.Join(output, Dir)
	if err := os.Mkdir(at, 0o700); err != nil && !errors.Is(err, fs.ErrExist) {
		return store{}, err
	}
	s, err := openStore(output)
	if errors.Is(err, fs.ErrNotExist) {
		err = errs.New(errs.Conflict, "%s is not drover's own directory", at).WithNext("move it away")
	}
	return s, err
}

// HasStore reports whether there is a store in an output directory.
func HasStore(output string) bool {
	_, err := os.Lstat(filepath.Join(output, Dir))
	return err == nil
}

func (s store) path(name string) string { return osfile.Path(s.dir) + "/" + name }

// find returns the name of the copy that is this very file, "" if there is none.
func (s store) find(st *unix.Stat_t) string {
	entries, _ := os.ReadDir(s.path("."))
	for _, e := range entries {
		var is unix.Stat_t
		if unix.Lstat(s.path(e.Name()), &is) == nil && is.Dev == st.Dev && is.Ino == st.Ino {
			return e.Name()
		}
	}
	return ""
}

// add copies a regular file into the store and returns the copy's name.
func (s store) add(ctx context.Context, o *filelock.Opener, held *os.File, st *unix.Stat_t) (name string, err error) {
	from, err := o.Reopen(int(held.Fd()), held.Name())
	if err != nil {
		return "", err
	}
	defer from.Close()
	defer context.AfterFunc(ctx, func() { from.Close() })()
	to, err := os.OpenFile(s.path(partFile), os.O_WRONLY|os.O_CREATE|os.O_TRUNC|unix.O_NOFOLLOW, 0o600)
	if err != nil {
		return "", err
	}
	defer os.Remove(s.path(partFile))
	sum := sha256.New()
	fmt.Fprintf(sum, "%q %o %d %d\n", held.Name(), st.Mode, st.Uid, st.Gid)
	if _, err = io.CopyN(io.MultiWriter(to, sum), io.NewSectionReader(from, 0, st.Size), st.Size); err == nil {
		err = copyAttributes(osfile.Path(held), osfile.Path(to), st)
	}
	if err := errors.Join(ctx.Err(), err, to.Close()); err != nil {
		return "", err
	}
	name = fmt.Sprintf("%x-%.100s", sum.Sum(nil)[:16], oddRunes.ReplaceAllString(path.Base(held.Name()), "_"))
	if _, err := os.Lstat(s.path(name)); err == nil { // the tree may be using it
		return name, nil
	}
	return name, os.Rename(s.path(partFile), s.path(name))
}

// copyAttributes gives a copy what says who may run the file, and with which rights. A new owner clears the rest.
func copyAttributes(from, to string, st *unix.Stat_t) error {
	if err := errors.Join(unix.Chown(to, int(st.Uid), int(st.Gid)), unix.Chmod(to, st.Mode&0o7777)); err != nil {
		return err
	}
	value := make([]byte, 64<<10)
	for _, name := range []string{"system.posix_acl_access", "security.capability"} {
		if n, err := unix.Getxattr(from, name, value); err == nil {
			if err := unix.Setxattr(to, name, value[:n], 0); err != nil {
				return fmt.Errorf("set attribute %s: %w", name, err)
			}
		}
	}
	return unix.UtimesNano(to, []unix.Timespec{st.Atim, st.Mtim})
}

// sweep removes all copies but those named.
func (s store) sweep(keep map[string]bool) error {
	entries, err := os.ReadDir(s.path("."))
	for _, e := range entries {
		if !keep[e.Name()] && e.Name() != planFile {
			err = errors.Join(err, os.Remove(s.path(e.Name())))
		}
	}
	return err
}
