package accounts

import (
	"maps"
	"path"
	"slices"
	"strconv"
)

// GuestShell does not exist, so sshd refuses the user altogether. With /usr/sbin/nologin it would still forward ports.
const GuestShell = "/nonexistent/drover-guest"

var (
	// sudoGroups make their members root by sudo, su or polkit. So do the groups that the host's sudoers name.
	sudoGroups = []string{"root", "sudo", "wheel", "admin"}
	// powerfulGroups lead to root by other ways, or to the secrets of all services. A service's own user may need them.
	powerfulGroups = []string{
		"adm", "disk", "docker", "incus-admin", "kmem", "libvirt", "lxd", "shadow", "ssl-cert", "staff", "systemd-journal",
	}
)

// Result says what a merge does to the files. It has no secrets.
type Result struct {
	AddedUsers, AddedGroups []Number
	// Changed and Removed name users. Guests are the people among AddedUsers who get no login.
	Changed, Removed, Guests []string
	// Own names the table's people for whom the host keeps another account of the same name.
	Own []string
	// OtherRanges names the users who get other subordinate IDs, because theirs are another's here.
	OtherRanges []string
	// Users and Groups are all that the host has afterwards.
	Users, Groups []Number
}

// merger merges one table into a host's ledger and files, in memory.
type merger struct {
	*ledger
	files *files
	from  Table
	// isShared says that the host has services of its own. Otherwise it replaces the table's host.
	isShared bool
	sudo     []string // groups

	result Result
}

func (m *merger) run() Result {
	m.noteDeleted(m.from.Deleted)
	m.removeDeleted()
	var userIDs, groupIDs []int
	for _, u := range m.from.Users {
		userIDs = append(userIDs, u.ID)
	}
	for _, g := range m.from.Groups {
		groupIDs = append(groupIDs, g.ID)
	}
	users, groups := newNumbering(m.files.userNumbers(), userIDs), newNumbering(m.files.groupNumbers(), groupIDs)
	from := m.wanted()
	for _, g := range from.Groups {
		m.mergeGroup(g, groups)
	}
	for _, u := range from.Users {
		m.mergeUser(u, users)
	}
	m.result.Users, m.result.Groups = m.files.userNumbers(), m.files.groupNumbers()
	return m.result
}

// wanted returns the accounts of the table that this host is to have.
func (m *merger) wanted() Table {
	t := m.from
	isSparing := m.isShared && t.OnlyUsed
	var usedGroups []string
	t.Users = slices.DeleteFunc(slices.Clone(t.Users), func(u User) bool {
		isUsed := slices.Contains(t.Used, u.Name)
		if isUsed {
			usedGroups = union(usedGroups, u.Profile.Groups, []string{u.Profile.Group})
		}
		return m.isDeleted(u.Marks) || isSparing && !isUsed
	})
	t.Groups = slices.DeleteFunc(slices.Clone(t.Groups), func(g Group) bool {
		return m.isDeleted(g.Marks) || isSparing && !slices.Contains(usedGroups, g.Name)
	})
	return t
}

// removeDeleted removes the people who were deleted elsewhere. A host with services of its own keeps those who were its own.
func (m *merger) removeDeleted() {
	for _, name := range slices.Sorted(maps.Keys(m.Users)) {
		if e := m.Users[name]; m.isDeleted(e.Marks) && (e.Brought || !m.isShared) {
			m.files.removeUser(name)
			delete(m.Users, name)
			m.result.Removed = append(m.result.Removed, name)
		}
	}
	for name, e := range m.Groups {
		if m.isDeleted(e.Marks) && (e.Brought || !m.isShared) && !m.files.isPrimary(e.ID) {
			m.files.removeGroup(name)
			delete(m.Groups, name)
		}
	}
}

