package api

// Needs is what a workload needs of any host, as its owner finds it.
type Needs struct {
	Workload string `json:"workload"`
	Host     string `json:"host"`           // its owner
	Unit     string `json:"unit,omitempty"` // no other host may start it at boot

	Packages []NeededPackage `json:"packages,omitempty"`
	Users    []Account       `json:"users,omitempty"`
	Groups   []Account       `json:"groups,omitempty"`
	Files    []NeededFile    `json:"files,omitempty"`   // in the order in which to copy them
	Locales  []string        `json:"locales,omitempty"` // lines of /etc/locale.gen
	// Daemons are units that must run on each host, such as docker.service.
	Daemons []string `json:"daemons,omitempty"`
	// Notes say what the owner could not find out.
	Notes []string `json:"notes,omitempty"`
}

// NeededPackage is a package of Debian's format.
type NeededPackage struct {
	Name string `json:"name"` // "" if the owner has no dpkg
	// For is a file that the package is needed for. A host that has it from elsewhere does not need the package.
	For string `json:"for,omitempty"`
	// ModuleOf is set if the workload is not known to use the package, but runs this program, which could load it.
	ModuleOf string `json:"module_of,omitempty"`
}

// Account is a user or a group. It has no password.
type Account struct {
	Name string `json:"name"`
	ID   int    `json:"id"`

	// Only a user has the other fields.
	GID    int      `json:"gid,omitempty"`
	Home   string   `json:"home,omitempty"`
	Shell  string   `json:"shell,omitempty"`
	Groups []string `json:"groups,omitempty"` // the supplementary ones
}

// NeededFile is a file, link or directory that belongs to no package.
type NeededFile struct {
	Path  string `json:"path"`
	Bytes int64  `json:"bytes"`
	// Uses are the paths, at or below Path, that the workload is known to use. A host that has them all needs no copy.
	Uses []string `json:"uses"`
	// Except are paths below Path that are not copied, such as volumes.
	Except []string `json:"except,omitempty"`
	// UIDs and GIDs are the workload's. A copy gives the files of anybody else to root.
	UIDs []int `json:"uids,omitempty"`
	GIDs []int `json:"gids,omitempty"`
	// Parents describes the directories above Path, the nearest first.
	Parents []Permissions `json:"parents,omitempty"`
}

// Permissions are the mode and the owners of a directory.
type Permissions struct {
	Mode uint32 `json:"mode"`
	UID  int    `json:"uid"`
	GID  int    `json:"gid"`
}

// NeededPiece is a part of the tar stream of a NeededFile.
type NeededPiece struct {
	Copy   string      `json:"copy"`           // the same in all pieces of one stream
	File   *NeededFile `json:"file,omitempty"` // only in the first piece
	Offset int64       `json:"offset"`
	Data   []byte      `json:"data,omitempty"`
	Last   bool        `json:"last,omitempty"`
}

// PrepareOrder has a host compare itself with the needs of other hosts' workloads.
type PrepareOrder struct {
	Needs []Needs `json:"needs"`
	// Disable has it keep the workloads' units from starting at boot. Install has it add what is missing, except files.
	Disable bool `json:"disable,omitempty"`
	Install bool `json:"install,omitempty"`
}

// PrepareReport is a step of a PrepareOrder. The last one has the result instead.
type PrepareReport struct {
	Doing string `json:"doing,omitempty"`

	Missing []Missing `json:"missing,omitempty"`
	Notes   []string  `json:"notes,omitempty"`
}

// Missing is one thing that a host lacks.
type Missing struct {
	Kind      MissingKind `json:"kind"`
	Name      string      `json:"name"`
	Detail    string      `json:"detail,omitempty"`
	Workloads []string    `json:"workloads"`
	// ByHand says what somebody has to do on the host. It is empty if drover can do it.
	ByHand string `json:"by_hand,omitempty"`
	// Blocks says that nothing is installed or copied until then.
	Blocks bool `json:"blocks,omitempty"`
}

// MissingKind is a kind of Missing.
type MissingKind string

const (
	MissingGroup      MissingKind = "group"
	MissingUser       MissingKind = "user"
	MissingMembership MissingKind = "membership"
	MissingPackage    MissingKind = "package"
	MissingModule     MissingKind = "module" // a package with NeededPackage.ModuleOf
	MissingLocale     MissingKind = "locale"
	MissingFile       MissingKind = "file"
	MissingDaemon     MissingKind = "daemon"
	MissingDisabling  MissingKind = "disable" // of a workload's unit that the host would start
)

// OwnCopy is a unit that a host would start at boot, although it is none of that host's workloads.
type OwnCopy struct {
	Unit string `json:"unit"` // as it was asked for
	Runs bool   `json:"runs,omitempty"`
}
