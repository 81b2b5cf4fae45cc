package inventory

import (
	"time"

	"drover/worker/host/packages"
)

// dir is a directory as it was last listed. The Inventory's lock guards all but path and parent.
type dir struct {
	path   string
	parent *dir
	id     inode
	handle handle
	self   tally // the directory itself; empty if it is a package's
	uid    uint32

	dirs map[string]*dir // by path
	// own sums up its other local entries. files has each of them by path, but only in a shared directory.
	own   tally
	files map[string]file
	// shipped are the paths of its other entries that count as a package's although dpkg does not list them, and modified
	// those that dpkg lists and that are local.
	shipped, modified map[string]bool
	// adjusted are the entries of packages whose attributes somebody may have set: true for those that show it.
	adjusted map[string]bool
	// extended sums up its extended attributes and its files', as of the listing extendedOf.
	extended, extendedOf uint64
	// version differs after any change of its entries.
	version uint64

	// events counts the reasons to list it again, and listed is that count when its last listing began.
	events, listed uint64
	hasStale       bool // it or a directory below it may be stale
	polled         int  // see pollLocked
	changed        Generation
	total          *tally // of all in and below it; nil if that must be added up again

	// While reports of opened files are off, mutedUntil is not zero. mutedFiles are those of a shared directory, which are
	// switched off one by one.
	mutedUntil time.Time
	mutedFor   time.Duration
	mutedFiles []string
}

// file is an entry of a shared directory that is no directory.
type file struct {
	tally
	version uint64
	changed Generation
}

type inode struct{ device, number uint64 }

func (d *dir) isStale() bool { return d.events != d.listed }

func (d *dir) markStale() {
	d.events++
	for ; d != nil && !d.hasStale; d = d.parent {
		d.hasStale = true
	}
}

func (d *dir) markAllStale() {
	d.markStale()
	for _, below := range d.dirs {
		below.markAllStale()
	}
}

// markPackagedStale makes the directories stale in which packages have or had files.
func (d *dir) markPackagedStale(was, now packages.Files) {
	d.markStale()
	for _, below := range d.dirs {
		_, before := was.At(below.path)
		_, after := now.At(below.path)
		if before || after {
			below.markPackagedStale(was, now)
		}
	}
}

// leadingToStale returns the directories in d that may be stale, or have such a one below them.
func (d *dir) leadingToStale() (all []*dir) {
	for _, below := range d.dirs {
		if d.hasStale && below.hasStale {
			all = append(all, below)
		}
	}
	return all
}

// settle clears hasStale where it is no longer true, outside skip.
func (d *dir) settle(skip Paths) {
	if skip.Has(d.path) {
		return
	}
	hasStale := d.isStale()
	for _, below := range d.leadingToStale() {
		below.settle(skip)
		hasStale = hasStale || below.hasStale
	}
	d.hasStale = hasStale
}

// find returns the directory at an absolute path below the top directory d, or nil.
func (d *dir) find(at string) *dir {
	if at == "/" {
		return d
	}
	if parent := d.find(parentOf(at)); parent != nil {
		return parent.dirs[at]
	}
	return nil
}

// noteChange records that something in d has changed.
func (d *dir) noteChange(now Generation) {
	for ; d != nil; d = d.parent {
		d.changed, d.total = now, nil
	}
}

// isAttached reports whether d is still in the tree.
func (d *dir) isAttached() bool {
	return d.parent == nil || d.parent.dirs[d.path] == d && d.parent.isAttached()
}
