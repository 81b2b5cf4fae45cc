package accounts

import (
	"maps"
	"slices"
)

// trial is what merges from one host have changed, while it is open whether a workload stays. The members of a set, and
// the services of a drain, all rely on the first merge. So it is undone only if none of them stays.
type trial struct {
	Workloads []string                      `json:"workloads"`
	Users     map[string]change[userEntry]  `json:"users,omitempty"`
	Groups    map[string]change[groupEntry] `json:"groups,omitempty"`
}

// change has an entry before and after a trial. nil means that there is none.
type change[T any] struct {
	Before *T `json:"before,omitempty"`
	After  *T `json:"after,omitempty"`
}

// with returns the trial with another workload, and with the changes from one ledger to the next.
func (t trial) with(workload string, before, after ledger) trial {
	return trial{
		Workloads: union(t.Workloads, []string{workload}),
		Users:     addChanges(t.Users, before.Users, after.Users, userEntry.equal),
		Groups:    addChanges(t.Groups, before.Groups, after.Groups, groupEntry.equal),
	}
}

func (e userEntry) equal(o userEntry) bool {
	return e.sameLines(o.User) && e.Seen.sameLines(o.Seen) && slices.Equal(e.Marks, o.Marks) && slices.Equal(e.LogsInWith, o.LogsInWith)
}

func (e groupEntry) equal(o groupEntry) bool {
	return e.ID == o.ID && e.Access.equal(o.Access) && e.Seen.Access.equal(o.Seen.Access) && slices.Equal(e.Marks, o.Marks)
}

func entryOf[T any](all map[string]T, name string) *T {
	if e, has := all[name]; has {
		return &e
	}
	return nil
}

func sameEntry[T any](a, b *T, equal func(T, T) bool) bool {
	if a == nil || b == nil {
		return a == b
	}
	return equal(*a, *b)
}

func addChanges[T any](earlier map[string]change[T], before, after map[string]T, equal func(T, T) bool) map[string]change[T] {
	all := map[string]change[T]{}
	maps.Copy(all, earlier)
	for _, name := range union(slices.Collect(maps.Keys(before)), slices.Collect(maps.Keys(after))) {
		c := change[T]{entryOf(before, name), entryOf(after, name)}
		if sameEntry(c.Before, c.After, equal) {
			continue
		}
		if first, has := earlier[name]; has {
			c.Before = first.Before
		}
		all[name] = c
	}
	return all
}

// undo takes a trial back. An account that somebody has changed since stays as it is.
func (l *ledger) undo(t trial, f *files) {
	maps.DeleteFunc(t.Users, func(name string, c change[userEntry]) bool {
		return !sameEntry(entryOf(l.Users, name), c.After, userEntry.equal)
	})
	maps.DeleteFunc(t.Groups, func(name string, c change[groupEntry]) bool {
		return !sameEntry(entryOf(l.Groups, name), c.After, groupEntry.equal)
	})
	for _, name := range slices.Sorted(maps.Keys(t.Groups)) {
		if before := t.Groups[name].Before; before != nil {
			if now, has := l.Groups[name]; !has || !now.Seen.Access.equal(before.Seen.Access) {
				f.putGroup(now.Seen, before.Seen)
			}
			l.Groups[name] = *before
			l.forgetDeleted(before.Marks)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(t.Users)) {
		before := t.Users[name].Before
		if before == nil {
			f.removeUser(name)
			delete(l.Users, name)
			continue
		}
		f.putUser(l.Users[name].Seen, before.Seen)
		l.Users[name] = *before
		l.forgetDeleted(before.Marks)
	}
	for name, c := range t.Groups {
		if c.Before == nil && !f.isPrimary(c.After.ID) {
			f.removeGroup(name)
			delete(l.Groups, name)
		}
	}
}

func (l *ledger) forgetDeleted(marks []string) {
	for _, mark := range marks {
		delete(l.Deleted, mark)
	}
}
