package docker

import (
	"math/rand/v2"
	"net/netip"
	"slices"
	"testing"

	workerapi "drover/worker/api"
)

func networkOf(subnet, ipRange string) (n dockerNetwork) {
	n.IPAM.Config = []dockerSubnet{{Subnet: netip.MustParsePrefix(subnet), IPRange: ipRange}}
	return n
}

func TestNoFixedAddressIsHandedOutAfterAnyUpdatesAndMoves(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	for _, n := range []dockerNetwork{networkOf("172.18.0.0/16", ""), networkOf("10.0.0.0/24", "10.0.0.128/25"), networkOf("fd00::/48", "")} {
		first, taken := n.IPAM.Config[0], make([]netip.Addr, 5)
		for round := range 200 {
			for i := range taken {
				if round > 0 && random.IntN(3) > 0 {
					continue
				}
				a := n.IPAM.Config[0].dynamic().Addr()
				for a == first.Subnet.Addr() || a == first.gateway() || slices.Contains(taken, a) {
					a = a.Next()
				}
				taken[i] = a
			}
			n = n.reserving(taken)
			if s := n.IPAM.Config[0]; slices.ContainsFunc(taken, n.handsOut) || s.Gateway != first.gateway() || !first.dynamic().Contains(s.dynamic().Addr()) {
				t.Fatalf("in round %d, %v has become %v for %v", round, first, s, taken)
			}
		}
	}
}

func TestASmallSubnetKeepsRoomForAnUpdate(t *testing.T) {
	if n := networkOf("10.0.0.0/29", "").reserving([]netip.Addr{netip.MustParseAddr("10.0.0.2"), netip.MustParseAddr("10.0.0.4")}); n.IPAM.Config[0].IPRange != "" {
		t.Errorf("it has %v", n.IPAM.Config)
	}
}

func TestAFreeSubnetIsFromTheConfiguredPools(t *testing.T) {
	pool, v4 := addressPool{netip.MustParsePrefix("10.8.0.0/23"), 24}, netip.IPv4Unspecified()
	var inUse []netip.Prefix
	for _, fits := range []bool{true, true, false} {
		got := freeSubnet("shop", v4, []addressPool{pool}, inUse)
		if got.IsValid() != fits || got.Overlaps(pool.Base) != fits || slices.Contains(inUse, got) {
			t.Fatalf("beside %v it is %s", inUse, got)
		}
		inUse = append(inUse, got)
	}
	for _, like := range []netip.Addr{v4, netip.IPv6Unspecified()} {
		if shop, blog := freeSubnet("shop", like, nil, nil), freeSubnet("blog", like, nil, nil); shop == blog || shop.Addr().BitLen() != like.BitLen() {
			t.Errorf("two networks get %s and %s", shop, blog)
		}
	}
}

func TestTheTextThatComposeHasHashedIsFound(t *testing.T) {
	const printed = `{"profiles": ["p"], "build": {}, "command": ["$$a \u003e"], "depends_on": {"b": {}}, "deploy": {"replicas": 1}, "network_mode": "service:b"}`
	for _, want := range []string{
		`{"profiles":["p"],"command":["$a \u003e"],"depends_on":{"b":{}},"deploy":{},"network_mode":"container:1"}`,
		`{"command":["$a \u003e"],"deploy":{},"network_mode":"container:1"}`,
	} {
		if got := findHashed([]byte(printed), "container:1", configHash(want)); got != want {
			t.Errorf("found %q, not %s", got, want)
		}
	}
	for _, changed := range []string{printed, "", "[1]"} {
		if got := findHashed([]byte(changed), "container:1", configHash("earlier")); got != "" {
			t.Errorf("found %s in %s", got, changed)
		}
	}
}

func TestDockersOwnProfileNeedNotBeLoadedYet(t *testing.T) {
	with, own := dockerInfo{SecurityOptions: []string{"name=apparmor"}}, workerapi.Container{AppArmor: "docker-default"}
	if with.needed(own, false).AppArmor != "" || (dockerInfo{}).needed(own, true).AppArmor != "" {
		t.Error("it is required")
	}
	if with.needed(workerapi.Container{AppArmor: "mine"}, true).AppArmor == "" || (dockerInfo{}).needed(own, false).AppArmor == "" {
		t.Error("a profile that docker will not load is not required")
	}
}
