package inventory

import (
	"maps"
	"slices"

	"golang.org/x/sys/unix"

	"drover/worker/files/mirror"
	"drover/worker/host/packages"
)

// Adjustment has the attributes of a package's file or directory, which somebody may have set, as with setcap or chown.
// dpkg records none.
type Adjustment struct {
	Path Path `json:"path"`
	mirror.Attributes
	// ByScript says that they were set while dpkg was at work, and so may suit only this version of the file.
	ByScript bool `json:"by_script,omitempty"`
}

// isUsual reports whether a file has the owner and the mode that most files of packages have.
func isUsual(st *unix.Stat_t) bool {
	mode := st.Mode &^ unix.S_IFMT
	return st.Uid == 0 && st.Gid == 0 && (mode == 0o755 || mode == 0o644 && st.Mode&unix.S_IFMT == unix.S_IFREG)
}

// noteAdjusted adds a file that is as its package has it to l.adjusted, if its inode has changed since.
func (l *listing) noteAdjusted(root, at string, f packages.File, st *unix.Stat_t) {
	if st.Mode&unix.S_IFMT != unix.S_IFREG || !f.IsTouched(st) {
		return
	}
	isStriking := f.Conffile || !isUsual(st)
	if !isStriking && st.Mode&0o111 != 0 {
		_, err := unix.Lgetxattr(root+at, "security.capability", nil)
		isStriking = err == nil
	}
	put(&l.adjusted, at, isStriking)
}

// maxPlain is how many files with usual attributes may count as adjusted. More have been touched by a copy of the system.
const maxPlain = 200

// Adjustments returns those outside except, in the order of their paths.
func (inv *Inventory) Adjustments(except Paths) (all []Adjustment) {
	found, plain := map[string]bool{}, 0
	var collect func(d *dir)
	collect = func(d *dir) {
		for at, isStriking := range d.adjusted {
			if found[at] = isStriking; !isStriking {
				plain++
			}
		}
		for at, below := range d.dirs {
			if below.self.names == 0 && !except.Has(at) { // only a package's directory has packages' files
				collect(below)
			}
		}
	}
	inv.mu.Lock()
	collect(inv.top)
	inv.mu.Unlock()

	maps.DeleteFunc(found, func(at string, isStriking bool) bool { return !isStriking && plain > maxPlain || except.Covers(at) })
	packages := inv.Packages()
	for _, at := range slices.Sorted(maps.Keys(found)) {
		var st unix.Stat_t
		if unix.Lstat(inv.cfg.Root+at, &st) != nil {
			continue
		}
		if a, err := mirror.AttributesAt(unix.AT_FDCWD, inv.cfg.Root+at, &st); err == nil {
			a.Atime = 0
			all = append(all, Adjustment{Path(at), *a, st.Mode&unix.S_IFMT == unix.S_IFREG && packages.WasInstalling(st.Ctim.Nano())})
		}
	}
	return all
}
