package manager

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
func isRemoved(c Container) bool { return !Exists(filepath.Dir(c.BlockPath())) }

// LacksBlock reports whether the container exists, and its starts are not blocked.
func LacksBlock(c Container) bool { return !c.IsBlocked() && !isRemoved(c) }

// LacksPin reports whether the container exists, and a file of PinStarts is missing or changed.
func LacksPin(c Container) bool {
	has, _ := os.ReadFile(pinFile(c.ID)) // what cannot be read is not intact
	intact := string(has) == pinRules(c) && !lacksBootDropIn(c)
	if text := pinUnit(c); text != "" {
		unit, link := pinUnitFiles(c.ID)
		has, _ = os.ReadFile(unit)
		intact = intact && string(has) == text && Exists(link)
	}
	return !intact && !isRemoved(c)
}

// PlainErrno returns the errno in the chain of err, or else err. Unlike the text of a failed write, which names a temporary
// file, it is the same at each attempt.
func PlainErrno(err error) error {
	if errno, ok := errors.AsType[syscall.Errno](err); ok {
		return errno
	}
	return err
}

// StillRetired fails if the compose file of one of AwayNotes is back although the container is away. The file is
// somebody's work, and perhaps newer than the retired one, so it is not renamed again.
func StillRetired(note string) error {
	path := strings.TrimSuffix(filepath.Dir(note), AwaySuffix)
	if _, err := os.Lstat(note); err != nil || !Exists(path) {
		return nil //nolint:nilerr // it is not retired
	}
	word := workload.ShellWord
	return errs.New(errs.Conflict, "%s is back, and `docker compose up` would start a second %s on its old volumes", path, filepath.Base(note)).
		WithNext("VERSION_CONTROL=numbered mv -b %s %s; or, if the container runs on no other host, rm %s", word(path), word(path+Retired), word(note))
}
