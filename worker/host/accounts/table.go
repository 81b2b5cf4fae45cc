package accounts

import (
	"regexp"
	"slices"
	"strings"
	"sync"

	"drover/internal/errs"
)

// Table is the accounts of one host, as they go to another. Its JSON is stored in checkpoints and restore points.
type Table struct {
	// Host identifies the host that sends it. Origin identifies the one on which the arriving service has begun.
	Host   string `json:"host,omitempty"`
	Origin string `json:"origin,omitempty"`
	// HostName is the name of the host that sends it, in the cluster.
	HostName string `json:"host_name,omitempty"`

	Users   []User   `json:"users,omitempty"`
	Groups  []Group  `json:"groups,omitempty"`
	Deleted []string `json:"deleted,omitempty"` // marks

	// Used names the users as whom the service and its jobs run. OnlyUsed says that it can see no others, as in a container.
	Used     []string `json:"used,omitempty"`
	OnlyUsed bool     `json:"only_used,omitempty"`
}

// User is what all files say of one user.
type User struct {
	Name     string   `json:"name"`
	ID       int      `json:"id"`
	Marks    []string `json:"marks,omitempty"`
	Profile  Profile  `json:"profile,omitzero"`
	Password Password `json:"password,omitzero"`
	// Earlier has the sums of the versions that this one replaces, the latest first; see items.go.
	Earlier []string `json:"earlier,omitempty"`
	// IsGuest says that the user gets no login with this table, not even on a replacement.
	IsGuest bool `json:"guest,omitempty"`
}

// Profile is a user's settings, apart from the password.
type Profile struct {
	Gecos string `json:"gecos,omitempty"`
	Home  string `json:"home,omitempty"`
	Shell string `json:"shell,omitempty"`
	// Group is the name of the primary group, or its number if it has no name. Groups are the others, sorted.
	Group  string   `json:"group,omitempty"`
	Groups []string `json:"groups,omitempty"`
	// SubUIDs and SubGIDs are the ranges of subuid(5) and subgid(5).
	SubUIDs []Range `json:"sub_uids,omitempty"`
	SubGIDs []Range `json:"sub_gids,omitempty"`
	Version int64   `json:"version,omitempty"`
}

// Range is a range of subordinate IDs.
type Range struct {
	First int64 `json:"first"`
	Count int64 `json:"count"`
}

// Password is a line of shadow(5).
type Password struct {
	Hash    string `json:"hash"`
	Aging   string `json:"aging,omitempty"` // the seven fields after the hash, with their colons
	Version int64  `json:"version,omitempty"`
}

// Group is what all files say of one group. Local users list their memberships themselves.
type Group struct {
	Name   string   `json:"name"`
	ID     int      `json:"id"`
	Marks  []string `json:"marks,omitempty"`
	Access Access   `json:"access,omitzero"`
}

// Access says who else can get into a group.
type Access struct {
	Hash   string   `json:"hash,omitempty"`
	Admins []string `json:"admins,omitempty"`
	// Others are the members that no Table has: root, and the users of a directory service.
	Others  []string `json:"others,omitempty"`
	Version int64    `json:"version,omitempty"`
}

// Debian's ranges of IDs.
const (
	firstPerson   = 1000
	firstReserved = 60000
	lastReserved  = 65535
)

// Nobody is the ID of the user and the group without rights.
const Nobody = 65534

// IsPerson reports whether the ID of a user or a group is in the range for people.
func IsPerson(id int) bool { return id >= firstPerson && (id < firstReserved || id > lastReserved) }

// IsIdentity reports whether an account is each host's own. That includes every other name of root.
func IsIdentity(name string, id int) bool {
	return id == 0 || id == Nobody || slices.Contains([]string{"root", "nobody", "nogroup", "drover"}, name)
}

// IsZero reports whether there is no table at all.
func (t Table) IsZero() bool { return t.Host == "" && len(t.Users)+len(t.Groups) == 0 }

// HasPeople reports whether the table has people, or tells of some that were deleted.
func (t Table) HasPeople() bool {
	return len(t.Deleted) > 0 || slices.ContainsFunc(t.Users, func(u User) bool { return IsPerson(u.ID) })
}

