package manager

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"drover/internal/model/workload"
)

// NamedVolume is a named volume as docker and podman describe it.
type NamedVolume struct {
	Driver, Mountpoint string
	Labels, Options    map[string]string
}

// IsPlain reports whether the volume is an ordinary directory of this host.
func (v NamedVolume) IsPlain() bool { return v.Driver == "local" && len(v.Options) == 0 }

// AddVolume adds a named volume to the report, or refuses it if it is no ordinary directory.
func (e *Inspection) AddVolume(name string, v NamedVolume) {
	switch {
	case !v.IsPlain():
		e.Refuse("mount it on the hosts, and give the container that directory", "volume %s has a driver or options", name)
	case !slices.Contains(e.Report.Volumes, v.Mountpoint):
		e.Report.Volumes = append(e.Report.Volumes, v.Mountpoint)
		slices.Sort(e.Report.Volumes)
		e.Note("", "volume %s moves along", name)
	}
}

// KeepVolumes puts the volumes that have come to this host with the container at the beginning of the report's, even if
// it mounts them no more: no other host has their files, and the two hosts of a move know a volume by its position.
func (e *Inspection) KeepVolumes() {
	kept := slices.DeleteFunc(e.Spec.Found(), func(dir string) bool { return !Exists(dir) })
	e.Report.Volumes = slices.Concat(kept, slices.DeleteFunc(slices.Clone(e.Report.Volumes), func(dir string) bool { return slices.Contains(kept, dir) }))
}

// VolumeLookup returns a named volume of this host, and the name of a container that uses it, or "". It fails with
// errs.NotFound if there is no such volume.
type VolumeLookup func(name string) (v NamedVolume, user string, err error)

// VolumesFree refuses the named volumes of an incoming container that this host cannot receive. root is the directory in
// which the manager keeps its volumes.
func VolumesFree(manager, root string, spec workload.Spec, lookup VolumeLookup) (found Findings, err error) {
	for _, dir := range spec.NamedVolumes() {
		name := workload.VolumeName(dir)
		switch v, user, err := lookup(name); {
		case dir != filepath.Join(root, name, "_data"):
			found.Refuse("set "+manager+" up alike on both hosts", "%s keeps no volume at %s here", manager, dir)
		case IsMissing(err):
		case err != nil:
			return nil, err
		case user != "":
			found.Refuse("remove that, or choose another target", "volume %s belongs to container %s here", name, user)
		case !v.IsPlain():
			found.Refuse("remove it, or choose another target", "volume %s has a driver or options here", name)
		}
	}
	return found, nil
}

// MissingVolumes returns the names of an incoming container's named volumes that this host does not have.
func MissingVolumes(spec workload.Spec) (names []string) {
	for _, dir := range spec.NamedVolumes() {
		if _, err := os.Lstat(filepath.Dir(dir)); errors.Is(err, fs.ErrNotExist) {
			names = append(names, workload.VolumeName(dir))
		}
	}
	return names
}
