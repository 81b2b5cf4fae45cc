package local

import (
	"encoding/binary"
	"slices"

	"github.com/moby/sys/user"

	"drover/worker/files/mirror"
)

// installNames are the names of a host's users and groups, by their numbers.
type installNames struct {
	Users  map[int]string `json:"users,omitempty"`
	Groups map[int]string `json:"groups,omitempty"`
}

// readNames reads the names in a host's own files. A directory service gives all hosts the same numbers.
func readNames(root string) installNames {
	n := installNames{Users: map[int]string{}, Groups: map[int]string{}}
	users, _ := user.ParsePasswdFile(root + "/etc/passwd") // a host without the files has no names
	groups, _ := user.ParseGroupFile(root + "/etc/group")
	for _, u := range slices.Backward(users) {
		n.Users[u.Uid] = u.Name
	}
	for _, g := range slices.Backward(groups) {
		n.Groups[g.Gid] = g.Name
	}
	return n
}

// installOwners has the numbers that differ between two hosts. The zero value keeps all.
type installOwners struct{ users, groups map[int]int }

// ownersFor returns how the owners of another host's files are numbered here. A name that this host knows gets its
// number here. Any other keeps its number, unless that is somebody else's: root then gets the file.
func ownersFor(theirs, ours installNames) installOwners {
	return installOwners{renumbered(theirs.Users, ours.Users), renumbered(theirs.Groups, ours.Groups)}
}

func renumbered(theirs, ours map[int]string) map[int]int {
	byName, to := map[string]int{}, map[int]int{}
	for id, name := range ours {
		byName[name] = id
	}
	for id, name := range theirs {
		if own, isKnown := byName[name]; isKnown && own != id {
			to[id] = own
		} else if !isKnown && ours[id] != "" {
			to[id] = 0
		}
	}
	return to
}

func numberIn(to map[int]int, id int) int {
	if own, differs := to[id]; differs {
		return own
	}
	return id
}

// translate changes the owner, the group and the ACLs of a file to this host's numbers.
func (o installOwners) translate(a *mirror.Attributes) {
	const setIDs = 0o6000
	uid, gid := numberIn(o.users, a.UID), numberIn(o.groups, a.GID)
	if uid == 0 && a.UID != 0 || gid == 0 && a.GID != 0 {
		a.Mode &^= setIDs // it must not run as root
	}
	a.UID, a.GID = uid, gid
	for _, name := range []string{"system.posix_acl_access", "system.posix_acl_default"} {
		// See struct posix_acl_xattr_entry.
		const header, entry, userTag, groupTag = 4, 8, 2, 8
		acl := a.Extended[name]
		for at := header; at+entry <= len(acl); at += entry {
			to := map[uint16]map[int]int{userTag: o.users, groupTag: o.groups}[binary.LittleEndian.Uint16(acl[at:])]
			id := numberIn(to, int(binary.LittleEndian.Uint32(acl[at+4:])))
			binary.LittleEndian.PutUint32(acl[at+4:], uint32(id)) //nolint:gosec // it was one
		}
	}
}
