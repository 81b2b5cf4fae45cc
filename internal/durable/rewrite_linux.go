package durable

import (
	"errors"
	"os"
	"syscall"
)

// Rewrite is ReplaceShared for a file that exists, and that keeps its owner and mode.
func Rewrite(path string, content []byte) error {
	var was syscall.Stat_t
	if err := syscall.Stat(path, &was); err != nil {
		return &os.PathError{Op: "stat", Path: path, Err: err}
	}
	return replaceShared(path, content, func(draft *os.File) error {
		return errors.Join(draft.Chown(int(was.Uid), int(was.Gid)), draft.Chmod(os.FileMode(was.Mode).Perm()))
	})
}
