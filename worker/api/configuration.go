package api

// Configuration outlines the files from which a host would configure a workload's next reload or start.
type Configuration struct {
	// Own are the files and directories in /etc that are named after the workload's programs, or appear on their command
	// lines. Others are further files of its package.
	Own    []string `json:"own,omitempty"`
	Others []string `json:"others,omitempty"`
	// Files lists the files under Own and Others, except in the workload's volumes. Truncated is true if the list was
	// cut short.
	Files     []ConfigurationFile `json:"files,omitempty"`
	Truncated bool                `json:"truncated,omitempty"`
	// Unit lists the workload's systemd unit file, drop-ins and environment files. Packaged says that a package has
	// installed the unit.
	Unit     []ConfigurationFile `json:"unit,omitempty"`
	Packaged bool                `json:"packaged,omitempty"`
}

// ConfigurationFile is a file or symbolic link of a Configuration.
type ConfigurationFile struct {
	Path string `json:"path"`
	Sum  string `json:"sum,omitempty"` // of its content; "" for a package's file that was removed
	Link bool   `json:"link,omitempty"`
	// Shipped is true if the file is unchanged since its package installed it.
	Shipped bool `json:"shipped,omitempty"`
}
