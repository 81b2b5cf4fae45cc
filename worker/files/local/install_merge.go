package local

import (
	"maps"
	"slices"
	"time"

	"golang.org/x/sys/unix"

	"drover/worker/files/inventory"
	"drover/worker/host/packages"
)

// installMode says how far a part of the copy prevails over the host's own files.
type installMode int

const (
	// add brings only the files that the host lacks.
	add installMode = iota + 1
	// match is for a part that the host seems to have. It is add, but gives equal files the copy's times.
	match
	// replace also replaces those that differ.
	replace
	// exact also removes the host's other local files, and undoes its edits of packages' settings.
	exact
)

// replaces reports whether a mode changes what the host has.
func (m installMode) replaces() bool { return m >= replace }

// installPart is a file or directory of the copy.
type installPart struct {
	Path string
	Mode installMode
	// Except is neither in the copy, nor changed on the host.
	Except inventory.Paths
	// Shipped are the settings in it that are as a package has installed them. Removed are those that were deleted.
	Shipped, Removed inventory.Paths
	// Patches are those that the copy has in it. No other file of a package is replaced, except for configuration files.
	Patches inventory.Patches
	// IsKnown says that the host's version is an earlier one of the copy's, so that nobody needs it afterwards.
	IsKnown bool
	// IsTaken says that an operator has asked for it. Its patches then replace any version of a package's file.
	IsTaken bool
	// EditsSince, if it is not zero, keeps the files that were written on the host after that time, and after the copy's.
	EditsSince time.Time
}

// MountPoints reports whether a service has something mounted at a path of the host. To remove or replace that would detach
// the mount in the service's namespace. nil means that there are none.
type MountPoints func(at string) bool

func (is MountPoints) has(at string) bool { return is != nil && is(at) }

// Merge is a copy and the host that is to get it.
type Merge struct {
	Copy     string // the directory
	Root     string // prefix of the host's paths
	Packages packages.Files
	Owners   installOwners
	// Untouchable are paths of the host that stay as they are, such as volumes.
	Untouchable  inventory.Paths
	IsMountPoint MountPoints
	// IsReplacement says that the host becomes like the copy's, also in its SSH keys and its rules for sudo.
	IsReplacement bool

	brought      map[string]bool            // by earlier changes, and so to be kept equal in any mode
	broughtTimes map[string]int64           // the mtimes that those got
	linked       map[uint64]map[string]bool // the names of the copy's files that have several, by inode
}

// WithOtherNames adds the other names that installPlan has seen for some of the copy's files.
func (m *Merge) WithOtherNames(paths []string) []string {
	for _, at := range paths {
		if len(m.linked) == 0 {
			break
		}
		if st := statOf(m.Copy + at); st != nil && st.Nlink > 1 {
			paths = slices.AppendSeq(paths, maps.Keys(m.linked[st.Ino]))
		}
	}
	return paths
}

func (m *Merge) noteName(at string, st *unix.Stat_t) {
	if st.Nlink < 2 {
		return
	}
	if m.linked == nil {
		m.linked = map[uint64]map[string]bool{}
	}
	if m.linked[st.Ino] == nil {
		m.linked[st.Ino] = map[string]bool{}
	}
	m.linked[st.Ino][at] = true
}
