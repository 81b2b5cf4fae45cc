package container

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"drover/internal/durable"
	"drover/internal/errs"
	"drover/internal/model/workload"
)

// This file has what keeps a container from being started, as far as it is the same for all managers.

// Files in a manager's directory for a container, which say what Rearm has to do. They go when the container is removed.
const (
	policyNote = "drover-restart-policy"  // of a disarmed container
	healthNote = "drover-health-interval" // of a health check that has no timer yet
)

// writeNote returns when one of them is on the disk.
func writeNote(dir, name, text string) error {
	return durable.Write(filepath.Join(dir, name), []byte(text))
}

// readNote returns its text, "" if there is none.
func readNote(dir, name string) (string, error) {
	b, err := os.ReadFile(filepath.Join(dir, name))
	if errors.Is(err, fs.ErrNotExist) {
		return "", nil
	}
	return string(b), err
}

// restorePolicy sets the restart policy that is noted in a directory, and returns what Rearm does.
func restorePolicy(dir string, stoppedByUser bool, set func(policy string) error) (string, error) {
	policy, err := readNote(dir, policyNote)
	if err != nil || policy == "" {
		return "no", err
	}
	if err := set(policy); err != nil {
		return "", err
	}
	switch policy, _, _ = strings.Cut(policy, ":"); {
	case stoppedByUser:
		policy = "no"
	case policy == "unless-stopped":
		policy = "always"
	}
	return policy, os.Remove(filepath.Join(dir, policyNote))
}

// stillDisarmed fails if a container that is moving has a restart policy.
func stillDisarmed(policy string) error {
	if policy == "" {
		return nil
	}
	return errs.New(errs.Conflict, "the container's restart policy was changed during the move").WithNext("try again")
}

const barText = "drover moves this container, and keeps it from being started a second time until the move is over.\n" +
	"If drover is gone, and the container runs nowhere else, remove this directory.\n"

// barPath returns the path that is a directory while the container is barred.
func (c Container) barPath() string {
	if c.Manager == workload.Docker {
		return filepath.Join(c.Home, dockerBarName)
	}
	return filepath.Join(c.Bundle, barName)
}

func isDir(path string) bool {
	info, err := os.Lstat(path)
	return err == nil && info.IsDir()
}

// pinRules bars a container at each boot, before its manager or anybody else can start it (tmpfiles.d(5)).
const pinRules = `# drover keeps restore points of this container. If this host goes down, it may be recovered on another one, so after a
# boot it starts here only when the cluster has confirmed that. drover start WORKLOAD asks for it.
# If drover is gone, remove this file and the directory that it names.
r!- %[1]s
d! %[1]s 0700
f! %[2]s 0600 - - - see %[3]s
`

func pinFile(id string) string { return "/etc/tmpfiles.d/drover-" + id + ".conf" }

// Pin keeps a container from being started after the host's next boot, until Manager.Rearm.
func Pin(c Container) error {
	if HasPin(c.ID) {
		return nil
	}
	return WritePin(c)
}

// WritePin writes all files of Pin, also those that are there.
func WritePin(c Container) error {
	if err := c.pinDefinitions(); err != nil {
		return err
	}
	if err := os.MkdirAll(filepath.Dir(pinFile(c.ID)), 0o755); err != nil {
		return err
	}
	return durable.ReplaceShared(pinFile(c.ID), []byte(c.pinRules()), 0o644)
}

// pinRules returns the content of the container's pinFile.
func (c Container) pinRules() string {
	quoted := func(path string) string { return strconv.Quote(strings.ReplaceAll(path, "%", "%%")) }
	bar := c.barPath()
	return fmt.Sprintf(pinRules, quoted(bar), quoted(filepath.Join(bar, "README")), pinFile(c.ID))
}

// Unpin undoes Pin.
func Unpin(id string) (err error) {
	unit, link := pinUnitFiles(id)
	for _, file := range []string{link, unit, pinToken(id), pinFile(id)} {
		err = errors.Join(err, errs.Except(os.Remove(file), fs.ErrNotExist))
	}
	return err
}

// HasPin reports whether Pin has taken effect, and Unpin has not.
func HasPin(id string) bool {
	_, err := os.Lstat(pinFile(id))
	return err == nil
}
