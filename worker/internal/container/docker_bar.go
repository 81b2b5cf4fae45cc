package container

import (
	"errors"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"

	"drover/internal/durable"
)

// docker has no option to refuse a start either. But each start writes the container's file "hostname", and fails if it
// cannot (BuildHostnameFile in container/container_unix.go). So Bar exchanges that with a directory. The running container
// keeps the file, under another name.
const (
	dockerBarName = "hostname"
	asideSuffix   = ".drover"
)

// BlockStarts implements Manager.
func (docker) BlockStarts(c Container) error { return barWith(c.barPath()) }

// barWith puts a directory in the place of a file.
func barWith(bar string) error {
	aside := bar + asideSuffix
	if isDir(bar) {
		return nil
	}
	if err := errors.Join(os.RemoveAll(aside), os.Mkdir(aside, 0o700), writeNote(aside, "README", barText)); err != nil {
		return err
	}
	err := exchange(aside, bar)
	if errors.Is(err, unix.ENOENT) { // it has never been started
		err = os.Rename(aside, bar)
	}
	return errors.Join(err, durable.Sync(filepath.Dir(bar)))
}

// unbar undoes Bar, and what Pin has done at a boot.
func (docker) unbar(c Container) error { return unbarAt(c.barPath()) }

// unbarAt undoes barWith.
func unbarAt(bar string) error {
	aside := bar + asideSuffix
	if info, err := os.Lstat(aside); err == nil && !info.IsDir() && isDir(bar) {
		if err := exchange(aside, bar); err != nil {
			return err
		}
	}
	if isDir(bar) {
		return errors.Join(os.RemoveAll(bar), os.RemoveAll(aside))
	}
	return os.RemoveAll(aside)
}

func exchange(a, b string) error {
	return unix.Renameat2(unix.AT_FDCWD, a, unix.AT_FDCWD, b, unix.RENAME_EXCHANGE)
}

// pastBar returns where the source of a mount is now.
func (c Container) pastBar(source string) string {
	if source == filepath.Join(c.Home, dockerBarName) && isDir(source) {
		return source + asideSuffix
	}
	return source
}
