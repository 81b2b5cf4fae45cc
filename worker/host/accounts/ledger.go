package accounts

import (
	"crypto/rand"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"
)

// ledger is what a host remembers of its accounts. Its entries are replaced, and never changed in place.
type ledger struct {
	Format  int                   `json:"format"`
	Host    string                `json:"host"` // random
	Users   map[string]userEntry  `json:"users"`
	Groups  map[string]groupEntry `json:"groups"`
	Deleted map[string]bool       `json:"deleted"` // by mark
	// Arrived has the workloads that have come from other hosts, by name.
	Arrived map[string]arrival `json:"arrived"`
	// Trials has the merges that may yet be undone, by Table.Host.
	Trials map[string]trial `json:"trials"`
	// Writes are stored before the files are changed, so that the next worker can complete them.
	Writes []write `json:"writes,omitempty"`
}

const ledgerFormat = 1

type userEntry struct {
	User // in full
	// Seen is the user as the files have it.
	Seen    User `json:"seen"`
	Brought bool `json:"brought,omitempty"` // from another host
	// LogsInWith lists the origins of the workloads with which the user keeps a login.
	LogsInWith []string `json:"logs_in_with,omitempty"`
}

type groupEntry struct {
	Group
	Seen    Group `json:"seen"`
	Brought bool  `json:"brought,omitempty"`
}

// arrival says where a workload has come from.
type arrival struct {
	Host    string `json:"host"`
	Origin  string `json:"origin"`
	AsGuest bool   `json:"as_guest,omitempty"` // this host had services of its own
}

func newLedger() ledger {
	return ledger{
		Format: ledgerFormat, Host: newMark(), Users: map[string]userEntry{}, Groups: map[string]groupEntry{}, Deleted: map[string]bool{},
		Arrived: map[string]arrival{}, Trials: map[string]trial{},
	}
}

func newMark() string { return rand.Text()[:12] }

func (l ledger) clone() ledger {
	l.Users, l.Groups, l.Deleted = maps.Clone(l.Users), maps.Clone(l.Groups), maps.Clone(l.Deleted)
	l.Arrived, l.Trials = maps.Clone(l.Arrived), maps.Clone(l.Trials)
	return l
}

// observe notes what somebody has changed in the files. workloads are those that the host has now.
func (l *ledger) observe(f *files, workloads []string) {
	users, groups := f.parse()
	isFirst := len(l.Users)+len(l.Groups) == 0
	profilesAt := max(f.all[passwdFile].modified, f.all[groupFile].modified, f.all[subuidFile].modified, f.all[subgidFile].modified)
	passwordsAt := f.all[shadowFile].modified
	for name, now := range users {
		e, isKnown := l.Users[name]
		switch {
		case isKnown:
			e.User = e.changedTo(now, profilesAt, passwordsAt).replacing(e.User)
		case isFirst:
			e.User = now
			e.Marks, e.Password.Version = []string{newMark()}, now.Password.recordedChange()
		default:
			e.User, e.LogsInWith = now, l.soleOrigin(workloads)
			e.Marks, e.Profile.Version = []string{newMark()}, profilesAt
			if now.Password.wasSet() {
				e.Password.Version = passwordsAt
			}
		}
		e.Seen = now
		l.Users[name] = e
	}
	for name, now := range groups {
		e, isKnown := l.Groups[name]
		if !isKnown {
			e.Group = now
			e.Marks = []string{newMark()}
		} else if !now.Access.equal(e.Seen.Access) {
			version := after(e.Access.Version, max(f.all[groupFile].modified, f.all[gshadowFile].modified))
			e.Access = now.Access
			e.Access.Version = version
		}
		e.ID, e.Seen = now.ID, now
		l.Groups[name] = e
	}

	// A deletion on a host without services only tidies that host up. A system account goes with its package.
	noteDeleted := func(id int, marks []string) {
		if len(workloads) > 0 && IsPerson(id) {
			l.noteDeleted(marks)
		}
	}
	for name, e := range l.Users {
		if _, has := users[name]; !has {
			noteDeleted(e.ID, e.Marks)
			delete(l.Users, name)
		}
	}
	for name, e := range l.Groups {
		if _, has := groups[name]; !has {
			noteDeleted(e.ID, e.Marks)
			delete(l.Groups, name)
		}
	}
}

