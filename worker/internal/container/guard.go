package container

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"syscall"

	"drover/internal/errs"
	"drover/internal/model/workload"
)

// This file finds out whether what keeps a container of podman or docker from starting is still there. It reads only
// files, and asks no manager.

// isRemoved reports whether the manager's directory for the container is gone.
func (c Container) isRemoved() bool { return !exists(filepath.Dir(c.barPath())) }

// LacksBar reports whether the container exists, and is not barred.
func (c Container) LacksBar() bool {
	if c.Manager == workload.Docker {
		return !isDir(c.barPath()) && !c.isRemoved()
	}
	notes, _ := os.ReadDir(c.barPath()) // podman removes an empty directory
	return len(notes) == 0 && !c.isRemoved()
}

// LacksPin reports whether the container exists, and a file of Pin is missing or changed.
func (c Container) LacksPin() bool {
	has, _ := os.ReadFile(pinFile(c.ID)) // what cannot be read is not intact
	intact := string(has) == c.pinRules()
	if text := c.pinUnit(); text != "" {
		unit, link := pinUnitFiles(c.ID)
		has, _ = os.ReadFile(unit)
		intact = intact && string(has) == text && exists(link)
	}
	return !intact && !c.isRemoved()
}

// Errno returns the errno in the chain of err, or else err. Unlike the text of a failed write, which names a temporary
// file, it is the same at each attempt.
func Errno(err error) error {
	if errno, ok := errors.AsType[syscall.Errno](err); ok {
		return errno
	}
	return err
}

// AwayNotes returns the files that exist while the container's compose files are retired for it. c may be nil.
func (c *Container) AwayNotes() (all []string) {
	if c == nil {
		return nil
	}
	for _, path := range c.Definitions {
		all = append(all, filepath.Join(path+awaySuffix, c.Name))
	}
	return all
}

// StillRetired fails if the compose file of one of AwayNotes is back although the container is away. The file is
// somebody's work, and perhaps newer than the retired one, so it is not renamed again.
func StillRetired(note string) error {
	path := strings.TrimSuffix(filepath.Dir(note), awaySuffix)
	if _, err := os.Lstat(note); err != nil || !exists(path) {
		return nil //nolint:nilerr // it is not retired
	}
	word := workload.ShellWord
	return errs.New(errs.Conflict, "%s is back, and `docker compose up` would start a second %s on its old volumes", path, filepath.Base(note)).
		WithNext("VERSION_CONTROL=numbered mv -b %s %s; or, if the container runs on no other host, rm %s", word(path), word(path+Retired), word(note))
}
