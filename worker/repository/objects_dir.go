package repository

import (
	"context"
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"drover/internal/durable"
	"drover/internal/errs"
)

// draftsStay is how long an unfinished file may belong to a writer that is still at work.
const draftsStay = 24 * time.Hour

// ObjectDir is a ObjectStore in the directory Below of Top. It creates Below, but never Top, which may be a disk that is missing.
type ObjectDir struct{ Top, Below string }

func openDir(top, below string) (ObjectStore, error) {
	d := ObjectDir{top, below}
	return d, d.there()
}

func (d ObjectDir) there() error {
	if info, err := os.Stat(d.Top); err != nil || !info.IsDir() {
		return errs.New(errs.Unavailable, "there is no directory %s", d.Top).WithNext("create or mount it on the hosts that store restore points")
	}
	return nil
}

func (d ObjectDir) String() string { return filepath.Join(d.Top, d.Below) }

// Put implements ObjectStore.
func (d ObjectDir) Put(ctx context.Context, name string, data []byte) error {
	if err := errors.Join(ctx.Err(), checkName(name)); err != nil {
		return err
	}
	path := filepath.Join(d.String(), name)
	if err := d.mkdir(filepath.Dir(path)); err != nil {
		return err
	}
	return durable.ReplaceShared(path, data, 0o600)
}

// mkdir creates a directory below Top, durably.
func (d ObjectDir) mkdir(path string) error {
	if path == filepath.Clean(d.Top) {
		return d.there()
	}
	if _, err := os.Stat(path); err == nil {
		return nil
	}
	if err := d.mkdir(filepath.Dir(path)); err != nil {
		return err
	}
	if err := os.Mkdir(path, 0o700); err != nil && !errors.Is(err, fs.ErrExist) {
		return err
	}
	return durable.Sync(filepath.Dir(path))
}

// Get implements ObjectStore.
func (d ObjectDir) Get(ctx context.Context, name string, at, size int64) ([]byte, error) {
	if err := errors.Join(ctx.Err(), checkName(name)); err != nil {
		return nil, err
	}
	f, err := os.Open(filepath.Join(d.String(), name))
	if err != nil {
		return nil, err
	}
	defer f.Close()
	if info, err := f.Stat(); err == nil && at == 0 && size >= info.Size() { // a check reads all of it, and must reach the disk
		_ = unix.Fadvise(int(f.Fd()), 0, 0, unix.FADV_DONTNEED) // at worst it is read from memory
	}
	data := make([]byte, size)
	n, err := f.ReadAt(data, at)
	return data[:n], errs.Except(err, io.EOF)
}

// List implements ObjectStore. It removes the drafts that a crash has left.
func (d ObjectDir) List(ctx context.Context, dir string) (all []Object, err error) {
	if err := d.there(); err != nil {
		return nil, err
	}
	root := filepath.Join(d.String(), dir) + "/" // which may be a symbolic link
	err = filepath.WalkDir(root, func(path string, e fs.DirEntry, err error) error {
		var info fs.FileInfo
		if err == nil && e.Type().IsRegular() {
			info, err = e.Info()
		}
		switch {
		case err != nil || info == nil:
		case !strings.HasPrefix(e.Name(), "."):
			name, _ := filepath.Rel(d.String(), path) // it lies below
			all = append(all, Object{Name: name, Size: info.Size(), Written: info.ModTime()})
		case d.Below != "" && time.Since(info.ModTime()) > draftsStay && filepath.Base(filepath.Dir(path)) == "packs":
			os.Remove(path)
		}
		return errors.Join(ctx.Err(), errs.Except(err, fs.ErrNotExist))
	})
	return all, err
}

// Delete implements ObjectStore.
func (d ObjectDir) Delete(ctx context.Context, name string) error {
	if err := errors.Join(ctx.Err(), checkName(name)); err != nil {
		return err
	}
	path := filepath.Join(d.String(), name)
	if err := os.Remove(path); err != nil {
		return errs.Except(err, fs.ErrNotExist)
	}
	return durable.Sync(filepath.Dir(path)) // a point must not come back after its packs have gone
}
