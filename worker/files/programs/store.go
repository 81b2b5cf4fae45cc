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
	"slices"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"drover/internal/errs"
	"drover/internal/linux/filelock"
	"drover/internal/linux/osfile"
)

const (
	// Dir is the store's name in a tree's output directory.
	Dir = ".programs"
	// Inside is the store's path inside the tree.
	Inside = "/dev/drover/" + Dir

	planFile = "plan.json"
	partFile = "part" // the temporary name of a file that is being written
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
	a := attributesOf(osfile.Path(held), st)
	err = s.write(a, func(to io.Writer) (string, error) {
		name, err = copyNameOf(held.Name(), a, io.TeeReader(io.NewSectionReader(from, 0, st.Size), to))
		return name, errors.Join(ctx.Err(), err)
	})
	return name, err
}

// write makes a copy with the content that fill writes, under the name that it returns.
func (s store) write(a Attributes, fill func(io.Writer) (name string, err error)) error {
	to, err := os.OpenFile(s.path(partFile), os.O_WRONLY|os.O_CREATE|os.O_TRUNC|unix.O_NOFOLLOW, 0o600)
	if err != nil {
		return err
	}
	defer os.Remove(s.path(partFile))
	name, err := fill(to)
	if err == nil {
		err = a.set(osfile.Path(to))
	}
	if err := errors.Join(err, to.Close()); err != nil {
		return err
	}
	if _, err := os.Lstat(s.path(name)); err == nil { // the tree may be using it
		return nil
	}
	return os.Rename(s.path(partFile), s.path(name))
}

// copyNameOf returns the name of a file's copy: a digest of its path, owner, mode and content, and its base name.
func copyNameOf(file string, a Attributes, content io.Reader) (string, error) {
	sum := sha256.New()
	fmt.Fprintf(sum, "%q %o %d %d\n", file, a.Mode, a.UID, a.GID)
	_, err := io.CopyBuffer(sum, content, make([]byte, 256<<10))
	base := path.Base(file)
	if isCopy(file) { // so that names do not grow with each restore
		_, base, _ = strings.Cut(base, "-")
	}
	return fmt.Sprintf("%x-%.100s", sum.Sum(nil)[:16], oddRunes.ReplaceAllString(base, "_")), err
}

// Attributes say who may run a file, and with which rights.
type Attributes struct {
	Mode     uint32            `json:"mode"`
	UID      uint32            `json:"uid,omitempty"`
	GID      uint32            `json:"gid,omitempty"`
	Modified time.Time         `json:"modified"`
	Extended map[string][]byte `json:"extended,omitempty"`
}

func attributesOf(file string, st *unix.Stat_t) Attributes {
	a := Attributes{Mode: st.Mode, UID: st.Uid, GID: st.Gid, Modified: time.Unix(st.Mtim.Unix()).UTC(), Extended: map[string][]byte{}}
	if year := a.Modified.Year(); year < 0 || year > 9999 { // JSON can encode only the years 0 to 9999
		a.Modified = time.Unix(0, 0).UTC()
	}
	value := make([]byte, 64<<10)
	for _, name := range []string{"system.posix_acl_access", "security.capability"} {
		if n, err := unix.Getxattr(file, name, value); err == nil {
			a.Extended[name] = slices.Clone(value[:n])
		}
	}
	return a
}

// set gives a file the attributes. The owner comes first, because changing it clears set-id bits and capabilities.
func (a Attributes) set(file string) error {
	if err := errors.Join(unix.Chown(file, int(a.UID), int(a.GID)), unix.Chmod(file, a.Mode&0o7777)); err != nil {
		return err
	}
	for name, value := range a.Extended {
		if err := unix.Setxattr(file, name, value, 0); err != nil {
			return fmt.Errorf("set attribute %s: %w", name, err)
		}
	}
	return os.Chtimes(file, a.Modified, a.Modified)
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
