package api

// VolumeLink is another path by which a service reaches one of its volumes, because of a symbolic link on its host.
type VolumeLink struct {
	Path string `json:"path"`
	To   string `json:"to"` // the volume's host path, or a path below that
	// Text is the content of the link if Path is one itself, and not just a directory above it.
	Text string `json:"text,omitempty"`
}

// VolumeAccess says who can reach a service's volumes on its host.
type VolumeAccess struct {
	// Paths has the volumes, and the directories above them and above their links.
	Paths map[string]PathAccess `json:"paths,omitempty"`
	// Real has the path without links of each volume whose host path has one.
	Real map[string]string `json:"real,omitempty"`
	// Names are the host's names for the numbers in Paths.
	Names Accounts `json:"names,omitzero"`
	// Owners are the accounts of the service's processes and files. A service with a root of its own has none.
	Owners Accounts `json:"owners,omitzero"`
}

// PathAccess has the owner, mode and ACLs of a file or directory.
type PathAccess struct {
	UID  int    `json:"uid"`
	GID  int    `json:"gid"`
	Mode uint32 `json:"mode"` // with the set-id and sticky bits
	// ACL and DefaultACL are the values of the extended attributes.
	ACL        []byte `json:"acl,omitempty"`
	DefaultACL []byte `json:"default_acl,omitempty"`
}
