package inventory

import (
	"maps"
	"os"
	"path"
	"slices"

	"golang.org/x/sys/unix"

	"drover/worker/files/mirror"
)

// extendedSum sums up the ACLs and other extended attributes in a large item. They cost a system call for each file, so a
// listing leaves them out, and each directory's are read when they are first needed after it.
func (inv *Inventory) extendedSum(item Item) (sum uint64) {
	except := PathsOf(item.Except...)
	due := map[*dir]uint64{} // with the number of its listing
	var collect func(d *dir)
	collect = func(d *dir) {
		if d.extendedOf == d.listed {
			sum += d.extended
		} else {
			due[d] = d.listed
		}
		for at, below := range d.dirs {
			if !except.Has(at) {
				collect(below)
			}
		}
	}
	inv.mu.Lock()
	top := inv.top.find(string(item.Path))
	if top != nil {
		collect(top)
	}
	inv.mu.Unlock()
	if top == nil {
		return inv.extendedAt(string(item.Path))
	}

	for d, listed := range due {
		own := inv.extendedAt(d.path)
		entries, _ := os.ReadDir(inv.cfg.Root + d.path) // one that is gone has none
		for _, e := range entries {
			if !e.IsDir() {
				own += inv.extendedAt(path.Join(d.path, e.Name()))
			}
		}
		sum += own
		inv.mu.Lock()
		d.extended, d.extendedOf = own, listed
		inv.mu.Unlock()
	}
	return sum
}

// extendedAt returns a hash of a local file's extended attributes, or 0 if it has none.
func (inv *Inventory) extendedAt(at string) (sum uint64) {
	var st unix.Stat_t
	if size, _ := unix.Llistxattr(inv.cfg.Root+at, nil); size <= 0 || inv.Omits(at) || unix.Lstat(inv.cfg.Root+at, &st) != nil {
		return 0
	}
	a, err := mirror.AttributesAt(unix.AT_FDCWD, inv.cfg.Root+at, &st)
	if err != nil {
		return 0
	}
	for _, name := range slices.Sorted(maps.Keys(a.Extended)) {
		if !mirror.IsHostsLabel(name) {
			sum += hashOf(at + "\x00" + name + "\x00" + string(a.Extended[name]))
		}
	}
	return sum
}
