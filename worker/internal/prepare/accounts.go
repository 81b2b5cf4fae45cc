package prepare

import (
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"

	workerapi "drover/worker/api"
	containers "drover/worker/internal/container/managers"
)

// accounts are the users and groups in a host's own files. Those of a directory service are the same on all hosts.
type accounts struct{ users, groups []workerapi.Account }

func readAccounts() accounts {
	users, _ := os.ReadFile("/etc/passwd") // a host without the files has no names
	groups, _ := os.ReadFile("/etc/group")
	return parseAccounts(string(users), string(groups))
}

func parseAccounts(users, groups string) (all accounts) {
	each := func(text string, fields int, add func(a workerapi.Account, f []string)) {
		for line := range strings.SplitSeq(text, "\n") {
			if f := strings.Split(line, ":"); len(f) == fields && line[0] != '#' {
				if id, err := strconv.Atoi(f[2]); err == nil {
					add(workerapi.Account{Name: f[0], ID: id}, f)
				}
			}
		}
	}
	memberships := map[string][]string{}
	each(groups, 4, func(a workerapi.Account, f []string) {
		all.groups = append(all.groups, a)
		for member := range strings.SplitSeq(f[3], ",") {
			memberships[member] = append(memberships[member], a.Name)
		}
	})
	each(users, 7, func(a workerapi.Account, f []string) {
		a.GID, _ = strconv.Atoi(f[3])
		a.Home, a.Shell, a.Groups = f[5], f[6], memberships[a.Name]
		all.users = append(all.users, a)
	})
	return all
}

// findAccount returns the first account with a name or a number.
func findAccount(all []workerapi.Account, key string) (workerapi.Account, bool) {
	for _, a := range all {
		if a.Name == key || strconv.Itoa(a.ID) == key {
			return a, true
		}
	}
	return workerapi.Account{}, false
}

func idsOf(all []workerapi.Account) (ids []int) {
	for _, a := range all {
		ids = append(ids, a.ID)
	}
	return ids
}

// needed returns the accounts with those names or numbers, and all groups of the users. It leaves root out.
func (all accounts) needed(userKeys, groupKeys []string) (users, groups []workerapi.Account) {
	pick := func(from []workerapi.Account, keys []string) (found []workerapi.Account) {
		for _, key := range slices.Sorted(slices.Values(keys)) {
			if a, has := findAccount(from, key); has && a.ID != 0 && !slices.Contains(idsOf(found), a.ID) {
				found = append(found, a)
			}
		}
		return found
	}
	users = pick(all.users, userKeys)
	for _, u := range users {
		groupKeys = slices.Concat(groupKeys, u.Groups, []string{strconv.Itoa(u.GID)})
	}
	return users, pick(all.groups, groupKeys)
}

// addAccounts plans the groups, users and memberships that a host lacks.
func (p *plan) addAccounts(here accounts, needs []workerapi.Needs) {
	renumber := renumbering{containers: containers.DataIn("")}
	groups := numbering{kind: workerapi.MissingGroup, here: here.groups, from: map[string]string{}, taken: idsOf(here.groups), renumber: renumber}
	users := numbering{kind: workerapi.MissingUser, here: here.users, from: map[string]string{}, taken: idsOf(here.users), renumber: renumber}
	for _, n := range needs {
		groups.taken, users.taken = append(groups.taken, idsOf(n.Groups)...), append(users.taken, idsOf(n.Users)...)
	}
	for _, n := range needs {
		for _, g := range n.Groups {
			if m, lacks := groups.check(g, n.Host); lacks {
				p.add(n, m, "groupadd", "--system", "--gid", strconv.Itoa(g.ID), "--", g.Name)
			}
		}
		for _, u := range n.Users {
			if m, lacks := users.check(u, n.Host); lacks {
				p.add(n, m, "useradd", "--system", "--uid", strconv.Itoa(u.ID), "--gid", strconv.Itoa(u.GID), "--no-create-home",
					"--home-dir", u.Home, "--shell", u.Shell, "--", u.Name)
			}
			has, _ := findAccount(here.users, u.Name)
			for _, group := range u.Groups {
				if !slices.Contains(has.Groups, group) {
					m := workerapi.Missing{Kind: workerapi.MissingMembership, Name: u.Name + " in " + group}
					p.add(n, m, "usermod", "--append", "--groups", group, "--", u.Name)
				}
			}
		}
	}
}

// numbering checks the numbers of either users or groups.
type numbering struct {
	kind   workerapi.MissingKind
	here   []workerapi.Account
	wanted []workerapi.Account // those that were checked
	from   map[string]string   // the hosts that have those, by name
	taken  []int               // numbers that no advice may propose

	renumber renumbering
}

// check reports whether the host lacks an account of the host owner, and what is in its way.
func (n *numbering) check(a workerapi.Account, owner string) (m workerapi.Missing, lacks bool) {
	m = workerapi.Missing{Kind: n.kind, Name: a.Name, Detail: fmt.Sprintf("%d on %s", a.ID, owner)}
	for _, other := range n.wanted {
		if (other.Name == a.Name) != (other.ID == a.ID) {
			m.Detail += fmt.Sprintf(", but %s is %d on %s", other.Name, other.ID, n.from[other.Name])
			m.ByHand, m.Blocks = "no host can agree with both: renumber one of them there, or name only the services of one", true
			return m, true
		}
	}
	n.wanted, n.from[a.Name] = append(n.wanted, a), owner
	named, hasName := findAccount(n.here, a.Name)
	if hasName && named.ID == a.ID {
		return m, false
	}
	var commands []string
	if holder, taken := findAccount(n.here, strconv.Itoa(a.ID)); taken {
		m.Detail += fmt.Sprintf("; here that is %s", holder.Name)
		commands = append(commands, n.renumber.commands(n.kind, holder, n.free(a.ID)))
	}
	if hasName {
		m.Detail += fmt.Sprintf("; here it has %d", named.ID)
		commands = append(commands, n.renumber.commands(n.kind, named, a.ID))
	}
	if m.Blocks = len(commands) > 0; m.Blocks {
		m.ByHand = n.renumber.advice(commands)
	}
	return m, true
}

// free returns an unused number, of a system account if like is one. Packages count up from 100 and down from 999.
func (n *numbering) free(like int) int {
	id := 500
	if like >= 1000 {
		id = 2000
	}
	for slices.Contains(n.taken, id) {
		id++
	}
	n.taken = append(n.taken, id)
	return id
}
