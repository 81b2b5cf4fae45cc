package volumes

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strconv"

	"github.com/moby/sys/user"

	"drover/internal/errs"
	"drover/internal/linux/osfile"
	workerapi "drover/worker/api"
)

// Nobody is the number of the user and the group without rights, whose names differ between distributions.
const Nobody = 65534

// unknown is a number that no file has.
const unknown = -1

// isTaken reports whether a number is one account's in from, and another's in here.
func isTaken(id int, from, here map[int]string) bool {
	return id != 0 && id != Nobody && from[id] != "" && here[id] != "" && from[id] != here[id]
}

// CheckOwners fails with errs.Refused if a number of a service's accounts is another account's on this host.
func (h AccessHost) CheckOwners(from workerapi.VolumeAccess) error {
	here := h.names()
	check := func(kind string, from, here map[int]string) error {
		for _, id := range slices.Sorted(maps.Keys(from)) {
			if isTaken(id, from, here) {
				return errs.New(errs.Refused, "the service's %s %s has the number %d, which is %s's on this host, who would get its files", kind, from[id], id, here[id]).
					WithNext("choose another host, or give %s another number", here[id])
			}
		}
		return nil
	}
	return cmp.Or(check("user", from.Owners.Users, here.Users), check("group", from.Owners.Groups, here.Groups))
}

// ForParent returns the permissions for a directory that this host lacks above a volume or a link: those on the source.
// Root takes the place of an account whose number is another's here.
func (h AccessHost) ForParent(from workerapi.VolumeAccess, dir string) workerapi.PathAccess {
	p, known := from.Paths[dir]
	if !known { // release 0.4.0 has stored none
		return workerapi.PathAccess{Mode: 0o755}
	}
	here := h.names()
	if isTaken(p.UID, from.Names.Users, here.Users) {
		p.UID = 0
	}
	if isTaken(p.GID, from.Names.Groups, here.Groups) {
		p.GID = 0
	}
	foreign := func(e aclEntry) bool {
		return e.tag == namedUser && isTaken(e.id, from.Names.Users, here.Users) || e.tag == namedGroup && isTaken(e.id, from.Names.Groups, here.Groups)
	}
	p.ACL, p.DefaultACL = without(p.ACL, foreign), without(p.DefaultACL, foreign)
	return p
}

// parent is a directory above a volume.
type parent struct {
	path string
	workerapi.PathAccess
}

// CheckParents fails with errs.Refused if the directories above a volume on this host would let somebody read it whom
// those on its source have kept out. With byPath, which says that the service opens the volume by its host path, it also
// fails if they would keep the volume's owner out.
func (h AccessHost) CheckParents(from workerapi.VolumeAccess, volume string, byPath bool) error {
	own, known := from.Paths[volume]
	if !known {
		return nil
	}
	var there []parent
	for _, dir := range above(cmp.Or(from.Real[volume], volume)) {
		there = append(there, parent{dir, from.Paths[dir]})
	}
	here := h.parentsHere(from, volume)
	for _, who := range h.people() {
		closed, wasKeptOut := h.onSource(from, who).stoppedBy(there)
		if _, isKeptOut := who.stoppedBy(here); wasKeptOut && !isKeptOut && who.uid != own.UID && who.may(own, mayRead|maySearch) {
			return errs.New(errs.Refused, "%s could read volume %s on this host; on its former host, %s prevents that", who.name, volume, closed.path).
				WithNext("close a directory above it here, as %s is there (%s), or close the volume itself with chmod", closed.path, closed.describe(from.Names))
		}
	}
	if !byPath || own.UID == 0 {
		return nil
	}
	owner := person{uid: own.UID, groups: []int{own.GID}}
	if i := slices.IndexFunc(h.users, func(u user.User) bool { return u.Uid == own.UID }); i >= 0 {
		owner.groups = append(owner.groups, h.groupsOf(h.users[i])...)
	}
	_, wasKeptOut := owner.stoppedBy(there)
	if closed, isKeptOut := owner.stoppedBy(here); isKeptOut && !wasKeptOut {
		return errs.New(errs.Refused, "%s (%s) would keep user %d from its volume %s on this host", closed.path, closed.describe(h.names()), own.UID, volume).
			WithNext("let that user through, as with `setfacl -m u:%d:x %s`", own.UID, closed.path)
	}
	return nil
}

// parentsHere returns the directories that will be above a volume on this host.
func (h AccessHost) parentsHere(from workerapi.VolumeAccess, volume string) (all []parent) {
	for _, dir := range above(volume) {
		if _, exists := read(dir); !exists {
			all = append(all, parent{dir, h.ForParent(from, dir)})
		}
	}
	for _, dir := range above(osfile.Follow(volume)) {
		if p, exists := read(dir); exists {
			all = append(all, parent{dir, p})
		}
	}
	return all
}

// stoppedBy returns the first directory that the person may not search.
func (who person) stoppedBy(dirs []parent) (parent, bool) {
	for _, dir := range dirs {
		if !who.may(dir.PathAccess, maySearch) {
			return dir, true
		}
	}
	return parent{}, false
}

// people returns a user who is in no file's permissions, and then this host's users except root.
func (h AccessHost) people() []person {
	all := []person{{name: "any user", uid: unknown}}
	for _, u := range h.users {
		if u.Uid != 0 {
			all = append(all, person{name: "user " + u.Name, uid: u.Uid, groups: h.groupsOf(u)})
		}
	}
	return all
}

func (h AccessHost) groupsOf(u user.User) []int {
	all := []int{u.Gid}
	for _, g := range h.groups {
		if slices.Contains(g.List, u.Name) {
			all = append(all, g.Gid)
		}
	}
	return all
}

// onSource returns a person of this host with the numbers that its names have on the source.
func (h AccessHost) onSource(from workerapi.VolumeAccess, who person) person {
	translate := func(id int, from, here map[int]string) int {
		for other, name := range from {
			if name == here[id] {
				return other
			}
		}
		if isTaken(id, from, here) {
			return unknown
		}
		return id
	}
	here := h.names()
	there := person{name: who.name, uid: translate(who.uid, from.Names.Users, here.Users)}
	for _, gid := range who.groups {
		there.groups = append(there.groups, translate(gid, from.Names.Groups, here.Groups))
	}
	return there
}

// describe returns text like "owner books, group staff, mode 0750".
func (p parent) describe(names workerapi.Accounts) string {
	owner, group := cmp.Or(names.Users[p.UID], strconv.Itoa(p.UID)), cmp.Or(names.Groups[p.GID], strconv.Itoa(p.GID))
	text := fmt.Sprintf("owner %s, group %s, mode %04o", owner, group, p.Mode)
	if len(p.ACL) > 0 {
		text += ", and an ACL"
	}
	return text
}
