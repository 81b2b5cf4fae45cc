package api

// FoundVolume is a directory that belongs to a tree although its user has not named it.
type FoundVolume struct {
	Dir string `json:"dir"`
	// New says that the directory is still the host's: it has not come here with the tree.
	New bool `json:"new,omitempty"`
}

// FoundDirs returns the directories of the volumes that were found.
func (i Inventory) FoundDirs() (dirs []string) {
	for _, v := range i.Found {
		dirs = append(dirs, v.Dir)
	}
	return dirs
}