func (m *merger) mergeGroup(g Group, numbers *numbering) {
	e, isKnown := m.Groups[g.Name]
	was := e.Seen
	switch {
	case !isKnown && m.files.all[groupFile].byName[g.Name] != nil: // the line is the host's identity, or not understood
		return
	case !isKnown && inDirectory(m.files.root, "group", g.Name):
		return
	case !isKnown:
		e = groupEntry{Group: g, Brought: true}
		e.ID = numbers.assign(g.ID)
		e.Seen = Group{Name: g.Name, ID: e.ID}
		m.result.AddedGroups = append(m.result.AddedGroups, Number{g.Name, e.ID})
	case haveCommon(e.Marks, g.Marks):
		if g.Access.Version > e.Access.Version {
			e.Access = g.Access
		}
	case m.isShared:
		return
	default:
		e.Access.Admins, e.Access.Others = union(e.Access.Admins, g.Access.Admins), union(e.Access.Others, g.Access.Others)
		if g.Access.Hash != "" {
			e.Access.Hash = g.Access.Hash
		}
	}
	e.Marks, numbers.given[g.ID] = marksOf(e.Marks, g.Marks), e.ID
	if !m.isShared {
		e.Seen.Access = e.Access
	}
	if !isKnown || !e.Seen.Access.equal(was.Access) {
		m.files.putGroup(was, e.Seen)
	}
	m.Groups[g.Name] = e
}

func (m *merger) mergeUser(u User, numbers *numbering) {
	e, isKnown := m.Users[u.Name]
	isUsed := slices.Contains(m.from.Used, u.Name)
	mayLogIn := !m.isShared && !u.IsGuest
	switch {
	case !isKnown && m.files.all[passwdFile].byName[u.Name] != nil: // the line is the host's identity, or not understood
		return
	case !isKnown && inDirectory(m.files.root, "passwd", u.Name):
		m.result.Own = append(m.result.Own, u.Name)
		return
	case !isKnown:
		e = userEntry{User: u, Brought: true}
		e.ID, e.IsGuest = numbers.assign(u.ID), false
		e.User = e.replacing(u)
		m.result.AddedUsers = append(m.result.AddedUsers, Number{u.Name, e.ID})
	case haveCommon(e.Marks, u.Marks):
		e.User = newer(e.User, u).replacing(e.User, u)
	case mayLogIn:
		e.User = joined(e.User, u).replacing(e.User, u)
	case IsPerson(e.ID) || IsPerson(u.ID):
		m.result.Own = append(m.result.Own, u.Name)
		return
	case isUsed: // both hosts have made it for a package, and the service needs its groups
		e.Profile.Groups = union(e.Profile.Groups, without(u.Profile.Groups, m.sudo))
		u.Marks = nil
	default:
		return
	}
	e.Marks, numbers.given[u.ID] = marksOf(e.Marks, u.Marks), e.ID
	if !u.IsGuest {
		e.LogsInWith = union(e.LogsInWith, []string{m.from.Origin})
	}

	was := e.Seen
	e.Seen = m.fitting(e.User)
	if !mayLogIn {
		e.Seen = m.withoutNewRights(was, e.Seen, isUsed)
	}
	if !e.Seen.sameLines(was) {
		m.files.putUser(was, e.Seen)
		if isKnown {
			m.result.Changed = append(m.result.Changed, u.Name)
		} else if !mayLogIn && IsPerson(u.ID) {
			m.result.Guests = append(m.result.Guests, u.Name)
		}
	}
	m.Users[u.Name] = e
}

// marksOf returns the marks of a merged account. One that an earlier release has sent has none yet.
func marksOf(here, there []string) []string {
	if len(here)+len(there) == 0 {
		return []string{newMark()}
	}
	return union(here, there)
}

// newer returns a user with the later password and the later profile of two versions.
func newer(here, there User) User {
	if there.Password.Version > here.Password.Version {
		here.Password = there.Password
	}
	switch {
	case there.Profile.Version > here.Profile.Version:
		here.Profile = there.Profile
	case !IsPerson(here.ID): // a package's script here has changed it, which takes nothing from the service
		here.Profile.Groups = union(here.Profile.Groups, there.Profile.Groups)
	}
	return here
}

// joined makes one user of two with the same name. Whoever administers the new host with that account still can.
func joined(here, there User) User {
	if there.Password.Version >= here.Password.Version {
		here.Password = there.Password
	}
	was := here.Profile
	p := there.Profile
	p.Groups = union(p.Groups, was.Groups)
	if IsPerson(here.ID) && !isLoginShell(p.Shell) && isLoginShell(was.Shell) {
		p.Shell = was.Shell
	}
	if len(p.SubUIDs)+len(p.SubGIDs) == 0 {
		p.SubUIDs, p.SubGIDs = was.SubUIDs, was.SubGIDs
	}
	here.Profile = p
	return here
}

