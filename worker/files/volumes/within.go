package volumes

import (
	"errors"
	"io/fs"
	"path/filepath"
	"strings"

	"drover/internal/errs"
)

// If a directory cannot be renamed, its content is set aside entry by entry. Two subdirectories show the progress:
//
//	underWay exists   entries are moving in or out of it; nothing has been brought yet, or all of that is removed
//	SetAside exists   all that was there is in it; everything beside it was brought
//	neither           nothing is set aside, and nothing was brought
const underWay = ".drover-setting-aside"

// Own reports whether a top-level name in a volume is not the workload's: drover's own directories, and lost+found.
func Own(name string) bool {
	return name == "lost+found" || name == underWay || strings.HasPrefix(name, asideName) || strings.HasPrefix(name, outdatedName)
}

// underWay returns the path of the temporary directory that holds entries while they are being set aside or put back.
func (v *Volume) underWay() string {
	if v.File {
		return v.beside("~")
	}
	return filepath.Join(v.Host, underWay)
}

// clear moves what the directory holds into SetAside. What was set aside there earlier stays where it is.
func (v *Volume) clear() error {
	moving := v.underWay()
	if There(moving) { // left by a worker whose record was lost
		if err := v.restore(); err != nil {
			return err
		}
	}
	if err := mkdir(moving); err != nil {
		return errs.New(errs.Failed, "set aside what is in volume %s: %w", v.Host, err)
	}
	if !v.File {
		if err := closeToOthers(v.Host); err != nil { // also blocks changes through open descriptors
			return err
		}
	}
	if err := moveEntries(v.directory(), moving, v.Has); err != nil {
		return err
	}
	err := Rename(moving, v.SetAside)
	return errs.WrapAs(errs.Failed, err, "set aside what is in volume %s", v.Host)
}

// restore removes what was brought and moves what is in SetAside back.
func (v *Volume) restore() error {
	moving := v.underWay()
	if !There(moving) {
		if !There(v.SetAside) {
			return nil
		}
		if err := v.removeEntries(); err != nil {
			return err
		}
		if err := Rename(v.SetAside, moving); err != nil {
			return errs.New(errs.Failed, "put back what was in volume %s: %w", v.Host, err)
		}
	}
	if err := moveEntries(moving, v.directory(), func(string) bool { return true }); err != nil {
		return err
	}
	if err := errors.Join(v.Was.putOn(v.Host), syncDir(v.directory())); err != nil {
		return err
	}
	return Remove(moving)
}

// removeEntries removes all that was brought into the directory.
func (v *Volume) removeEntries() error {
	if v.File {
		return v.RemoveFamily()
	}
	names, err := namesIn(v.Host)
	if err != nil {
		return err
	}
	for _, name := range names {
		if Own(name) {
			continue
		}
		if err := RemoveAll(filepath.Join(v.Host, name)); err != nil {
			return err
		}
	}
	return nil
}

// moveEntries renames the entries that which selects from one directory into another. It fails if a name exists there.
func moveEntries(from, to string, which func(name string) bool) error {
	names, err := namesIn(from)
	if err != nil {
		return err
	}
	for _, name := range names {
		if !which(name) {
			continue
		}
		old, fresh := filepath.Join(from, name), filepath.Join(to, name)
		if There(fresh) {
			return errs.New(errs.Conflict, "move %s: %s is there already", old, fresh).WithNext("move one of the two away")
		}
		if err := Rename(old, fresh); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	return nil
}

func namesIn(path string) ([]string, error) {
	d, err := openDir(path)
	if err != nil {
		return nil, err
	}
	defer d.Close()
	return d.Readdirnames(-1)
}
