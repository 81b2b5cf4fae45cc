package api

// Root is the root file system of a tree that was started with one.
type Root struct {
	Bytes int64 `json:"bytes"` // disk usage
}

// Wanted lists what a target requests from its source besides volumes and output.
type Wanted struct {
	Programs []string `json:"programs,omitempty"` // paths that differ or are missing there
	Root     bool     `json:"root,omitempty"`
}
