package local

import (
	"path/filepath"
	"strings"

	"golang.org/x/sys/unix"

	"drover/worker/files/inventory"
	"drover/worker/host/packages"
)

// isLinkToVolume reports whether the host has a link at a path by which a service may reach its data. Whatever took its place
// would be taken for that data.
func (w *planner) isLinkToVolume(p pair) bool {
	if p.ours == nil || p.ours.Mode&unix.S_IFMT != unix.S_IFLNK || !leadsTo(w.Root, p.onHost, w.Untouchable) {
		return false
	}
	return p.theirs == nil || p.theirs.Mode&unix.S_IFMT != unix.S_IFLNK || w.Mode != exact
}

// leadsTo reports whether a path leads through a symbolic link to one of some directories, or to one above it.
func leadsTo(root, at string, dirs inventory.Paths) bool {
	real, err := filepath.EvalSymlinks(root + at)
	real = strings.TrimPrefix(real, root)
	return err == nil && real != at && (dirs.Has(real) || dirs.IsAbove(real))
}

func (w *planner) mode(p pair) installMode {
	if w.brought[p.at] {
		return exact
	}
	return w.Mode
}

func (w *planner) isShipped(p pair) bool {
	return inventory.IsShipped(w.Packages, w.Root, p.onHost, p.ours)
}

// isEdited reports whether somebody has written the host's file after installPart.EditsSince, and after the copy's.
func (w *planner) isEdited(p pair) bool {
	modified := p.ours.Mtim.Nano()
	switch {
	case w.EditsSince.IsZero(), modified <= w.EditsSince.UnixNano(), p.theirs != nil && modified <= p.theirs.Mtim.Nano():
		return false
	case w.brought[p.at]:
		return modified != w.broughtTimes[p.at]
	}
	return !w.Packages.WasInstalling(modified)
}

// packaged returns the package's file at a path of the host, unless it is a configuration file.
func (w *planner) packaged(p pair) (packages.File, bool) {
	f, has := w.Packages.At(p.onHost)
	return f, has && !f.Conffile
}

// mayReplace reports whether a mode lets the copy's file take the place of the host's, which differs.
func (w *planner) mayReplace(p pair, mode installMode) bool {
	f, isPackages := w.packaged(p)
	if w.IsMountPoint.has(p.onHost) {
		return false
	}
	if !isPackages {
		return mode.replaces() && !w.isEdited(p)
	}
	base := w.Patches[inventory.Path(p.at)]
	switch {
	case base == "":
		return false
	case w.IsTaken:
		return !w.isEdited(p)
	case base != f.RecordedSum(p.onHost):
		return false
	case w.isShipped(p): // a host's own services may use the package too
		return w.IsReplacement
	case w.IsKnown, w.brought[p.at]:
		return mode.replaces() || w.IsReplacement
	}
	return w.IsReplacement && !w.isEdited(p)
}
