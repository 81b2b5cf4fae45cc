// Package fstab finds the file systems that a host is set up to mount, and has not mounted. Files that are written in the
// place of one are hidden as soon as it is mounted, at the latest by the next boot. Start with Check.
//
// An entry of /etc/fstab or a mount unit counts whatever its options are: systemd mounts one with noauto for any unit
// that has RequiresMountsFor=, and one with nofail when its disk appears. An automount is triggered, and counts as
// mounted if that succeeds. A bind mount also needs the file system that it is made from.
package fstab

import (
	"path/filepath"
	"slices"
	"strings"

	"github.com/moby/sys/mountinfo"
	"golang.org/x/sys/unix"

	"drover/internal/errs"
	"drover/internal/linux/osfile"
)

// entry is a file system that a host is set up to mount.
type entry struct {
	where string // the mount point
	bound string // the directory that a bind mount shows, or ""
	file  string // that declares it
}

// Table lists the file systems that a host is set up to mount.
type Table []entry

// Read returns this host's Table.
func Read() (Table, error) { return ReadBelow("") }

// ReadBelow is Read for files whose paths have a prefix.
func ReadBelow(root string) (Table, error) {
	listed, err := readFstab(root + "/etc/fstab")
	if err != nil {
		return nil, err
	}
	all := slices.DeleteFunc(slices.Concat(listed, readUnits(root)), func(e entry) bool {
		return !filepath.IsAbs(e.where) || filepath.Clean(e.where) == "/" // swap has no mount point
	})
	if len(all) == 0 {
		return nil, nil
	}
	present, err := mountinfo.GetMounts(nil)
	if err != nil {
		return nil, errs.New(errs.Failed, "list the mounts: %w", err)
	}
	for i, e := range all {
		isPresent := slices.ContainsFunc(present, func(m *mountinfo.Info) bool { return m.Mountpoint == e.where })
		if !isPresent { // else it has no links, and its server may hang
			all[i].where = osfile.Follow(e.where)
		}
	}
	return all, nil
}

// Check is Table.Check for this host.
func Check(path string) error {
	t, err := Read()
	if err != nil {
		return err
	}
	return t.Check(path)
}

// Check fails with errs.Refused if a file system that is not mounted belongs at, above or below a path. The path need
// not exist.
func (t Table) Check(path string) error {
	if len(t) == 0 {
		return nil
	}
	abs, err := filepath.Abs(path)
	if err != nil {
		return err
	}
	e, found := t.unmounted(osfile.Follow(abs))
	if !found {
		return nil
	}
	mount := "mount " + e.where
	if filepath.Ext(e.file) == ".mount" {
		mount = "systemctl start '" + filepath.Base(e.file) + "'"
	}
	return errs.New(errs.Refused, "%s is not mounted, although %s has it: once it is, it hides what was written to %s", e.where, e.file, path).
		WithNext("run `%s` on that host; or, if it is not used any more, remove it there and run `systemctl daemon-reload`", mount)
}

// unmounted returns a file system that is not mounted, and that a path without links depends on.
func (t Table) unmounted(path string) (entry, bool) {
	for i, e := range t {
		if !below(e.where, path) && !below(path, e.where) {
			continue
		}
		if !isMounted(e.where) {
			return e, true
		}
		if e.bound != "" && below(e.where, path) {
			others := slices.Delete(slices.Clone(t), i, i+1)
			if source, found := others.unmounted(osfile.Follow(e.bound + strings.TrimPrefix(path, e.where))); found {
				return source, true
			}
		}
	}
	return entry{}, false
}

func isMounted(dir string) bool {
	var fs unix.Statfs_t
	if err := unix.Statfs(dir, &fs); err != nil || fs.Type == unix.AUTOFS_SUPER_MAGIC { // statfs(2) triggers an automount
		return false
	}
	is, err := mountinfo.Mounted(dir)
	return err == nil && is
}

func below(dir, path string) bool {
	return dir == "/" || path == dir || strings.HasPrefix(path, dir+"/")
}

// newEntry returns the entry for the settings of a mount.
func newEntry(file, what, where, options string) entry {
	e := entry{where: where, file: file}
	isBind := func(option string) bool { return option == "bind" || option == "rbind" }
	if filepath.IsAbs(what) && slices.ContainsFunc(strings.Split(options, ","), isBind) {
		e.bound = what
	}
	return e
}
