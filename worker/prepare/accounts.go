package prepare

import (
	"context"
	"fmt"
	"slices"
	"strconv"

	workerapi "drover/worker/api"
	"drover/worker/host/accounts"
)

// neededAccounts returns the accounts that a workload uses, by their names or numbers, with all groups of the users. Of the
// users who only own files, it leaves out the supplementary groups.
func neededAccounts(t accounts.Table, u Uses) (users, groups []workerapi.Account) {
	isAmong := func(keys []string, name string, id int) bool {
		return slices.Contains(keys, name) || slices.Contains(keys, strconv.Itoa(id))
	}
	groupKeys := slices.Clone(u.Groups)
	for _, one := range t.Users {
		isUsed := isAmong(u.Users, one.Name, one.ID)
		if !isUsed && !isAmong(u.Owners, one.Name, one.ID) {
			continue
		}
		a := workerapi.Account{Name: one.Name, ID: one.ID, GID: accounts.Nobody, Home: one.Profile.Home, Shell: one.Profile.Shell}
		if i := slices.IndexFunc(t.Groups, func(g accounts.Group) bool { return g.Name == one.Profile.Group }); i >= 0 {
			a.GID = t.Groups[i].ID
		} else if one.Profile.Group == "root" {
			a.GID = 0
		}
		if isUsed {
			a.Groups = one.Profile.Groups
		}
		users = append(users, a)
		groupKeys = slices.Concat(groupKeys, a.Groups, []string{one.Profile.Group})
	}
	for _, g := range t.Groups {
		if isAmong(groupKeys, g.Name, g.ID) {
			groups = append(groups, workerapi.Account{Name: g.Name, ID: g.ID})
		}
	}
	return users, groups
}

// tableOf returns the accounts that needs name. A host of protocol.Previous tells no more.
func tableOf(needs []workerapi.Needs) (t accounts.Table) {
	for _, n := range needs {
		for _, g := range n.Groups {
			if !accounts.IsIdentity(g.Name, g.ID) {
				t.Groups = append(t.Groups, accounts.Group{Name: g.Name, ID: g.ID})
			}
		}
		for _, u := range n.Users {
			profile := accounts.Profile{Home: u.Home, Shell: u.Shell, Group: strconv.Itoa(u.GID), Groups: slices.Sorted(slices.Values(u.Groups))}
			if !accounts.IsIdentity(u.Name, u.ID) {
				t.Users = append(t.Users, accounts.User{Name: u.Name, ID: u.ID, Profile: profile, Password: accounts.Password{Hash: "!"}})
			}
		}
	}
	return t
}

// offer returns the accounts of a source.
func (s source) offer() accounts.Offer {
	o := accounts.Offer{Table: s.table, IsShared: s.isShared}
	for _, n := range s.needs {
		for _, u := range n.Users {
			if len(u.Groups) > 0 {
				o.Used = append(o.Used, u.Name)
			}
		}
	}
	return o
}

// addAccounts plans the numbers that have to change here, and the accounts that come.
func (t *Target) addAccounts(ctx context.Context, p *plan, sources []source, o owners) error {
	users, groups, err := t.Accounts.Numbers(ctx)
	if err != nil {
		return err
	}
	p.addRenumbering(workerapi.MissingGroup, groups, sources, o.obstacle)
	p.addRenumbering(workerapi.MissingUser, users, sources, o.obstacle)
	var offers []accounts.Offer
	for _, s := range sources {
		offers = append(offers, s.offer())
	}
	results, err := t.Accounts.Preview(ctx, offers...)
	for i, r := range results {
		p.addMerge(sources[i], r)
	}
	return err
}

func (p *plan) addMerge(s source, r accounts.Result) {
	add := func(kind workerapi.MissingKind, name, format string, args ...any) {
		p.addOther(workerapi.Missing{Kind: kind, Name: name, Detail: fmt.Sprintf(format, args...)})
	}
	ids := map[string]int{}
	for _, g := range s.table.Groups {
		ids[g.Name] = g.ID
	}
	for _, g := range r.AddedGroups {
		add(workerapi.MissingGroup, g.Name, "%d on %s", ids[g.Name], s.Host)
	}
	for _, u := range s.table.Users {
		ids[u.Name] = u.ID
	}
	for _, u := range r.AddedUsers {
		if slices.Contains(r.Guests, u.Name) {
			add(workerapi.MissingUser, u.Name, "%d on %s; gets no login here", ids[u.Name], s.Host)
		} else {
			add(workerapi.MissingUser, u.Name, "%d on %s", ids[u.Name], s.Host)
		}
	}
	for _, name := range r.Changed {
		add(workerapi.MissingUser, name, "has another password or other settings on %s", s.Host)
	}
	for _, name := range r.Removed {
		add(workerapi.MissingUser, name, "was deleted on %s, and goes here too", s.Host)
	}
	for _, name := range r.OtherRanges {
		p.notes = append(p.notes, fmt.Sprintf("%s gets other subordinate IDs than on %s, because those are another's here: see /etc/subuid", name, s.Host))
	}
	for _, n := range s.needs {
		for _, u := range n.Users {
			isHere := slices.ContainsFunc(r.Users, func(here accounts.Number) bool { return here.Name == u.Name })
			if !isHere && !accounts.IsIdentity(u.Name, u.ID) {
				p.add(n, workerapi.Missing{
					Kind: workerapi.MissingUser, Name: u.Name, Detail: "was deleted here", ByHand: fmt.Sprintf("if it is wanted, run: useradd -u %d %s", u.ID, u.Name),
				})
			}
		}
	}
}

// mergeAccounts changes the numbers first, so that the accounts that come find theirs free.
func (t *Target) mergeAccounts(ctx context.Context, j *job, p *plan) error {
	for _, moves := range [][]move{p.makingRoom, p.arriving} {
		if len(moves) == 0 {
			continue
		}
		j.history.Renumbering = moves
		if err := j.history.save(t.Dir); err != nil {
			return err
		}
		if err := t.finishRenumbering(ctx, j); err != nil {
			return err
		}
	}
	for _, s := range j.sources {
		r, err := t.Accounts.Merge(ctx, s.offer())
		if err != nil {
			return err
		}
		if len(r.AddedUsers)+len(r.AddedGroups)+len(r.Changed)+len(r.Removed) > 0 {
			j.say("merged the users and groups of %s", s.Host)
			t.Log.Info("merged the accounts of another host", "from", s.Host, "added", r.AddedUsers, "changed", r.Changed, "removed", r.Removed)
		}
	}
	return nil
}
