package api

// Configuration outlines the files from which a host would configure a workload's next reload or start.
type Configuration struct {
	// Own are the files and directories in /etc that are named after its programs, or on their command lines. Others are
	// further files of its package.
	Own    []string `json:"own,omitempty"`
	Others []string `json:"others,omitempty"`
	// Files is what lies there, except in its volumes. Truncated says that there is more.
	Files     []ConfigurationFile `json:"files,omitempty"`
	Truncated bool                `json:"truncated,omitempty"`
	// Unit has its unit, drop-ins and files of variables. Packaged says that a package has installed the unit.
	Unit     []ConfigurationFile `json:"unit,omitempty"`
	Packaged bool                `json:"packaged,omitempty"`
}

// ConfigurationFile is a file or symbolic link of a Configuration.
type ConfigurationFile struct {
	Path string `json:"path"`
	Sum  string `json:"sum,omitempty"` // of its content; "" for a package's file that was removed
	Link bool   `json:"link,omitempty"`
	// Shipped says that it is as its package has installed it.
	Shipped bool `json:"shipped,omitempty"`
}