// Outline returns what a host needs to tell which names and numbers it would have after a merge. It has no secrets.
func (t Table) Outline() Table {
	t.Users, t.Groups = slices.Clone(t.Users), slices.Clone(t.Groups)
	for i, u := range t.Users {
		t.Users[i] = User{Name: u.Name, ID: u.ID, Marks: u.Marks, IsGuest: u.IsGuest, Password: Password{Hash: noPassword}}
		t.Users[i].Profile.Group = u.Profile.Group
	}
	for i := range t.Groups {
		t.Groups[i].Access = Access{}
	}
	return t
}

// A name must be neither an option of a command nor an entry of NIS, and must not end its field.
var validName = sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile(`^[^-+#:,\s\x00][^:,\s\x00]*$`) })

// Validate refuses a table that would damage the files, or change the host's own accounts.
func (t Table) Validate() error {
	for _, u := range t.Users {
		if !u.isValid() {
			return errs.New(errs.Invalid, "the entry of user %.40q is not valid", u.Name)
		}
	}
	for _, g := range t.Groups {
		if !g.isValid() {
			return errs.New(errs.Invalid, "the entry of group %.40q is not valid", g.Name)
		}
	}
	return nil
}

func (u User) isValid() bool {
	p := u.Profile
	const colonsInAging = 6
	isAging := u.Password.Aging == "" || strings.Count(u.Password.Aging, ":") == colonsInAging && strings.Trim(u.Password.Aging, "-0123456789:") == ""
	return isValidEntry(u.Name, u.ID) && isAging && areNames(p.Groups) && isField(p.Gecos+p.Home+p.Shell+p.Group+u.Password.Hash)
}

func (g Group) isValid() bool {
	return isValidEntry(g.Name, g.ID) && areNames(g.Access.Admins) && areNames(g.Access.Others) && isField(g.Access.Hash)
}

func isValidEntry(name string, id int) bool {
	const lastID = 1<<32 - 2 // the next one means "none", and larger ones wrap around to root
	return validName().MatchString(name) && id > 0 && id <= lastID && !IsIdentity(name, id)
}

func areNames(names []string) bool {
	return !slices.ContainsFunc(names, func(name string) bool { return !validName().MatchString(name) })
}

func isField(text string) bool { return !strings.ContainsAny(text, ":\n\x00") }

// noPassword is the hash of an account that has never had a password.
const noPassword = "!"

// wasSet reports whether somebody has ever chosen the password, even if it is locked now.
func (p Password) wasSet() bool { return p.Hash == "" || strings.Trim(p.Hash, "!*x") != "" }

// admits reports whether some password lets the user in.
func (p Password) admits() bool {
	return p.wasSet() && !strings.HasPrefix(p.Hash, "!") && !strings.HasPrefix(p.Hash, "*")
}

func (p Password) equal(o Password) bool { return p.Hash == o.Hash && p.Aging == o.Aging }

func (p Profile) equal(o Profile) bool {
	return p.Gecos == o.Gecos && p.Home == o.Home && p.Shell == o.Shell && p.Group == o.Group &&
		slices.Equal(p.Groups, o.Groups) && slices.Equal(p.SubUIDs, o.SubUIDs) && slices.Equal(p.SubGIDs, o.SubGIDs)
}

func (a Access) equal(o Access) bool {
	return a.Hash == o.Hash && slices.Equal(a.Admins, o.Admins) && slices.Equal(a.Others, o.Others)
}

// sameLines reports whether the files would have the same lines for two users.
func (u User) sameLines(o User) bool {
	return u.ID == o.ID && u.Profile.equal(o.Profile) && u.Password.equal(o.Password)
}

func (r Range) overlaps(o Range) bool { return r.First < o.First+o.Count && o.First < r.First+r.Count }

// union returns the words of all lists, sorted and each once.
func union(lists ...[]string) []string {
	return slices.Compact(slices.Sorted(slices.Values(slices.Concat(lists...))))
}

// without returns a copy of a list without some words.
func without(list, unwanted []string) []string {
	return slices.DeleteFunc(slices.Clone(list), func(word string) bool { return slices.Contains(unwanted, word) })
}

func haveCommon(a, b []string) bool {
	return slices.ContainsFunc(a, func(word string) bool { return slices.Contains(b, word) })
}
