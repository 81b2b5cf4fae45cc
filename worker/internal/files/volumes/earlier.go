package volumes

import (
	"errors"
	"io/fs"
)

// Earlier holds the first release's fields for a volume that was arriving when the worker was upgraded. That release
// staged files beside their directory, and moved them in when the tree was accepted.
type Earlier struct {
	// Staged is where the files are, "" if they are at Host.
	Staged string `json:"staged,omitempty"`
	// Aside is where the previous content of Host is kept until the tree is accepted.
	Aside string `json:"aside,omitempty"`
}

// At returns the directory in which the volume's files are now.
func (v *Volume) At() string {
	if v.Staged != "" {
		return v.Staged
	}
	return v.Host
}

// Adopt converts the first release's layout to the current one. Mounts follow a renamed directory, so a running tree is
// not affected. Files that cannot be moved stay where they are.
func (v *Volume) Adopt() (err error) {
	switch {
	case v.Aside != "":
		if v.Brought = there(v.Aside); v.Brought { // else nothing was set aside yet, and what stands at Host was always there
			v.SetAside = v.Aside
		}
		v.Aside = ""
	case v.Staged != "" && there(v.Staged):
		next, err := Incoming(v.Volume, nil)
		if err != nil || next.Within {
			return err
		}
		if next.SetAside != "" {
			if err := rename(v.Host, next.SetAside); err != nil {
				return err
			}
		}
		if err := rename(v.Staged, v.Host); err != nil {
			return err
		}
		*v = next
	default:
		v.Staged = ""
	}
	if v.Brought {
		v.Dir, err = identify(v.Host)
		if errors.Is(err, fs.ErrNotExist) {
			err = nil
		}
	}
	return err
}
