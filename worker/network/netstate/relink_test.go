package netstate

import (
	"encoding/json"
	"errors"
	"net/netip"
	"slices"
	"strings"
	"testing"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"github.com/vishvananda/netlink"

	"drover/internal/linux/rawnl"
	"drover/worker/network"
)

var ownTable = &nftables.Table{Family: nftables.TableFamilyINet, Name: "own"}

// dropsFrom makes a link, and a rule that looks up the link of a packet in a set that has it.
func dropsFrom(set *nftables.Set) error {
	err := netlink.LinkAdd(veth("near", "far"))
	near, missing := netlink.LinkByName("near")
	if err := errors.Join(err, missing); err != nil {
		return err
	}
	c := &nftables.Conn{}
	set.Table, set.Name, set.KeyType = c.AddTable(ownTable), "links", nftables.TypeIFIndex
	if err := errors.Join(c.AddSet(set, []nftables.SetElement{{Key: rawnl.U32(uint32(near.Attrs().Index))}}), c.Flush()); err != nil {
		return err
	}
	return addRule(ownTable.Family, &expr.Meta{Key: expr.MetaKeyIIF, Register: 1},
		&expr.Lookup{SourceRegister: 1, SetName: set.Name}, &expr.Verdict{Kind: expr.VerdictDrop})
}

func TestASetOfLinksFollowsTheirIndexes(t *testing.T) {
	s := read(t, newNamespace(t, false, func() error { return dropsFrom(&nftables.Set{}) }))
	target := newNamespace(t, true, func() error { return netlink.LinkAdd(veth("drover-a", "drover-b")) })
	carry(t, s, target)
	was, _ := named(s.Links, "near")
	is, _ := named(read(t, target).Links, "near")
	must(t, network.Within(target, func() error {
		got, err := (&nftables.Conn{}).GetSetElements(&nftables.Set{Table: ownTable, Name: "links"})
		if len(got) != 1 || rawnl.Uint32(got[0].Key) != is.Index || is.Index == was.Index {
			t.Errorf("the link was %d and is %d; the set has %v", was.Index, is.Index, got)
		}
		return err
	}))
}

// A host with a tunnel's module has more links in each namespace, and so numbers eth0 differently.
func TestARangeOfLinksIsRefusedBeforehandWhereTheyHaveOtherIndexes(t *testing.T) {
	s := read(t, newNamespace(t, false, func() error { return dropsFrom(&nftables.Set{Interval: true}) })).Outline()
	_, err := s.Try()
	must(t, err)
	s.Links[slices.IndexFunc(s.Links, func(l link) bool { return l.Name == "eth0" })].Index = 70
	if _, err := s.Try(); err == nil || !strings.Contains(err.Error(), "iifname") {
		t.Errorf("got %v", err)
	}
}

// The images of a checkpoint may be damaged. This covers what drover reads of them before the kernel gets them.
func FuzzState(f *testing.F) {
	seed, err := json.Marshal(read(f, newNamespace(f, false, func() error { return errors.Join(dropsFrom(&nftables.Set{}), addBridge("near")) })).Outline())
	must(f, err)
	f.Add(seed)
	f.Add([]byte(`{"links":[{"name":"tun0","kind":"tun"}],"routing":{"routes":["AA=="]},"nftables":[{"type":12}],"iptables":[{}],"flows":[""]}`))
	f.Fuzz(func(t *testing.T, stored []byte) {
		var s State
		if json.Unmarshal(stored, &s) != nil {
			return
		}
		s.Added(netip.Addr{})
		s.Attached()
		for _, m := range s.NFTables {
			describe(m)
		}
		for _, l := range lists {
			for _, body := range s.Routing[l.name] {
				header, a := rawnl.Split(body, l.header)
				l.identity(l.relink(header, a, indexes{2: 3}.of).Encode(header))
			}
		}
		if all, err := relinkFirewall(s.NFTables, indexes{2: 3}); err == nil && len(all) != len(s.NFTables) {
			t.Errorf("%d messages have become %d", len(s.NFTables), len(all))
		}
	})
}
