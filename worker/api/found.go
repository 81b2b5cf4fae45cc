package api

// FoundVolume is a directory that belongs to a tree although its user has not named it.
type FoundVolume struct {
	Dir string `json:"dir"`
	// New is true if the directory still belongs to the host, and did not arrive with the tree.
	New bool `json:"new,omitempty"`
}

// FoundDirs returns the directories of the volumes that were found.
func (i Inventory) FoundDirs() (dirs []string) {
	for _, v := range i.Found {
		dirs = append(dirs, v.Dir)
	}
	return dirs
}
