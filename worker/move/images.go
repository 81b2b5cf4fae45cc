package move

import (
	"errors"
	"os"
	"path/filepath"
	"time"

	"golang.org/x/sys/unix"

	"drover/internal/errs"
	"drover/internal/model/migration"
	"drover/internal/wait"
)

// imagesOf returns a source's image directory. The leading dot separates it from those of incoming trees, which are
// named after workloads.
func (r *Registry) imagesOf(id migration.ID) string {
	return filepath.Join(r.cfg.Images, "."+string(id))
}

// An engine may keep writing briefly after its worker has died.
const (
	writesOn = 5 * time.Second
	tryAgain = 10 * time.Millisecond
)

// removeImages removes an image directory, which contains the tree's secrets. A missing directory is not an error.
func removeImages(dir string) error {
	away := dir + ".removed" // out of reach of anything that still writes by path
	_ = os.Rename(dir, away) // if this fails, both are removed in place
	remove := func() error { return errors.Join(os.RemoveAll(away), os.RemoveAll(dir)) }
	err := remove()
	for end := time.Now().Add(writesOn); errors.Is(err, unix.ENOTEMPTY) && time.Now().Before(end); err = remove() {
		wait.For(tryAgain)
	}
	if err != nil {
		return errs.New(errs.Failed, "remove images: %w", err).WithNext("remove %s and %s by hand: they hold the service's memory", dir, away)
	}
	return nil
}

// sweepImages removes source images that a crashed worker left from ended migrations. A failed removal does not stop
// the worker; the next start retries it.
func (r *Registry) sweepImages() error {
	left, err := filepath.Glob(filepath.Join(r.cfg.Images, ".*"))
	if err != nil {
		return err
	}
	for _, dir := range left {
		if s, err := r.find(migration.ID(filepath.Base(dir)[1:])); err == nil && !s.over() && !s.snapshot().Nothing { // a held tree may need them
			continue
		}
		if r.cfg.Services.KeepsImages(dir) {
			continue
		}
		if err := removeImages(dir); err != nil {
			r.cfg.Log.Error("cannot remove the images of an ended migration", "error", err, "next", errs.NextOf(err))
		}
	}
	return nil
}
