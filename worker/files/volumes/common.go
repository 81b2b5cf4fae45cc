package volumes

import (
	"path/filepath"
	"slices"

	"drover/internal/model/migration"
	"drover/internal/model/workload"
	"drover/worker/host/mounts"
)

// Member is a workload of a set, with the directories that it takes along.
type Member struct {
	Name      string       `json:"name"`
	Migration migration.ID `json:"migration"`
	Dirs      []string     `json:"dirs,omitempty"`
}

// MemberOf describes a workload in a migration.
func MemberOf(s workload.Spec, id migration.ID) Member {
	m := Member{Name: s.Name, Migration: id}
	if dir := s.Traits().SetDirectory; dir != "" {
		m.Dirs = []string{dir}
	}
	for _, v := range s.Volumes {
		if !v.Shared {
			m.Dirs = append(m.Dirs, filepath.Clean(v.Host))
		}
	}
	return m
}

// Common describes the volumes that a workload has in common with other members of its set, which move together with
// it. Their volumes are treated as those of one workload: the outermost sets aside what the target has, and each file
// is sent by the innermost. Of several members with the same directory, the first by name does both.
//
// Paths are compared as text, so that both hosts come to the same result. A nil Common has nothing in common.
type Common struct {
	Set   migration.ID `json:"set"` // the smallest ID among the set's migrations
	Own   Member       `json:"own"`
	Mates []Member     `json:"mates"` // the other members
	// Ready says that the target has made the outermost of the workload's directories, and the other members'
	// directories in them.
	Ready bool `json:"ready,omitempty"`
}

// NewCommon returns what own has in common with the other members of its set, or nil if their volumes do not overlap.
func NewCommon(own Member, others []Member) *Common {
	c := &Common{Set: own.Migration, Own: own}
	for _, m := range others {
		if c.Set = min(c.Set, m.Migration); slices.ContainsFunc(own.Dirs, m.meets) {
			c.Mates = append(c.Mates, m)
		}
	}
	if len(c.Mates) == 0 {
		return nil
	}
	return c
}

// Nested reports whether two directories are the same, or one lies in the other.
func Nested(a, b string) bool { return mounts.Below(a, b) || mounts.Below(b, a) }

func (m Member) meets(dir string) bool {
	return slices.ContainsFunc(m.Dirs, func(own string) bool { return Nested(own, dir) })
}

func (c *Common) any(is func(member, dir string) bool) bool {
	return c != nil && slices.ContainsFunc(c.Mates, func(m Member) bool {
		return slices.ContainsFunc(m.Dirs, func(dir string) bool { return is(m.Name, dir) })
	})
}

// Shares reports whether another member has dir as a volume, or a directory in it or above it.
func (c *Common) Shares(dir string) bool {
	return c.any(func(_, theirs string) bool { return Nested(theirs, filepath.Clean(dir)) })
}

// SentByOther reports whether another member sends the files of a directory.
func (c *Common) SentByOther(dir string) bool {
	return c.any(func(member, theirs string) bool { return theirs == filepath.Clean(dir) && member < c.Own.Name })
}

// Awaits reports whether another member makes a directory on the target.
func (c *Common) Awaits(dir string) bool {
	dir = filepath.Clean(dir)
	return c.SentByOther(dir) || c.any(func(_, theirs string) bool { return theirs != dir && mounts.Below(theirs, dir) })
}

// Inside returns the directories of all members that lie in dir, relative to it.
func (c *Common) Inside(dir string) (paths []string) {
	if c == nil {
		return nil
	}
	for _, m := range append([]Member{c.Own}, c.Mates...) {
		for _, inner := range m.Dirs {
			if path, err := filepath.Rel(dir, inner); err == nil && path != "." && filepath.IsLocal(path) {
				paths = append(paths, path)
			}
		}
	}
	return paths
}

// Has reports whether a workload is one of the other members, and still in the migration id.
func (c *Common) Has(name string, id migration.ID) bool {
	return c != nil && slices.ContainsFunc(c.Mates, func(m Member) bool { return m.Name == name && m.Migration == id })
}
