package manager

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"drover/internal/durable"
	"drover/internal/errs"
)

// What blocks starts is removed with its container, so `docker compose down` and `up` would start a second copy on the
// old volumes. While a container may run on another host, its compose files are therefore retired: they get a suffix. A
// directory beside each names the containers that are away, and the file returns with the last of them.

// RetireDefinitions retires the container's compose files.
func RetireDefinitions(c Container) error { return retire(c, "") }

// AwaitAbsent retires a compose file until a container comes that has not arrived with the others of its project.
func AwaitAbsent(path, name string) error {
	return retire(Container{Name: name, Definitions: []string{path}}, "It has not come to this host with its project.\n")
}

// HasLeft reports whether a container that is RetiredContainers from a compose file has been on this host, and may have old data here.
func HasLeft(path, name string) bool {
	text, _ := ReadNote(path+AwaySuffix, name) // in doubt it has
	return text == ""
}

// retire retires c's compose files. text is the content of its notes, unless it has them already.
func retire(c Container, text string) (err error) {
	for _, path := range c.Definitions {
		away, note := path+AwaySuffix, filepath.Join(path+AwaySuffix, c.Name)
		inUse := IsLocal(path)
		if !inUse && (!IsLocal(path+Retired) || Exists(note)) {
			continue
		}
		if inUse { // somebody may have renamed it back
			err = errors.Join(err, os.RemoveAll(away))
		}
		err = errors.Join(err, os.MkdirAll(away, 0o755), os.WriteFile(note, []byte(text), 0o644), durable.Sync(away),
			errs.Except(os.Rename(path, path+Retired), fs.ErrNotExist), durable.Sync(filepath.Dir(path)))
	}
	return errs.WrapAs(errs.Failed, err, "keep compose from creating container %s anew", c.Name)
}

// RestoreDefinitions undoes RetireDefinitions, and what pinDefinitions has done at a boot. It replaces no file.
func RestoreDefinitions(c Container) error {
	if unit, _ := pinUnitFiles(c.ID); Exists(unit) {
		if err := os.WriteFile(pinToken(c.ID), nil, 0o644); err != nil {
			return err
		}
	}
	return DropNotes(c.AwayNotes())
}

// DropNotes removes a container's AwayNotes, and restores the compose files for which no other container is away.
func DropNotes(notes []string) error {
	for _, note := range notes {
		if err := errs.Except(os.Remove(note), fs.ErrNotExist); err != nil {
			return err
		}
		if err := restoreDefinition(strings.TrimSuffix(filepath.Dir(note), AwaySuffix)); err != nil {
			return err
		}
	}
	return nil
}

// restoreDefinition gives a retired file its name back, unless a container is still away.
func restoreDefinition(path string) error {
	if errors.Is(unix.Rmdir(path+AwaySuffix), unix.ENOTEMPTY) || Exists(path) {
		return nil
	}
	return errs.Except(os.Rename(path+Retired, path), fs.ErrNotExist)
}

// CurrentPath returns the path of a file, with the suffix Retired if the file is retired.
func CurrentPath(path string) string {
	if !Exists(path) && Exists(path+Retired) {
		return path + Retired
	}
	return path
}

// IsLocal reports whether a file is on a file system that no other host has.
func IsLocal(path string) bool {
	const zfs = 0x2fc12fc1
	var at unix.Statfs_t
	return unix.Statfs(path, &at) == nil && slices.Contains([]int64{
		unix.EXT4_SUPER_MAGIC, unix.XFS_SUPER_MAGIC, unix.BTRFS_SUPER_MAGIC, unix.F2FS_SUPER_MAGIC, zfs, unix.OVERLAYFS_SUPER_MAGIC, unix.TMPFS_MAGIC,
	}, at.Type)
}

// RetiredContainers returns the names of the containers for which a compose file is retired.
func RetiredContainers(path string) (names []string) {
	if CurrentPath(path) == path {
		return nil
	}
	notes, _ := os.ReadDir(path + AwaySuffix) // there may be none
	for _, note := range notes {
		names = append(names, note.Name())
	}
	return names
}
