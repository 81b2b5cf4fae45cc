package manager

import (
	"errors"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"

	"drover/internal/durable"
)

const blockText = "drover moves this container, and keeps it from being started a second time until the move is over.\n" +
	"If drover is gone, and the container runs nowhere else, remove this directory.\n"

// ExplainBlock writes a README for the host's administrator into a directory that blocks starts.
func ExplainBlock(dir string) error { return WriteNote(dir, "README", blockText) }

// BlockFile atomically puts a directory in the place of a file, so that writing the file fails. The file stays under
// another name, because a running container may have it mounted.
func BlockFile(path string) error {
	aside := path + AsideSuffix
	if IsDir(path) {
		return nil
	}
	if err := errors.Join(os.RemoveAll(aside), os.Mkdir(aside, 0o700), ExplainBlock(aside)); err != nil {
		return err
	}
	err := exchange(aside, path)
	if errors.Is(err, unix.ENOENT) { // it has never been started
		err = os.Rename(aside, path)
	}
	return errors.Join(err, durable.Sync(filepath.Dir(path)))
}

// UnblockFile undoes BlockFile, also one that a crash has interrupted.
func UnblockFile(path string) error {
	aside := path + AsideSuffix
	if info, err := os.Lstat(aside); err == nil && !info.IsDir() && IsDir(path) {
		if err := exchange(aside, path); err != nil {
			return err
		}
	}
	if IsDir(path) {
		return errors.Join(os.RemoveAll(path), os.RemoveAll(aside))
	}
	return os.RemoveAll(aside)
}

func exchange(a, b string) error {
	return unix.Renameat2(unix.AT_FDCWD, a, unix.AT_FDCWD, b, unix.RENAME_EXCHANGE)
}
