package container

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"

	"drover/internal/durable"
	"drover/internal/errs"
)

// A bar goes with its container, so `docker compose down` and `up` would start a second copy on the old volumes. While a
// container may run on another host, its compose files are therefore retired: they get a suffix. A directory beside each
// names the containers that are away, and the file returns with the last of them.

const (
	// Retired is the suffix of a file that would start a second copy on a host that its container has left.
	Retired    = ".moved"
	awaySuffix = Retired + ".away"
)

// RetireDefinitions retires the container's compose files.
func (c Container) RetireDefinitions() (err error) {
	for _, path := range c.Definitions {
		away, note := path+awaySuffix, filepath.Join(path+awaySuffix, c.Name)
		inUse := isLocal(path)
		if !inUse && (!isLocal(path+Retired) || exists(note)) {
			continue
		}
		if inUse { // somebody may have renamed it back
			err = errors.Join(err, os.RemoveAll(away))
		}
		err = errors.Join(err, os.MkdirAll(away, 0o755), os.WriteFile(note, nil, 0o644), durable.Sync(away),
			errs.Except(os.Rename(path, path+Retired), fs.ErrNotExist), durable.Sync(filepath.Dir(path)))
	}
	return errs.WrapAs(errs.Failed, err, "keep compose from creating container %s anew", c.Name)
}

// restoreDefinitions undoes RetireDefinitions, and what pinDefinitions has done at a boot. It replaces no file.
func (c Container) restoreDefinitions() error {
	if unit, _ := pinUnitFiles(c.ID); exists(unit) {
		if err := os.WriteFile(pinToken(c.ID), nil, 0o644); err != nil {
			return err
		}
	}
	for _, path := range c.Definitions {
		if err := errs.Except(os.Remove(filepath.Join(path+awaySuffix, c.Name)), fs.ErrNotExist); err != nil {
			return err
		}
		if errors.Is(unix.Rmdir(path+awaySuffix), unix.ENOTEMPTY) || exists(path) {
			continue
		}
		if err := errs.Except(os.Rename(path+Retired, path), fs.ErrNotExist); err != nil {
			return err
		}
	}
	return nil
}

// pastRetirement returns where a file of the host is now.
func pastRetirement(path string) string {
	if !exists(path) && exists(path+Retired) {
		return path + Retired
	}
	return path
}

func exists(path string) bool {
	_, err := os.Lstat(path)
	return !errors.Is(err, fs.ErrNotExist)
}

// pinUnit retires compose files at each boot, because tmpfiles.d cannot rename. It runs before any ordinary service.
const pinUnit = `# drover keeps restore points of this container. If this host goes down, it may be recovered on another one, so after a
# boot its compose files return only when the cluster has confirmed its owner. If drover is gone, remove this file.
[Unit]
Description=Keep compose from creating the container %[1]s anew
DefaultDependencies=no
After=local-fs.target systemd-tmpfiles-setup.service
Conflicts=shutdown.target
Before=shutdown.target
Before=sysinit.target
ConditionPathExists=!%[2]s
[Service]
Type=oneshot
RemainAfterExit=yes
ExecStart=/bin/sh -c 'for f; do mkdir -p "$$f%[3]s"; touch "$$f%[3]s/$$0"; mv "$$f" "$$f%[4]s" 2>/dev/null; done; true' %[1]s %[5]s
`

func pinToken(id string) string { return "/run/drover-" + id + ".this-boot" }

func pinUnitFiles(id string) (unit, link string) {
	name := "drover-" + id + ".service"
	return "/etc/systemd/system/" + name, "/etc/systemd/system/sysinit.target.wants/" + name
}

// pinUnit returns the unit that retires the container's compose files, "" if it has none.
func (c Container) pinUnit() string {
	var paths []string
	for _, path := range c.Definitions {
		if isLocal(pastRetirement(path)) {
			paths = append(paths, strconv.Quote(strings.NewReplacer("%", "%%", "$", "$$").Replace(path)))
		}
	}
	if len(paths) == 0 {
		return ""
	}
	return fmt.Sprintf(pinUnit, c.Name, pinToken(c.ID), awaySuffix, Retired, strings.Join(paths, " "))
}

// pinDefinitions has each boot retire the container's compose files.
func (c Container) pinDefinitions() error {
	text := []byte(c.pinUnit())
	if len(text) == 0 {
		return nil
	}
	unit, link := pinUnitFiles(c.ID)
	if err := errors.Join(os.WriteFile(pinToken(c.ID), nil, 0o644), os.MkdirAll(filepath.Dir(link), 0o755), durable.ReplaceShared(unit, text, 0o644)); err != nil {
		return err
	}
	return errors.Join(errs.Except(os.Symlink(unit, link), fs.ErrExist), durable.Sync(filepath.Dir(link)), durable.Sync(filepath.Dir(unit)))
}

// isLocal reports whether a file is on a file system that no other host has.
func isLocal(path string) bool {
	const zfs = 0x2fc12fc1
	var at unix.Statfs_t
	return unix.Statfs(path, &at) == nil && slices.Contains([]int64{
		unix.EXT4_SUPER_MAGIC, unix.XFS_SUPER_MAGIC, unix.BTRFS_SUPER_MAGIC, unix.F2FS_SUPER_MAGIC, zfs, unix.OVERLAYFS_SUPER_MAGIC, unix.TMPFS_MAGIC,
	}, at.Type)
}
