package routed

import (
	"maps"
	"net/netip"
	"slices"
	"testing"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"

	"drover/internal/linux/nft"
	"drover/internal/model/routes"
)

func TestNoRuleAsksAMapWithoutTakingItsValue(t *testing.T) {
	newRouter(t, nil)
	for _, like := range both {
		must(t, withTables(func(c *nftables.Conn) error {
			sets, err := c.GetSets(tableFor(like, tableName))
			must(t, err)
			var rules []*nftables.Rule
			chains, err := nft.Count(tableFor(like, tableName))
			for name := range chains {
				some, err := c.GetRules(tableFor(like, tableName), &nftables.Chain{Name: name})
				must(t, err)
				rules = append(rules, some...)
			}
			lookups := 0
			for _, rule := range rules {
				for _, e := range rule.Exprs {
					if l, is := e.(*expr.Lookup); is && !l.IsDestRegSet {
						if lookups++; slices.ContainsFunc(sets, func(s *nftables.Set) bool { return s.Name == l.SetName && s.IsMap }) {
							t.Errorf("Linux 6.1 would reject the lookup in %s", l.SetName)
						}
					}
				}
			}
			if lookups == 0 {
				t.Error("no lookup was seen")
			}
			return err
		}))
	}
}

func TestTheKeysOfAMapFollowItAlsoAfterAnUpgrade(t *testing.T) {
	r, like := newRouter(t, nil), six.Range.Addr()
	m := translatedBy(like)
	wantKeys := func(when string, n int) {
		t.Helper()
		got, want := slices.Sorted(maps.Keys(contentOf(keysOf(m)))), slices.Sorted(maps.Keys(contentOf(m)))
		if len(want) != n || !slices.Equal(got, want) {
			t.Errorf("%s the map has %d keys and its set %d, want %d", when, len(want), len(got), n)
		}
	}
	change := func(from, to uint16) {
		t.Helper()
		want := map[string][]byte{}
		for port := from; port < to; port++ {
			want[keyOf(routes.Connection{Local: netip.AddrPortFrom(like, 80), Peer: netip.AddrPortFrom(like, port)})] = like.AsSlice()
		}
		_, err := replace(m, nil, want)
		must(t, err)
	}
	empty := func() {
		must(t, withTables(func(c *nftables.Conn) error { c.FlushSet(keysOf(m)); return c.Flush() }))
	}
	change(0, 1500)
	change(1000, 2200)
	wantKeys("after two changes", 1200)
	empty()
	must(t, withHandle(r.loadRulesLocked))
	wantKeys("after the rules were loaded", 1200)
	empty()
	change(0, 1)
	wantKeys("after its keys were lost", 1)
}
