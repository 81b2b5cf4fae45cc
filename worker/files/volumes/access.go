package volumes

import (
	"maps"
	"path/filepath"
	"slices"

	"github.com/moby/sys/user"
	"golang.org/x/sys/unix"

	"drover/internal/linux/osfile"
	workerapi "drover/worker/api"
)

// IDs is a set of users and groups.
type IDs struct{ Users, Groups map[int]bool }

// NewIDs returns an empty set.
func NewIDs() IDs { return IDs{map[int]bool{}, map[int]bool{}} }

// Add adds a user and a group.
func (s IDs) Add(uid, gid int) { s.Users[uid], s.Groups[gid] = true, true }

func (s IDs) addAll(p workerapi.PathAccess) {
	s.Add(p.UID, p.GID)
	for _, e := range slices.Concat(parseACL(p.ACL), parseACL(p.DefaultACL)) {
		switch e.tag {
		case namedUser:
			s.Users[e.id] = true
		case namedGroup:
			s.Groups[e.id] = true
		}
	}
}

// AccessHost has a host's users and groups.
type AccessHost struct {
	users  []user.User
	groups []user.Group
}

// AccessHere returns this host's accounts.
func AccessHere() AccessHost {
	users, _ := user.ParsePasswdFile("/etc/passwd") // a host without the files has no names
	groups, _ := user.ParseGroupFile("/etc/group")
	return AccessHost{users, groups}
}

// names returns the names of all numbers. If several accounts have one, the first counts.
func (h AccessHost) names() workerapi.Accounts {
	all := workerapi.Accounts{Users: map[int]string{}, Groups: map[int]string{}}
	for _, u := range slices.Backward(h.users) {
		all.Users[u.Uid] = u.Name
	}
	for _, g := range slices.Backward(h.groups) {
		all.Groups[g.Gid] = g.Name
	}
	return all
}

func (h AccessHost) namesOf(ids IDs) workerapi.Accounts {
	all := h.names()
	maps.DeleteFunc(all.Users, func(id int, _ string) bool { return !ids.Users[id] })
	maps.DeleteFunc(all.Groups, func(id int, _ string) bool { return !ids.Groups[id] })
	return all
}

// Describe records who can reach volumes on this host. links are further paths whose directories another host may have
// to make. owners are the accounts of the service's processes and files.
func (h AccessHost) Describe(volumes, links []string, owners IDs) workerapi.VolumeAccess {
	a := workerapi.VolumeAccess{Paths: map[string]workerapi.PathAccess{}, Real: map[string]string{}, Owners: h.namesOf(owners)}
	var paths []string
	for _, volume := range volumes {
		real := osfile.Follow(volume)
		if real != volume {
			a.Real[volume] = real
		}
		paths = slices.Concat(paths, []string{volume}, above(volume), above(real))
	}
	for _, link := range links {
		paths = append(paths, above(link)...)
	}
	ids := NewIDs()
	for _, path := range slices.Compact(slices.Sorted(slices.Values(paths))) {
		if p, exists := read(path); exists {
			a.Paths[path] = p
			ids.addAll(p)
		}
	}
	a.Names = h.namesOf(ids)
	return a
}

// above returns the directories above a path, outermost first and without the root.
func above(path string) (dirs []string) {
	for dir := filepath.Dir(path); dir != filepath.Dir(dir); dir = filepath.Dir(dir) {
		dirs = append(dirs, dir)
	}
	slices.Reverse(dirs)
	return dirs
}

// read returns the permissions of what a path leads to.
func read(path string) (p workerapi.PathAccess, exists bool) {
	var st unix.Stat_t
	if unix.Stat(path, &st) != nil {
		return p, false
	}
	return workerapi.PathAccess{
		UID: int(st.Uid), GID: int(st.Gid), Mode: st.Mode & 0o7777,
		ACL: attribute(path, aclAttribute), DefaultACL: attribute(path, defaultACLAttribute),
	}, true
}

// attribute returns nil if the file or its file system has no such attribute.
func attribute(path, name string) []byte {
	size, err := unix.Getxattr(path, name, nil)
	if err != nil {
		return nil
	}
	value := make([]byte, size)
	if size, err = unix.Getxattr(path, name, value); err != nil {
		return nil
	}
	return value[:size]
}
