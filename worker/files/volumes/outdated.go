package volumes

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"drover/internal/errs"
	"drover/worker/host/mounts"
)

// outdatedName is the suffix of a directory that holds an outdated copy.
const outdatedName = ".drover-moved"

// Outdated is a host's copy of a volume whose workload runs elsewhere. It is moved out of its path, so that a backup or an
// upload fails instead of using it. MoveOut and PutBack can be interrupted and repeated, and delete no file.
type Outdated struct {
	From string `json:"from"` // the volume, or a directory in it
	Path string `json:"path"` // the directory that has the files
	// File says that From is a single file, whose family is in Path.
	File bool `json:"file,omitempty"`
	// Within says that the directory From stays, and that its entries are in Path.
	Within bool `json:"within,omitempty"`
	// Except are the names in such a directory that stay too.
	Except []string `json:"except,omitempty"`
	// Was is the owner and mode of such a directory, if it is closed to users meanwhile.
	Was Ownership `json:"was,omitzero"`
}

// PlanOutdated plans to move the volume's files out of their path. It changes nothing. The paths in pinned keep their
// places, as do mounts and the keys with which people log in to the host.
func (v *Volume) PlanOutdated(table mounts.Table, pinned []string) ([]Outdated, error) {
	if v.File {
		family, err := v.family()
		if len(family) == 0 {
			return nil, err
		}
		hidden := filepath.Join(filepath.Dir(v.Host), outdatedName+"-"+filepath.Base(v.Host))
		return []Outdated{{From: v.Host, Path: free(hidden), File: true}}, nil
	}
	if !There(v.Host) {
		return nil, nil
	}
	real := mounts.Resolve(v.Host)
	var pins []string
	for _, path := range slices.Concat(pinned, loginKeysIn(real)) {
		pins = append(pins, mounts.Resolve(path))
	}
	for _, m := range table.Under(real) {
		pins = append(pins, m.Mountpoint)
	}
	pins = slices.DeleteFunc(pins, func(pin string) bool { return pin == real || !mounts.Below(real, pin) })
	if m, known := table.At(real); len(pins) > 0 || known && m.Mountpoint == real {
		return planWithin(real, pins)
	}
	return []Outdated{{From: v.Host, Path: beside(v.Host, outdatedName)}}, nil
}

// loginKeysIn returns the .ssh directories of a home, or of the homes in a directory.
func loginKeysIn(dir string) (found []string) {
	homes := []string{dir}
	if dir == "/home" {
		homes, _ = filepath.Glob("/home/*") // the pattern is valid
	}
	for _, home := range homes {
		if _, err := os.Lstat(filepath.Join(home, ".ssh", "authorized_keys")); err == nil {
			found = append(found, filepath.Join(home, ".ssh"))
		}
	}
	return found
}

// planWithin plans to empty a directory entry by entry, except for the pins below it.
func planWithin(dir string, pins []string) (all []Outdated, err error) {
	o := Outdated{From: dir, Path: free(filepath.Join(dir, outdatedName)), Within: true}
	names, err := namesIn(dir)
	if err != nil {
		return nil, err
	}
	for _, name := range names {
		entry := filepath.Join(dir, name)
		if !slices.ContainsFunc(pins, func(pin string) bool { return mounts.Below(entry, pin) }) {
			continue
		}
		o.Except = append(o.Except, name)
		if slices.Contains(pins, entry) {
			continue
		}
		inner, err := planWithin(entry, pins)
		if err != nil {
			return nil, err
		}
		all = append(all, inner...)
	}
	if !slices.ContainsFunc(names, o.takes) {
		return all, nil
	}
	if len(o.Except) == 0 {
		o.Was, err = ownershipOf(dir)
	}
	return append(all, o), err
}

// StayWithin changes the plan for a directory that cannot be renamed, which MoveOut reports as EXDEV.
func (o *Outdated) StayWithin() (err error) {
	o.Within, o.Path = true, free(filepath.Join(o.From, outdatedName))
	o.Was, err = ownershipOf(o.From)
	return err
}

// takes reports whether a name in the directory is part of the copy.
func (o *Outdated) takes(name string) bool {
	if o.File {
		return InFamily(filepath.Base(o.From), name)
	}
	return !Own(name) && !slices.Contains(o.Except, name)
}

// directory returns the directory whose entries move.
func (o *Outdated) directory() string {
	return (&Volume{Host: o.From, File: o.File}).directory()
}

// MoveOut takes the files out of their path.
func (o *Outdated) MoveOut() error {
	if !o.File && !o.Within {
		if There(o.Path) || !There(o.From) {
			return nil
		}
		return errors.Join(Rename(o.From, o.Path), syncDir(filepath.Dir(o.From)))
	}
	if err := errs.Except(mkdir(o.Path), fs.ErrExist); err != nil {
		return err
	}
	if o.Was != (Ownership{}) {
		if err := closeToOthers(o.From); err != nil {
			return err
		}
	}
	return errors.Join(moveEntries(o.directory(), o.Path, o.takes), syncDir(o.Path), syncDir(o.directory()))
}

// Obstacle returns a free path for what has been put in the place of a renamed directory, or "" if PutBack needs none.
func (o *Outdated) Obstacle() string {
	if o.File || o.Within || !There(o.Path) || !There(o.From) {
		return ""
	}
	if names, err := namesIn(o.From); err == nil && len(names) == 0 {
		return ""
	}
	return beside(o.From, asideName)
}

// PutBack undoes MoveOut. An empty directory gives way, such as one that systemd or a package has made since.
func (o *Outdated) PutBack() error {
	if !There(o.Path) {
		return nil
	}
	if !o.File && !o.Within {
		if err := errs.Except(Remove(o.From), unix.ENOENT); err != nil {
			return err
		}
		return errors.Join(Rename(o.Path, o.From), syncDir(filepath.Dir(o.From)))
	}
	if err := moveEntries(o.Path, o.directory(), func(string) bool { return true }); err != nil {
		return err
	}
	if err := errors.Join(o.Was.putOn(o.From), syncDir(o.directory())); err != nil {
		return err
	}
	return Remove(o.Path)
}

// Open opens the directory that has the copy's files.
func (o *Outdated) Open() (*os.File, error) { return openDir(o.Path) }

// MustStay reports whether a host's copy of the volume keeps its path although its workload has left. The host's own
// programs need such paths, and no data is kept there.
func (v *Volume) MustStay() bool {
	real := mounts.Resolve(v.Host)
	in := func(dirs ...string) bool {
		return slices.ContainsFunc(dirs, func(dir string) bool { return mounts.Below(dir, real) })
	}
	isSystem := in("/run", "/dev", "/boot", "/usr") && !strings.HasPrefix(real, "/usr/local/")
	isGeneral := slices.Contains([]string{"/tmp", "/var/tmp", "/var/log", "/var/cache"}, real)
	return isSystem || isGeneral || v.ReadOnly && in("/etc") || v.Found && in("/var/log", "/var/cache")
}
