package points

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"golang.org/x/sys/unix"

	"drover/internal/durable"
	"drover/internal/errs"
	workerapi "drover/worker/api"
)

// A directory that is being written or removed has a mark instead of a description. One that has neither has lost its
// description, and is kept.

const unfinishedFile = stateFile + ".unfinished"

// beginPoint makes an empty directory for a point, in place of what was there.
func beginPoint(dir string) error {
	if err := errors.Join(discard(dir), os.MkdirAll(dir, 0o700)); err != nil {
		return err
	}
	return breakPoint(dir)
}

// breakPoint marks a point's directory incomplete before it is changed.
func breakPoint(dir string) error {
	marked := hasFile(dir, unfinishedFile)
	err := os.WriteFile(filepath.Join(dir, unfinishedFile), nil, 0o600)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if errs.Except(err, unix.ENOSPC, unix.EDQUOT) != nil { // a full disk must not prevent a removal
		return err
	}
	first, second := os.Remove(filepath.Join(dir, stateFile)), os.Remove(filepath.Join(dir, stateTwin))
	if marked && errors.Is(first, fs.ErrNotExist) && errors.Is(second, fs.ErrNotExist) {
		return nil
	}
	if err := errors.Join(errs.Except(first, fs.ErrNotExist), errs.Except(second, fs.ErrNotExist)); err != nil {
		return err
	}
	return durable.Sync(dir)
}

// unmark removes the mark of a directory that has its description.
func unmark(dir string) error {
	return errs.Except(os.Remove(filepath.Join(dir, unfinishedFile)), fs.ErrNotExist)
}

// discard removes what may be a point. One of which only a part is left must not count as whole.
func discard(dir string) error {
	if err := breakPoint(dir); err != nil && !errors.Is(err, unix.ENOTDIR) {
		return err
	}
	all, _ := os.ReadDir(dir) // RemoveAll reports why not
	for _, e := range all {
		if e.Name() == unfinishedFile { // it goes last
			continue
		}
		if err := os.RemoveAll(filepath.Join(dir, e.Name())); err != nil {
			return err
		}
	}
	return os.RemoveAll(dir)
}

// remove removes a directory, which is no whole point from the first moment on.
func (s *Store) remove(dir string) {
	if err := discard(dir); err != nil {
		s.log.Warn("cannot remove the remains of a restore point", "dir", dir, "error", err)
	}
}

// loadPoint returns the complete point in a directory. One without a description is removed if remains says so.
// Whatever else cannot be read is kept and listed.
func (k *kept) loadPoint(dir string, remains func() bool) (p workerapi.Point, complete bool) {
	p, err := readPoint(dir)
	switch {
	case err == nil:
		_ = unmark(dir) // a crash has left it; the description counts
	case !errors.Is(err, fs.ErrNotExist):
		k.keepUnreadable(p, err)
	case remains():
		k.s.remove(dir)
	default:
		k.keepUnreadable(p, errors.New("its description is missing"))
	}
	return p, err == nil
}

// unfinished reports whether a directory without a description has its mark, or has nothing to lose.
func unfinished(dir string) bool {
	all, err := os.ReadDir(dir)
	if err != nil {
		return errors.Is(err, fs.ErrNotExist)
	}
	return len(all) == 0 || slices.ContainsFunc(all, func(e fs.DirEntry) bool { return e.Name() == unfinishedFile })
}

// spareSide reports whether a side without a description may be removed. The second copy always has the mark, and stays
// if it is all that is left of a point.
func spareSide(dir, other string) bool {
	_, err := readPoint(other)
	if !hasFile(dir, sealFile) {
		return unfinished(dir) || err == nil && predatesMarks(other)
	}
	return unfinished(dir) && (err == nil || !hasFile(filepath.Dir(dir), notesFile))
}
