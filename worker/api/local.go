package api

import (
	"crypto/sha256"
	"fmt"
	"time"
)

// LocalState is what a host has beyond a fresh installation of its packages.
type LocalState struct {
	Host  string      `json:"host"`
	Items []LocalItem `json:"items"`
}

// LocalQuery asks a host for its LocalState.
type LocalQuery struct {
	// Paths asks for the files at these paths instead of the host's own items. Those that have nothing, and no history, are left out.
	Paths []string `json:"paths,omitempty"`
	// Except has the LocalItem.Except of all those.
	Except []string `json:"except,omitempty"`
}

// LocalItem is one part of a host's local state.
type LocalItem struct {
	Kind LocalKind `json:"kind"`
	// Name is the absolute path of a file or directory, or the name of anything else.
	Name string `json:"name"`
	Fate Fate   `json:"fate"`
	// Services are the workloads and other units that claim it, and Why says by what, as in "nginx changes it".
	Services []string `json:"services,omitempty"`
	Why      string   `json:"why,omitempty"`

	// Bytes and Files count what no package has installed so. Changed is the latest modification among that.
	Bytes   int64     `json:"bytes,omitempty"`
	Files   int       `json:"files,omitempty"`
	Changed time.Time `json:"changed,omitzero"`
	// Sum is equal on two hosts that have the same. Earlier has the sums of the versions that this one comes from, the
	// latest first.
	Sum     string   `json:"sum,omitempty"`
	Earlier []string `json:"earlier,omitempty"`
	// Except are the paths below a directory that do not count, such as volumes.
	Except []string `json:"except,omitempty"`
}

// LocalKind is a kind of LocalItem.
type LocalKind string

const (
	LocalFile    LocalKind = "file" // or a directory
	LocalPackage LocalKind = "package"
	LocalAccount LocalKind = "account"
	LocalUnit    LocalKind = "unit"
	LocalJob     LocalKind = "job"
)

// Fate says what becomes of a LocalItem when services leave its host.
type Fate string

const (
	Identity  Fate = "identity"  // it is the host's own, and never moves
	Follows   Fate = "follows"   // it goes with the services that claim it
	Left      Fate = "left"      // an operator has decided that it stays
	Unclaimed Fate = "unclaimed" // it comes along with any service that could read it
	Undecided Fate = "undecided" // it is unclaimed, and too large to come along unasked
	Outdated  Fate = "outdated"  // a service has left it behind, and has its present data elsewhere
)

// LocalDecisions are an operator's decisions about the paths of one host. Each holds for all below its path, and the
// longest path counts.
type LocalDecisions struct {
	// Stay never leaves the host, and need not exist elsewhere when the host is removed.
	Stay []string `json:"stay,omitempty"`
	// Take comes along whatever its size, and replaces what a target has of its own.
	Take []string `json:"take,omitempty"`
}

// Sum is equal for equal decisions, and "" for none.
func (d LocalDecisions) Sum() string {
	if len(d.Stay)+len(d.Take) == 0 {
		return ""
	}
	sum := sha256.Sum256(fmt.Appendf(nil, "%q %q", d.Stay, d.Take))
	return fmt.Sprintf("%x", sum[:8])
}