// fitting returns a user as this host's files can have it: without groups that it lacks, and ranges that are another's.
func (m *merger) fitting(u User) User {
	hasGroup := func(name string) bool { return m.files.all[groupFile].get(name, groupFields) != nil }
	p := u.Profile
	p.Groups = slices.DeleteFunc(slices.Clone(p.Groups), func(name string) bool { return !hasGroup(name) })
	if _, err := strconv.Atoi(p.Group); err != nil && !hasGroup(p.Group) {
		p.Group = strconv.Itoa(Nobody)
	}
	p.Group = m.files.groupName(p.Group)
	seen := m.Users[u.Name].Seen.Profile
	isTaken := func(f *file, ranges, has []Range) bool {
		return slices.ContainsFunc(ranges, func(r Range) bool { return !slices.Contains(has, r) && f.isRangeTaken(r, u.Name) })
	}
	if isTaken(&m.files.all[subuidFile], p.SubUIDs, seen.SubUIDs) || isTaken(&m.files.all[subgidFile], p.SubGIDs, seen.SubGIDs) {
		if len(seen.SubUIDs)+len(seen.SubGIDs) == 0 {
			seen.SubUIDs, seen.SubGIDs = m.files.all[subuidFile].freeRanges(p.SubUIDs), m.files.all[subgidFile].freeRanges(p.SubGIDs)
			m.result.OtherRanges = append(m.result.OtherRanges, u.Name)
		}
		p.SubUIDs, p.SubGIDs = seen.SubUIDs, seen.SubGIDs
	}
	return User{Name: u.Name, ID: u.ID, Profile: p, Password: u.Password}
}

// withoutNewRights returns a user who can log in or administer this host only as far as was could. was is zero for a new one.
func (m *merger) withoutNewRights(was, u User, isUsed bool) User {
	isNew := was.Name == ""
	switch {
	case isNew && (IsPerson(u.ID) || u.Password.wasSet()):
		u.Profile.Shell = GuestShell
	case isNew: // a service's jobs may need its shell, and it has no password
	case !isLoginShell(was.Profile.Shell):
		u.Profile.Shell = was.Profile.Shell
	case !was.Password.admits() && u.Password.admits():
		u.Password = was.Password
	}
	withheld := m.sudo
	if !isUsed && (IsPerson(u.ID) || !isNew) {
		withheld = slices.Concat(withheld, powerfulGroups)
	}
	withheld = without(withheld, append([]string{was.Profile.Group}, was.Profile.Groups...))
	u.Profile.Groups = without(u.Profile.Groups, withheld)
	if slices.Contains(withheld, u.Profile.Group) && u.Profile.Group != u.Name {
		u.Profile.Group = m.files.groupName(strconv.Itoa(Nobody))
	}
	return u
}

func isLoginShell(shell string) bool {
	return shell != GuestShell && !slices.Contains([]string{"nologin", "false", "true"}, path.Base(shell))
}

// groupName returns the name under which the files list a primary group that is given by its name or its number.
func (f *files) groupName(group string) string {
	id := group
	if line := f.all[groupFile].get(group, groupFields); line != nil {
		id = line[2]
	}
	for _, line := range f.all[groupFile].lines {
		if len(line) == groupFields && line[2] == id && validName().MatchString(line[0]) {
			return line[0]
		}
	}
	return id
}

// numbering hands out the IDs of either users or groups.
type numbering struct {
	taken  map[int]bool // on this host
	wanted map[int]bool // by accounts of other hosts
	// given has this host's ID for one of the other host. Two names of one ID there get one ID here too.
	given map[int]int
}

func newNumbering(here []Number, wanted []int) *numbering {
	n := &numbering{taken: map[int]bool{}, wanted: map[int]bool{}, given: map[int]int{}}
	for _, a := range here {
		n.taken[a.ID] = true
	}
	for _, id := range wanted {
		n.wanted[id] = true
	}
	return n
}

// assign returns the ID that an account wants if that is free, and else a spare one.
func (n *numbering) assign(want int) int {
	id, isGiven := n.given[want]
	switch {
	case isGiven:
	case n.taken[want]:
		id = n.spare(want)
	default:
		id = want
	}
	n.taken[id], n.given[want] = true, id
	return id
}

// FirstSpare returns where the search for an unused ID of the same kind as like begins. Packages count up from 100 and down
// from 999, and useradd counts up from the highest ID of a person.
func FirstSpare(like int) int {
	if IsPerson(like) {
		return 20000
	}
	return 500
}

// spare returns an ID that nobody has or wants.
func (n *numbering) spare(like int) int {
	id := FirstSpare(like)
	for n.taken[id] || n.wanted[id] {
		id++
	}
	n.taken[id] = true
	return id
}
