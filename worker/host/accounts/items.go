package accounts

import (
	"context"
	"encoding/hex"
	"fmt"
	"maps"
	"slices"
	"strings"

	workerapi "drover/worker/api"
)

// Items lists the host's users and groups for its inventory. A group's name begins with "%". The accounts of people, and
// those with a password, are unclaimed. The others are each host's own: a package makes them, with any number.
func (s *Store) Items(ctx context.Context) ([]workerapi.LocalItem, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if _, err := s.readLocked(ctx); err != nil {
		return nil, err
	}
	var all []workerapi.LocalItem
	add := func(item workerapi.LocalItem, isUnclaimed bool) {
		item.Kind, item.Fate = workerapi.LocalAccount, workerapi.Identity
		if isUnclaimed {
			item.Fate = workerapi.Unclaimed
		}
		all = append(all, item)
	}
	for _, name := range slices.Sorted(maps.Keys(s.ledger.Users)) {
		u := s.ledger.Users[name].User
		add(workerapi.LocalItem{Name: name, Sum: u.sum(), Earlier: u.Earlier}, IsPerson(u.ID) || u.Password.wasSet())
	}
	for _, name := range slices.Sorted(maps.Keys(s.ledger.Groups)) {
		g := s.ledger.Groups[name].Group
		sum := shortSum("%s %d %q %q %q", name, g.ID, saltOf(g.Access.Hash), g.Access.Admins, g.Access.Others)
		add(workerapi.LocalItem{Name: "%" + name, Sum: sum}, IsPerson(g.ID))
	}
	return all, nil
}

func shortSum(format string, args ...any) string {
	return hex.EncodeToString(sumOf(fmt.Sprintf(format, args...))[:12])
}

// sum may be shown to anybody.
func (u User) sum() string {
	p := u.Profile
	return shortSum("%s %d %q %q %v %v %q %s", u.Name, u.ID, []string{p.Gecos, p.Home, p.Shell, p.Group}, p.Groups, p.SubUIDs, p.SubGIDs,
		saltOf(u.Password.Hash), u.Password.Aging)
}

// replacing returns the user with the sums of the versions that it comes from. So a host that still has one of those does
// not count as having the only copy.
func (u User) replacing(versions ...User) User {
	const maxEarlier = 16
	var candidates []string
	for _, v := range versions {
		candidates = append(candidates, v.sum())
	}
	for _, v := range versions {
		candidates = append(candidates, v.Earlier...)
	}
	own := u.sum()
	u.Earlier = nil
	for _, sum := range candidates {
		if sum != own && !slices.Contains(u.Earlier, sum) && len(u.Earlier) < maxEarlier {
			u.Earlier = append(u.Earlier, sum)
		}
	}
	return u
}

// saltOf returns the part of a hash that says nothing about the password, and yet is new with each one: its method and its
// salt, and whether it is locked. See crypt(5).
func saltOf(hash string) string {
	const (
		desSalt      = 2
		bcryptDigest = 31 // follows the salt without a dollar sign
	)
	unlocked := strings.TrimLeft(hash, "!*")
	lock := strings.TrimSuffix(hash, unlocked)
	switch {
	case strings.HasPrefix(unlocked, "$2") && len(unlocked) > bcryptDigest:
		return lock + unlocked[:len(unlocked)-bcryptDigest]
	case strings.HasPrefix(unlocked, "$"):
		return lock + unlocked[:strings.LastIndex(unlocked, "$")]
	}
	return lock + unlocked[:min(desSalt, len(unlocked))]
}
