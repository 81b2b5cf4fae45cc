package inventory

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"golang.org/x/sys/unix"
)

// Item is a file, or a directory with the local files below it.
type Item struct {
	Path  Path  `json:"path"`
	Class Class `json:"class,omitempty"`
	// Except are the paths below it that do not count.
	Except []Path `json:"except,omitempty"`

	IsDir bool  `json:"dir,omitempty"`
	Names int   `json:"names,omitempty"` // 0 if it has nothing but a package's files
	Files int   `json:"files,omitempty"` // names that are no directories
	Bytes int64 `json:"bytes,omitempty"`
	// Shape is equal on two hosts whose files in it have the same names, sizes and modes.
	Shape uint64 `json:"shape,omitempty"`
	// Modified is the latest mtime of a file, and Touched the latest ctime.
	Modified time.Time `json:"modified,omitzero"`
	Touched  time.Time `json:"-"`
	// IsPackages says that a package has this path. IsGenerated says that packages' scripts seem to have written all its
	// local files.
	IsPackages  bool `json:"of_package,omitempty"`
	IsGenerated bool `json:"generated,omitempty"`
	// Owners are the users other than root who own it or files in it, or the 16 with the lowest numbers.
	Owners []uint32 `json:"-"`
	UID    uint32   `json:"-"` // of a directory

	quickSum uint64
}

// Items returns the items that have changed after a generation, or all for 0, without what except covers. Those in /etc,
// and directories that a package has given to a user, need have no local file.
func (inv *Inventory) Items(since Generation, except Paths) (all []Item) {
	inv.mu.Lock()
	defer inv.mu.Unlock()
	var collect func(d *dir)
	add := func(at string) {
		if item, has := inv.itemLocked(at, except); has && (item.Names > 0 || item.IsDir && len(item.Owners) > 0 || strings.HasPrefix(at, "/etc/")) {
			all = append(all, item)
		}
	}
	collect = func(d *dir) {
		for at, f := range d.files {
			if f.changed > since {
				add(at)
			}
		}
		for at, below := range d.dirs {
			switch {
			case except.Has(at), below.changed <= since:
			case !IsShared(at):
				add(at)
			case len(below.dirs)+len(below.files) == 0 && below.self.names > 0: // an empty home
				add(at)
			default:
				collect(below)
			}
		}
	}
	if inv.rules != nil {
		collect(inv.top)
	}
	slices.SortFunc(all, func(a, b Item) int { return cmp.Compare(a.Path, b.Path) })
	return all
}

// Item returns what is at any path, without what except covers.
func (inv *Inventory) Item(at string, except Paths) (_ Item, has bool) {
	inv.mu.Lock()
	defer inv.mu.Unlock()
	if inv.rules == nil || except.Covers(at) {
		return Item{}, false
	}
	return inv.itemLocked(at, except)
}

func (inv *Inventory) itemLocked(at string, except Paths) (_ Item, has bool) {
	if except.Has(at) {
		return Item{}, false
	}
	item := Item{Path: Path(at), Class: ClassOf(at), Except: except.Below(at)}
	var t tally
	if d := inv.top.find(at); d != nil {
		t, item.IsDir, item.UID = inv.tallyLocked(d, except), true, d.uid
		if d.uid != 0 {
			t.add(tally{owners: []uint32{d.uid}})
		}
	} else if t, has = inv.fileLocked(at); !has {
		return Item{}, false
	}
	if parentOf(at) == "/var/log" && !item.IsDir {
		item.Class = Scratch
	}
	_, item.IsPackages = inv.rules.packages.At(at)
	item.Names, item.Files, item.Bytes, item.Owners, item.quickSum = t.names, t.files, t.bytes, t.owners, t.sum
	item.Shape = t.shape
	if item.IsGenerated = t.edited == 0; t.files > 0 {
		item.Modified, item.Touched = time.Unix(0, t.modified).UTC(), time.Unix(0, t.touched)
	}
	return item, true
}

