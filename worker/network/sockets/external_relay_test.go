package sockets

import (
	"net/netip"
	"slices"
	"testing"

	"drover/engine/image"
)

func TestConnectionsStayApartAtTheWorkloadsAddress(t *testing.T) {
	end := func(local, peer string) image.End {
		return image.End{Transport: image.TCP, Local: netip.MustParseAddrPort(local), Peer: netip.MustParseAddrPort(peer)}
	}
	ends := []image.End{
		end("10.0.0.1:80", "192.0.2.1:4000"), end("10.0.0.2:80", "192.0.2.1:4000"), end("10.0.0.1:80", "192.0.2.1:4001"), end("10.0.0.1:80", "192.0.2.1:4002"),
		end("10.0.0.1:443", "192.0.2.1:4003"), end("10.88.0.1:80", "192.0.2.1:4000"),
	}
	ends[3].Over, ends[4].Accepted = true, true
	chosen := map[image.Connection]bool{}
	for _, e := range ends[:5] {
		chosen[connectionOf(e)] = true
	}
	changed, open, err := readdressed(ends, chosen, netip.MustParseAddr("10.88.0.1"))
	var got []string
	for _, e := range changed {
		got = append(got, e.Local.String())
	}
	if want := []string{"10.88.0.1:61000", "10.88.0.1:61001", "10.88.0.1:80", "10.88.0.1:80", "10.88.0.1:61000"}; err != nil || !slices.Equal(got, want) {
		t.Errorf("the sockets get %v, not %v: %v", got, want, err)
	}
	if len(open) != 4 || open[1].Was != ends[1].Local || open[1].Local != changed[1].Local {
		t.Errorf("the host relays %+v", open)
	}
}
