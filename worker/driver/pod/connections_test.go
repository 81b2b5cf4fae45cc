package pod

import (
	"net/netip"
	"testing"

	"drover/engine/image"
	"drover/worker/network"
)

func TestARelayChangesNothingThatThePeerSees(t *testing.T) {
	at, next := netip.MustParseAddrPort, []netip.Addr{netip.MustParseAddr("fd00::9"), netip.MustParseAddr("10.2.0.9")}
	own := func(netip.Addr) (netip.Addr, error) { return netip.MustParseAddr("10.0.0.1"), nil }
	ends := []image.End{{Local: at("10.1.0.5:80"), Peer: at("10.1.0.7:4000")}, {Local: at("10.1.0.5:80"), Peer: at("10.3.0.7:4000")}, {Local: at("10.1.0.5:5000"), Peer: at("8.8.8.8:443")}}
	got, err := plan(ends, []network.Flow{
		{Client: at("10.1.0.7:4000"), Public: at("10.96.0.50:80"), Inner: at("10.1.0.5:80")},
		{Client: at("10.3.0.7:4000"), Public: at("10.1.0.5:80"), Inner: at("10.1.0.5:80")},
		{Client: at("10.1.0.5:5000"), Public: at("8.8.8.8:443"), Inner: at("8.8.8.8:443"), Masked: at("10.0.0.1:7000")},
	}, next, own)
	for i, want := range []network.Flow{
		{Client: at("10.1.0.7:4000"), Public: at("10.96.0.50:80"), Inner: at("10.2.0.9:80"), Masked: at("10.0.0.1:61000")},
		{Client: at("10.3.0.7:4000"), Public: at("10.1.0.5:80"), Inner: at("10.2.0.9:80"), Masked: at("10.0.0.1:61001")},
		{Client: at("10.2.0.9:5000"), Public: at("10.0.0.1:61000"), Inner: at("8.8.8.8:443"), Masked: at("10.0.0.1:7000")},
	} {
		if err != nil || got[i] != want || ends[i].Peer != want.Masked && ends[i].Peer != want.Public {
			t.Fatalf("%v, %+v, with the peer %s", err, got, ends[i].Peer)
		}
	}
	if _, err := plan(ends, got, next[:1], own); err == nil {
		t.Error("IPv4 is relayed to IPv6")
	}
}

func TestSparePortsDifferAndAreNotEphemeral(t *testing.T) {
	seen := map[uint16]bool{}
	for n := 0; ; n++ {
		port, has := sparePort(n)
		if !has {
			break
		}
		if seen[port] || port < 1024 || port >= 30000 && port < 61000 {
			t.Fatalf("port %d is %d", n, port)
		}
		seen[port] = true
	}
	if len(seen) < 30000 {
		t.Errorf("there are %d", len(seen))
	}
}
