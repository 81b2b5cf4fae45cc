package inventory

// Patches has, by path, the sum that a package has recorded for a file which somebody has edited since. The edit suits
// another host whose package has the same sum. Configuration files are none.
type Patches map[Path]string

// Patches returns all of the host's.
func (inv *Inventory) Patches() (all Patches) {
	var edited []string
	var collect func(d *dir)
	collect = func(d *dir) {
		for at := range d.modified {
			edited = append(edited, at)
		}
		for _, below := range d.dirs {
			if below.self.names == 0 { // only a package's directory has packages' files
				collect(below)
			}
		}
	}
	inv.mu.Lock()
	collect(inv.top)
	inv.mu.Unlock()

	packages := inv.Packages()
	for _, at := range edited {
		if f, has := packages.At(at); has && !f.Conffile {
			if all == nil {
				all = Patches{}
			}
			all[Path(at)] = f.RecordedSum(at)
		}
	}
	return all
}
