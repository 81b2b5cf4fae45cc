package api

import "encoding/json"

// Needs is what a workload needs of any host, as its owner finds it.
type Needs struct {
	Workload string `json:"workload"`
	Host     string `json:"host"`           // its owner
	Unit     string `json:"unit,omitempty"` // no other host may start it at boot

	Packages []NeededPackage `json:"packages,omitempty"`
	// Versions are those of Inventory.Packages. No other host may have older ones.
	Versions map[string]string `json:"versions,omitempty"`
	Users    []Account         `json:"users,omitempty"`
	Groups   []Account         `json:"groups,omitempty"`
	Files    []NeededFile      `json:"files,omitempty"`   // in the order in which to copy them
	Locales  []string          `json:"locales,omitempty"` // lines of /etc/locale.gen
	// Daemons are units that must run on each host, such as docker.service.
	Daemons []string `json:"daemons,omitempty"`
	// Notes say what the owner could not find out.
	Notes []string `json:"notes,omitempty"`
}

// HostNeeds is all that a host has installed, whether or not a workload is known to use it. It has the hashes of passwords,
// and may have the passwords of sources, so it is neither stored nor shown.
type HostNeeds struct {
	Host    string `json:"host"`
	Sum     string `json:"sum"`               // its Prepared.Sum
	Release string `json:"release,omitempty"` // the code name of its distribution

	Packages []HostPackage  `json:"packages,omitempty"`
	AptFiles []AptFile      `json:"apt_files,omitempty"`
	Timers   []PackageTimer `json:"timers,omitempty"`
	Accounts []byte         `json:"accounts,omitempty"` // an accounts.Table in JSON
}

// HostPackage is an installed package.
type HostPackage struct {
	Name    string `json:"name"`
	Version string `json:"version"`
	// Chosen says that another host is to have it too, and would not get it merely as a dependency.
	Chosen    bool `json:"chosen,omitempty"`
	Automatic bool `json:"automatic,omitempty"` // as apt-mark says
	Held      bool `json:"held,omitempty"`
}

// AptFile is a list of sources, a keyring, a pin or the like.
type AptFile struct {
	Path    string `json:"path"`
	Mode    uint32 `json:"mode"`
	Content []byte `json:"content"`
}

// PackageTimer is an enabled timer that has come with a package.
type PackageTimer struct {
	Unit    string `json:"unit"`
	Package string `json:"package"`
}

// Prepared says whether a host is in step with those for which it was prepared.
type Prepared struct {
	// Sum changes with the host's own packages, and with the names and numbers of its accounts.
	Sum string `json:"sum"`
	// Workloads and Hosts are those for which an operator has prepared it. Hosts has the Sum of each of which it has got all.
	Workloads []string          `json:"workloads,omitempty"`
	Hosts     map[string]string `json:"hosts,omitempty"`
}

// NeededPackage is a package of Debian's format.
type NeededPackage struct {
	Name string `json:"name"` // "" if the owner has no dpkg
	// For is a file that the package is needed for. A host that has it from elsewhere does not need the package.
	For string `json:"for,omitempty"`
	// ModuleOf is set by a host of protocol.Previous, for a package that this program of the workload could load.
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
	// UIDs, GIDs and Parents are sent by a host of protocol.Previous, and not used.
	UIDs    []int           `json:"uids,omitempty"`
	GIDs    []int           `json:"gids,omitempty"`
	Parents json.RawMessage `json:"parents,omitempty"`
}

// NeededPiece is a part of the stream of a NeededFile.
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
	// Hosts has the workloads' owners, except those of protocol.Previous.
	Hosts []HostNeeds `json:"hosts,omitempty"`
	// Unattended says that no operator has given the order. Nobody gains a login by it.
	Unattended bool `json:"unattended,omitempty"`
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
	Workloads []string    `json:"workloads"` // those that are known to need it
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
	MissingMembership MissingKind = "membership" // only from a host of protocol.Previous
	MissingPackage    MissingKind = "package"
	MissingModule     MissingKind = "module" // likewise: a package with NeededPackage.ModuleOf
	MissingSource     MissingKind = "source" // an AptFile
	MissingHold       MissingKind = "hold"
	MissingTimer      MissingKind = "timer"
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
