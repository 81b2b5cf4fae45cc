package volumes

import (
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"

	"drover/internal/errs"
)

// Link is a symbolic link that drover makes for a volume, in the place of whatever the host has at its path.
type Link struct {
	Path    string `json:"path"`
	Content string `json:"content"`
	Volume  string `json:"volume"`
	// SetAside is where the host's own file is kept meanwhile, or "" if it had none.
	SetAside string `json:"set_aside,omitempty"`
	// Made identifies the link. It is zero until Make has returned.
	Made Identity `json:"made,omitzero"`
}

// PlanLink plans a link. It changes nothing.
func PlanLink(path, content, volume string) Link {
	l := Link{Path: path, Content: content, Volume: volume}
	if info, err := os.Lstat(path); err == nil && info.IsDir() {
		l.SetAside = beside(path, asideName)
	} else if err == nil { // hidden, as for a single file
		l.SetAside = free(filepath.Join(filepath.Dir(path), asideName+"-"+filepath.Base(path)))
	}
	return l
}

// Make sets the host's own file aside, and makes the link durably.
func (l *Link) Make() (err error) {
	if l.SetAside != "" {
		if err := Rename(l.Path, l.SetAside); err != nil {
			return errs.New(errs.Failed, "set %s aside for a link to volume %s: %w", l.Path, l.Volume, err).WithNext("move it away")
		}
	}
	changing()
	if err := in("symlink", l.Path, func(dir int, name string) error { return unix.Symlinkat(l.Content, dir, name) }); err != nil {
		return errs.Wrap(err, "make a link to volume %s", l.Volume)
	}
	if l.Made, err = Identify(l.Path); err != nil {
		return err
	}
	return syncDir(filepath.Dir(l.Path))
}

// PutBack removes the link and restores what was set aside. If somebody has put another file there, both stay. Idempotent.
func (l *Link) PutBack() error {
	content, _ := os.Readlink(l.Path) // it may be none
	if now, err := Identify(l.Path); err == nil && content == l.Content && (l.Made.IsZero() || now.same(l.Made)) {
		changing()
		if err := in("remove", l.Path, func(dir int, name string) error { return unix.Unlinkat(dir, name, 0) }); err != nil {
			return err
		}
	}
	if l.SetAside == "" || !There(l.SetAside) || There(l.Path) {
		return nil
	}
	if err := Rename(l.SetAside, l.Path); err != nil {
		return errs.New(errs.Failed, "put back what was at %s: %w", l.Path, err).WithNext("it is in %s", l.SetAside)
	}
	return syncDir(filepath.Dir(l.Path))
}