func (l *ledger) noteDeleted(marks []string) {
	for _, mark := range marks {
		l.Deleted[mark] = true
	}
}

func (l *ledger) isDeleted(marks []string) bool {
	return slices.ContainsFunc(marks, func(mark string) bool { return l.Deleted[mark] })
}

// after returns the version of a change that was made at a time.
func after(version, at int64) int64 { return max(version+1, at) }

// changedTo returns the full user with the changes from Seen to now. What the files withhold from a guest stays.
func (e userEntry) changedTo(now User, profilesAt, passwordsAt int64) User {
	u, seen := e.User, e.Seen.Profile
	u.ID = now.ID
	if !now.Password.equal(e.Seen.Password) {
		u.Password = now.Password
		u.Password.Version = after(e.Password.Version, passwordsAt)
	}
	if now.Profile.equal(seen) {
		return u
	}
	p := &u.Profile
	p.Version, p.Gecos, p.Home = after(p.Version, profilesAt), now.Profile.Gecos, now.Profile.Home
	p.Groups = union(without(p.Groups, seen.Groups), now.Profile.Groups)
	if now.Profile.Shell != seen.Shell {
		p.Shell = now.Profile.Shell
	}
	if now.Profile.Group != seen.Group {
		p.Group = now.Profile.Group
	}
	if !slices.Equal(now.Profile.SubUIDs, seen.SubUIDs) || !slices.Equal(now.Profile.SubGIDs, seen.SubGIDs) {
		p.SubUIDs, p.SubGIDs = now.Profile.SubUIDs, now.Profile.SubGIDs
	}
	return u
}

// recordedChange returns the version of a password that was set before the ledger began: the start of the day in shadow(5).
func (p Password) recordedChange() int64 {
	if !p.wasSet() {
		return 0
	}
	field, _, _ := strings.Cut(p.Aging, ":")
	day, _ := strconv.ParseInt(field, 10, 64) // without one it is older than any other
	const aDay = int64(24 * time.Hour)
	return max(1, min(day, time.Now().UnixNano()/aDay)*aDay)
}

// soleOrigin returns the origin of the workloads, if this host has replaced that one and has no others.
func (l *ledger) soleOrigin(workloads []string) []string {
	var origins []string
	for _, name := range workloads {
		a, hasArrived := l.Arrived[name]
		if !hasArrived || a.AsGuest {
			return nil
		}
		origins = union(origins, []string{a.Origin})
	}
	if len(origins) > 1 {
		return nil
	}
	return origins
}

// table returns the accounts that go with a workload, or with the whole host for "". They are in the order of the files,
// because the first name of a number counts.
func (l *ledger) table(f *files, workload string) Table {
	t := Table{Host: l.Host, Origin: l.Host, Deleted: slices.Sorted(maps.Keys(l.Deleted))}
	if a, hasArrived := l.Arrived[workload]; hasArrived {
		t.Origin = a.Origin
	}
	for _, n := range f.userNumbers() {
		e, has := l.Users[n.Name]
		if !has {
			continue
		}
		if t.Origin == l.Host {
			e.IsGuest = e.Seen.Profile.Shell == GuestShell
		} else {
			e.IsGuest = !slices.Contains(e.LogsInWith, t.Origin)
		}
		t.Users = append(t.Users, e.User)
	}
	for _, n := range f.groupNumbers() {
		if e, has := l.Groups[n.Name]; has {
			t.Groups = append(t.Groups, e.Group)
		}
	}
	return t
}
