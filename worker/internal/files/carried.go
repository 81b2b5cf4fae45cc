package files

// CarriedFile describes a file, directory or link that moves with a tree.
type CarriedFile struct {
	Volume  int    `json:"volume"` // index in Spec.Volumes, -1 for the output directory
	Path    string `json:"path"`
	Mode    uint32 `json:"mode"` // st_mode, type bits included
	UID     int    `json:"uid"`
	GID     int    `json:"gid"`
	Size    int64  `json:"size"`
	Mtime   int64  `json:"mtime"` // ns since 1970
	Link    string `json:"link,omitempty"`
	Deleted bool   `json:"deleted,omitempty"` // the file was removed
}
