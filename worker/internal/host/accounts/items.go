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
	add := func(name string, isUnclaimed bool, content ...any) {
		item := workerapi.LocalItem{Kind: workerapi.LocalAccount, Name: name, Fate: workerapi.Identity}
		if isUnclaimed {
			item.Fate = workerapi.Unclaimed
		}
		item.Sum = hex.EncodeToString(sumOf(fmt.Sprintf("%#v", content))[:16])
		all = append(all, item)
	}
	for _, name := range slices.Sorted(maps.Keys(s.ledger.Users)) {
		u := s.ledger.Users[name].User
		u.Profile.Version = 0
		if len(u.Profile.Groups) == 0 {
			u.Profile.Groups = nil
		}
		add(name, IsPerson(u.ID) || u.Password.wasSet(), name, u.ID, u.Profile, saltOf(u.Password.Hash), u.Password.Aging)
	}
	for _, name := range slices.Sorted(maps.Keys(s.ledger.Groups)) {
		g := s.ledger.Groups[name].Group
		add("%"+name, IsPerson(g.ID), name, g.ID, saltOf(g.Access.Hash), strings.Join(g.Access.Admins, ","), strings.Join(g.Access.Others, ","))
	}
	return all, nil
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
