package volumes

import (
	"cmp"
	"errors"
	"path/filepath"
)

// RescuePath returns a free path for Rescue, or "" if the volume has no files of its own.
func (v *Volume) RescuePath() string {
	switch {
	case v.Inner:
		return ""
	case v.File:
		return free(v.beside("-"))
	case v.Within:
		return free(filepath.Join(v.Host, asideName))
	}
	return beside(v.Host, asideName)
}

// Rescue moves the files that have arrived into the new directory to, where PutBack does not remove them.
func (v *Volume) Rescue(to string) error {
	if err := cmp.Or(makeHolder(to), mkdir(to)); err != nil {
		return err
	}
	return errors.Join(moveEntries(v.directory(), to, v.Has), syncDir(to), syncDir(filepath.Dir(to)))
}
