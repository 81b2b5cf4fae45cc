// Package durable writes files that survive a crash or a power cut.
//
// Use Replace unless another function's comment describes your case. New files have mode 0600 unless a mode is given.
package durable

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"
)

// draftSuffix marks a file or directory that is still being written. The next write reuses a draft left by a crash.
const draftSuffix = ".new"

// Sync flushes a file, or the entries of a directory, to disk.
func Sync(path string) error { return SyncOpened(os.Open(path)) }

// SyncOpened is Sync for callers that open the file in their own way. It takes the results of the open call and closes
// the file.
func SyncOpened(f *os.File, openErr error) error {
	if openErr != nil {
		return openErr
	}
	return errors.Join(f.Sync(), f.Close())
}

// Replace writes a file atomically: after a crash it has the old content or the new. Content and name are on disk when
// Replace returns. Calls for the same path must not overlap.
func Replace(path string, content []byte) error {
	dir, err := os.OpenRoot(filepath.Dir(path))
	if err != nil {
		return err
	}
	defer dir.Close()
	return ReplaceIn(dir, filepath.Base(path), content)
}

// ReplaceIn is Replace for a file directly in dir.
func ReplaceIn(dir *os.Root, name string, content []byte) error {
	f, err := dir.OpenFile(name+draftSuffix, os.O_WRONLY|os.O_CREATE|os.O_TRUNC, 0o600)
	if err != nil {
		return err
	}
	if err = writeAndClose(f, content); err == nil {
		err = dir.Rename(name+draftSuffix, name)
	}
	if err != nil {
		_ = dir.Remove(name + draftSuffix)
		return err
	}
	return SyncOpened(dir.Open("."))
}

// ReplaceUnsynced is Replace for a file that need not survive a power cut. It does not wait for the disk.
func ReplaceUnsynced(path string, content []byte) error {
	err := os.WriteFile(path+draftSuffix, content, 0o600)
	if err == nil {
		err = os.Rename(path+draftSuffix, path)
	}
	if err != nil {
		_ = os.Remove(path + draftSuffix)
	}
	return err
}

// Remove deletes a file, and a draft of it that a crash has left. It does not sync the directory.
func Remove(path string) error {
	_ = os.Remove(path + draftSuffix)
	return os.Remove(path)
}

// ReplaceShared is Replace for a directory that other programs read or write. The draft has a hidden, unique name and
// is removed on failure, so calls may overlap. Errors name path instead, so that a lasting failure keeps its text.
func ReplaceShared(path string, content []byte, mode fs.FileMode) error {
	return replaceShared(path, content, func(draft *os.File) error {
		if mode == 0o600 { // CreateTemp's mode; some file systems refuse chmod
			return nil
		}
		return draft.Chmod(mode)
	})
}

func replaceShared(path string, content []byte, setRights func(draft *os.File) error) (err error) {
	defer func() {
		if errno, ok := errors.AsType[syscall.Errno](err); ok {
			err = &fs.PathError{Op: "write", Path: path, Err: errno}
		}
	}()
	f, err := os.CreateTemp(filepath.Dir(path), ".drover-*")
	if err != nil {
		return err
	}
	defer os.Remove(f.Name())
	if err := errors.Join(setRights(f), writeAndClose(f, content)); err != nil {
		return err
	}
	if err := os.Rename(f.Name(), path); err != nil {
		return err
	}
	return Sync(filepath.Dir(path))
}

// Write writes a file in place and flushes its content and name. A crash during the call can leave it incomplete.
func Write(path string, content []byte) error {
	if err := writeFile(path, os.O_TRUNC, content); err != nil {
		return err
	}
	return Sync(filepath.Dir(path))
}

// Create writes a file that must not exist yet and flushes it. It does not sync the directory.
func Create(path string, content []byte) error { return writeFile(path, os.O_EXCL, content) }

// CreateDir atomically creates a directory with the given files, keyed by name. It creates the parent if necessary.
func CreateDir(dir string, files map[string]string) error {
	draft := dir + draftSuffix
	if err := errors.Join(os.RemoveAll(draft), os.MkdirAll(draft, 0o700)); err != nil {
		return err
	}
	for name, text := range files {
		if err := Write(filepath.Join(draft, name), []byte(text)); err != nil {
			return err
		}
	}
	if err := os.Rename(draft, dir); err != nil {
		return err
	}
	parent := filepath.Dir(dir)
	return errors.Join(Sync(parent), Sync(filepath.Dir(parent)))
}

func writeFile(path string, flag int, content []byte) error {
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|flag, 0o600)
	if err != nil {
		return err
	}
	return writeAndClose(f, content)
}

func writeAndClose(f *os.File, content []byte) error {
	_, err := f.Write(content)
	return errors.Join(err, f.Sync(), f.Close())
}
