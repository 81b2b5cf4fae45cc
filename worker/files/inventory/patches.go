package inventory

// Patches has, by path, the sum that a package has recorded for a file which somebody has edited since. The edit suits
// another host whose package has the same sum. Configuration files are none.
type Patches map[Path]string

// PatchesIn returns the patches in an item. A file for which its package has recorded no sum is none.
func (inv *Inventory) PatchesIn(item Item) (all Patches) {
	packages, except := inv.Packages(), PathsOf(item.Except...)
	for _, at := range inv.modifiedIn(string(item.Path)) {
		f, isPackaged := packages.At(at)
		if !isPackaged || f.Conffile || except.Covers(at) {
			continue
		}
		if sum := f.RecordedSum(at); sum != "" {
			if all == nil {
				all = Patches{}
			}
			all[Path(at)] = sum
		}
	}
	return all
}

// modifiedIn returns the files of packages at or below a path that differ from their package.
func (inv *Inventory) modifiedIn(at string) (all []string) {
	var collect func(d *dir)
	collect = func(d *dir) {
		for file := range d.modified {
			all = append(all, file)
		}
		for _, below := range d.dirs {
			if below.self.names == 0 { // only a package's directory has packages' files
				collect(below)
			}
		}
	}
	inv.mu.Lock()
	defer inv.mu.Unlock()
	if d := inv.top.find(at); d != nil {
		collect(d)
	} else if parent := inv.top.find(parentOf(at)); parent != nil && parent.modified[at] {
		all = append(all, at)
	}
	return all
}