// fileLocked returns the tally of an entry that is no directory. It is empty for a package's.
func (inv *Inventory) fileLocked(at string) (_ tally, has bool) {
	parent := inv.top.find(parentOf(at))
	if parent == nil {
		return tally{}, false
	}
	if f, has := parent.files[at]; has || IsShared(parent.path) {
		return f.tally, has
	}
	var st unix.Stat_t
	if unix.Lstat(inv.cfg.Root+at, &st) != nil || st.Mode&unix.S_IFMT == unix.S_IFDIR || ClassOf(at) == Identity {
		return tally{}, false
	}
	if inv.isShippedLocked(parent, at) {
		return tally{}, true
	}
	return tallyOf(at, &st, inv.rules.packages), true
}

// tallyLocked adds up a directory without what except covers.
func (inv *Inventory) tallyLocked(d *dir, except Paths) tally {
	if !except.IsAbove(d.path) {
		return d.whole()
	}
	t := d.self
	t.add(d.own)
	for at, below := range d.dirs {
		if !except.Has(at) {
			t.add(inv.tallyLocked(below, except))
		}
	}
	for _, at := range except.Below(d.path) {
		if parentOf(string(at)) == d.path && d.dirs[string(at)] == nil {
			left, _ := inv.fileLocked(string(at))
			t.remove(left)
		}
	}
	return t
}

func (inv *Inventory) isShippedLocked(parent *dir, at string) bool {
	if _, isListed := inv.rules.packages.At(at); isListed {
		return !parent.modified[at]
	}
	return parent.shipped[at]
}

// Omits reports whether a copy of an item leaves a path in it out: the host's identity, other file systems, and what
// packages have installed, except their configuration files.
func (inv *Inventory) Omits(at string) bool {
	inv.mu.Lock()
	defer inv.mu.Unlock()
	parent := inv.top.find(parentOf(at))
	switch {
	case ClassOf(at) == Identity, inv.rules.foreign.Has(at):
		return true
	case parent == nil: // it is new
		return false
	}
	if d := parent.dirs[at]; d != nil {
		return d.whole().names == 0 && IsPackageArea(at)
	}
	f, _ := inv.rules.packages.At(at)
	return !f.Conffile && inv.isShippedLocked(parent, at)
}

// IsLocal reports whether a file is one that no package has installed so, and that is not the host's identity.
func (inv *Inventory) IsLocal(at string) bool {
	inv.mu.Lock()
	defer inv.mu.Unlock()
	parent := inv.top.find(parentOf(at))
	return parent != nil && ClassOf(at) != Identity && !inv.isShippedLocked(parent, at)
}

// Checkpoints returns the directories that hold drover's checkpoints.
func (inv *Inventory) Checkpoints() (all Paths) {
	inv.mu.Lock()
	defer inv.mu.Unlock()
	for d := range inv.checkpoints {
		all.Add(d.path)
	}
	return all
}

// IsForeign reports whether a path is on a file system that is none of the host's own disks, or is hidden.
func (inv *Inventory) IsForeign(at string) bool {
	inv.mu.Lock()
	defer inv.mu.Unlock()
	return inv.rules != nil && inv.rules.foreign.Covers(at)
}

// Conffiles returns the configuration files of packages that are as they were installed, and those that somebody has
// removed.
func (inv *Inventory) Conffiles() (shipped, removed Paths) {
	inv.mu.Lock()
	defer inv.mu.Unlock()
	for _, at := range inv.rules.packages.Conffiles() {
		parent := inv.top.find(parentOf(at))
		switch {
		case ClassOf(at) == Identity:
		case unix.Lstat(inv.cfg.Root+at, &unix.Stat_t{}) != nil:
			removed.Add(at)
		case parent != nil && !parent.modified[at]:
			shipped.Add(at)
		}
	}
	return shipped, removed
}
