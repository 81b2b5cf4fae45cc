package volumes

import (
	"cmp"
	"os"
	"slices"

	"golang.org/x/sys/unix"

	"drover/internal/errs"
	"drover/internal/linux/osfile"
	"drover/worker/host/mounts"
)

// A service that finds an empty directory in the place of its data starts afresh, and its clients write to a new
// database. That happens if a disk has not come up, or has been mounted over the data. An empty directory is therefore
// accepted only if it is the very one that had the data. Another one that has files is accepted too: an administrator has
// restored a backup, or copied the data to a new disk.

// NoteData records which directory has the volume's files now, and on which mount. table is the host's.
func (v *Volume) NoteData(table mounts.Table) {
	real := osfile.Follow(v.Host)
	m, known := table.At(real)
	id, err := identityOf(unix.AT_FDCWD, real)
	if err == nil && known && m.FSType != "tmpfs" && !v.File && !v.Shared {
		v.Data, v.On = id, m.Mountpoint
	}
}

// DataIdentity returns the identity of the directory with the volume's data. It is zero if that is unknown, or if the
// host may remove the directory as a matter of course.
func (v *Volume) DataIdentity() Identity {
	in := func(dirs ...string) bool {
		return slices.ContainsFunc(dirs, func(dir string) bool { return mounts.Below(dir, v.Host) })
	}
	if v.File || v.On == "" || in("/run", "/tmp", "/var/tmp") || v.Found && in("/var/cache", "/var/log") {
		return Identity{}
	}
	return cmp.Or(v.Data, v.Dir) // release 0.4.0 has recorded only the latter
}

// IsDataInPlace reports whether the directory of DataIdentity is at the volume's path, or none is known.
func (v *Volume) IsDataInPlace() bool { return v.isInPlace(v.DataIdentity()) }

func (v *Volume) isInPlace(want Identity) bool {
	if want.IsZero() {
		return true
	}
	now, err := identityOf(unix.AT_FDCWD, osfile.Follow(v.Host))
	return err == nil && now.same(want)
}

// CheckData fails with errs.Refused if the volume is missing, or an empty directory stands in its place.
func (v *Volume) CheckData() error { return v.checkDataOf(v.DataIdentity()) }

func (v *Volume) checkDataOf(want Identity) error {
	if v.isInPlace(want) || hasFiles(v.Host) {
		return nil
	}
	return errs.New(errs.Refused, "its volume %s is missing, or an empty directory is in its place; its data was on the file system at %s", v.Host, v.On).
		WithNext("mount that, or unmount what covers it; to start without its files, make that directory with a file in it")
}

func hasFiles(dir string) bool {
	d, err := os.OpenFile(dir, os.O_RDONLY|unix.O_DIRECTORY, 0)
	if err != nil {
		return false
	}
	defer d.Close()
	const enough = 64                  // more than drover's own names
	names, _ := d.Readdirnames(enough) // what cannot be read has none
	return slices.ContainsFunc(names, func(name string) bool { return !Own(name) })
}
