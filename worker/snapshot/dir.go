package snapshot

import (
	"errors"
	"index/suffixarray"
	"io/fs"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"

	"drover/internal/crypto/atrest"
	"drover/internal/errs"
	"drover/internal/linux/fstab"
	"drover/internal/linux/osfile"
	"drover/worker/files/volumes"
	"drover/worker/points"
)

// Dir is a checkpoint's directory, private to root. It is held open, so all access goes to the same directory
// even if its path changes. Use it only while holding the workload's turn.
type Dir struct {
	File  *os.File // its name is the path that was asked for
	root  *os.Root // the same directory
	made  bool
	wrote map[string]fileID // the files that clear may remove; nil means all
	// Set for an encrypted restore point; see decrypt.
	key       *atrest.Key
	decrypted *Dir
	// names is nil except in a trial; see Needs.
	names []*suffixarray.Index
}

// openDir opens an existing directory. It fails with errs.Refused if another user may have created it or can
// write to it, and with fs.ErrNotExist if it is missing.
func openDir(path string) (*Dir, error) {
	f, err := osfile.OpenOwned(path)
	if err != nil {
		return nil, err
	}
	root, err := os.OpenRoot(osfile.Path(f)) // the path may have been replaced
	if err != nil {
		f.Close()
		return nil, err
	}
	return &Dir{File: f, root: root}, nil
}

// NewDir creates a new checkpoint's directory, or accepts an empty one, and sets mode 0700.
func NewDir(path string) (*Dir, error) {
	if !filepath.IsAbs(path) || filepath.Clean(path) != path {
		return nil, errs.New(errs.Invalid, "checkpoint directory %q is not a clean absolute path", path)
	}
	if err := fstab.Check(path); err != nil {
		return nil, err
	}
	d, err := openDir(path)
	made := errors.Is(err, fs.ErrNotExist)
	if made {
		if err := os.Mkdir(path, 0o700); err != nil {
			return nil, errs.New(errs.Failed, "make checkpoint directory %s: %w", path, err).WithNext("its parent must exist")
		}
		if d, err = openDir(path); err != nil {
			_ = unix.Rmdir(path)
			return nil, errs.New(errs.Refused, "checkpoint directory: %w, though it was made just now", err).
				WithNext("choose one on a file system where what root makes is root's, which NFS with root_squash is not, in a directory that nobody else writes")
		}
		d.made = true
	}
	if err != nil {
		return nil, errs.New(errs.Refused, "checkpoint directory: %w", err).WithNext("choose one that does not exist: it holds all that the service has in memory, and root restores what is in it")
	}
	entries, err := d.entries()
	switch {
	case err != nil:
		err = errs.New(errs.Refused, "checkpoint directory %s: %w", path, err)
	case len(entries) > 0:
		err = errs.New(errs.Refused, "checkpoint directory %s is not empty", path).WithNext("choose a new one")
	default:
		err = d.File.Chmod(0o700)
	}
	if err != nil {
		d.Close()
		return nil, err
	}
	return d, nil
}

// Close closes the directory. It is never called for a checkpoint that cannot be undone.
func (d *Dir) Close() error {
	err := errors.Join(d.root.Close(), d.File.Close())
	if d.decrypted != nil {
		err = errors.Join(err, d.decrypted.Close())
	}
	return err
}

// Path returns the path by which it was opened.
func (d *Dir) Path() string { return d.File.Name() }

func (d *Dir) entries() ([]fs.DirEntry, error) { return fs.ReadDir(d.root.FS(), ".") }

// inPlace fails if the path no longer leads to the open directory.
func (d *Dir) inPlace() error {
	here, err := d.File.Stat()
	if err != nil {
		return err
	}
	if named, err := os.Lstat(d.Path()); err != nil || !os.SameFile(here, named) {
		return errs.New(errs.Conflict, "checkpoint directory %s was replaced while it was written: it was moved, or something was mounted there", d.Path()).
			WithNext("leave it in place while a checkpoint is written")
	}
	return nil
}

// Settle notes the current files, so that clear spares any that are added later.
func (d *Dir) Settle() error {
	d.wrote = map[string]fileID{}
	entries, err := d.entries()
	for _, e := range entries {
		id, failed := d.identify(e.Name())
		if failed != nil {
			err = errors.Join(err, failed)
			continue
		}
		d.wrote[e.Name()] = id
	}
	return err
}

// Clear removes the files of a failed checkpoint and closes the directory. Other files stay and are reported as an
// error.
func (d *Dir) Clear() error {
	defer d.Close()
	if d.wrote == nil {
		if err := d.Settle(); err != nil {
			return d.uncleared(err)
		}
	}
	var failed error
	for name, was := range d.wrote {
		if id, err := d.identify(name); err == nil && id == was {
			failed = errors.Join(failed, volumes.RemoveIn(int(d.File.Fd()), name))
		}
	}
	left, err := d.entries()
	if err == nil && len(left) > 0 {
		err = errs.New(errs.Conflict, "%s and %d more are there", left[0].Name(), len(left)-1)
	}
	if err = errors.Join(failed, err); err == nil && d.made {
		if err = d.inPlace(); err == nil {
			err = unix.Rmdir(d.Path())
		}
	}
	return d.uncleared(err)
}

func (d *Dir) uncleared(err error) error {
	if err == nil {
		return nil
	}
	return errs.New(errs.KindOf(err), "clear checkpoint directory %s: %w", d.Path(), err)
}

// fileID distinguishes a file from others that had its name. Inode numbers are reused, so it includes the birth time
// where the file system has one.
type fileID struct {
	major, minor uint32
	inode        uint64
	made         unix.StatxTimestamp
}

func (d *Dir) identify(name string) (fileID, error) {
	var st unix.Statx_t
	err := unix.Statx(int(d.File.Fd()), name, unix.AT_SYMLINK_NOFOLLOW, unix.STATX_INO|unix.STATX_BTIME, &st)
	return fileID{st.Dev_major, st.Dev_minor, st.Ino, st.Btime}, err
}

// openCopy opens the copy of a volume, which the caller closes. No link is followed.
func (d *Dir) openCopy(volume int) (*os.File, error) {
	fd, err := unix.Openat2(int(d.File.Fd()), points.CopyPath(volume), &unix.OpenHow{
		Flags: unix.O_RDONLY | unix.O_DIRECTORY | unix.O_CLOEXEC, Resolve: unix.RESOLVE_BENEATH | unix.RESOLVE_NO_SYMLINKS | unix.RESOLVE_NO_XDEV,
	})
	if err != nil {
		return nil, &os.PathError{Op: "open", Path: filepath.Join(d.Path(), points.CopyPath(volume)), Err: err}
	}
	return os.NewFile(uintptr(fd), filepath.Join(d.Path(), points.CopyPath(volume))), nil
}
