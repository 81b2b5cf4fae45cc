package routed

import (
	"errors"
	"net/netip"
	"slices"

	"github.com/google/nftables"
)

// Before Linux 6.5 a rule cannot just ask whether a map has a key. It could load the value and ignore it, but `nft list`
// omits such a lookup, so a ruleset that is saved and loaded again would lose the condition. Each map that rules ask in
// this way therefore has a set of its keys, which changes in the same transactions.

// keyedMaps are the maps of the networks' table that have a set of their keys.
var keyedMaps = []func(netip.Addr) *nftables.Set{translatedBy, undecided, away, published}

func isKeyed(s *nftables.Set) bool {
	return s.Name == fragmented().Name ||
		slices.ContainsFunc(keyedMaps, func(m func(netip.Addr) *nftables.Set) bool { return m(netip.IPv4Unspecified()).Name == s.Name })
}

// keysOf returns the set of a map's keys.
func keysOf(m *nftables.Set) *nftables.Set {
	return &nftables.Set{Table: m.Table, Name: m.Name + "-keys", KeyType: m.KeyType}
}

func withoutValues(all []nftables.SetElement) (keys []nftables.SetElement) {
	for _, e := range all {
		keys = append(keys, nftables.SetElement{Key: e.Key})
	}
	return keys
}

// copyKeys adds to a transaction what makes the set of a map's keys complete. An earlier release has left none.
func copyKeys(c *nftables.Conn, m *nftables.Set) error {
	all, _ := elementsOf(m) // a map that is missing is empty
	keys := keysOf(m)
	err := c.AddSet(keys, nil)
	c.FlushSet(keys)
	for some := range slices.Chunk(withoutValues(all), elementsAtOnce) {
		err = errors.Join(err, c.SetAddElements(keys, some))
	}
	return err
}

// addElements adds elements to a set or a map in one transaction.
func addElements(c *nftables.Conn, s *nftables.Set, all []nftables.SetElement) error {
	err := c.SetAddElements(s, all)
	if keys := keysOf(s); isKeyed(s) {
		err = errors.Join(err, c.AddSet(keys, nil), c.SetAddElements(keys, withoutValues(all)))
	}
	return errors.Join(err, c.Flush())
}

// deleteElements deletes elements, which have only keys, from a set or a map in one transaction.
func deleteElements(c *nftables.Conn, s *nftables.Set, all []nftables.SetElement) error {
	err := c.SetDeleteElements(s, all)
	if keys := keysOf(s); isKeyed(s) { // adding them first keeps the deletion from failing
		err = errors.Join(err, c.AddSet(keys, nil), c.SetAddElements(keys, all), c.SetDeleteElements(keys, all))
	}
	return errors.Join(err, c.Flush())
}
