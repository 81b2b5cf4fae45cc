package api

// FoundVolume is a directory that belongs to a tree although its user has not named it.
type FoundVolume struct {
	Dir string `json:"dir"`
	// New says that it becomes a volume with the next move: checkpoints and restore points do not hold it yet.
	New     bool `json:"new,omitempty"`
	Written bool `json:"written,omitempty"` // it is new, and the tree has a file in it open for writing
}

// FoundDirs returns the directories of the volumes that were found.
func (i Inventory) FoundDirs() (dirs []string) {
	for _, v := range i.Found {
		dirs = append(dirs, v.Dir)
	}
	return dirs
}
