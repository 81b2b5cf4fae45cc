package sockets

import (
	"net/netip"
	"testing"

	"drover/engine"
	"drover/engine/image"
	"drover/worker/network"
)

func TestOnlyConnectionsThatCannotMoveAreCut(t *testing.T) {
	inet := func(transport image.Transport, local, peer string, inside bool) image.End {
		return image.End{Transport: transport, Local: netip.MustParseAddrPort(local), Peer: netip.MustParseAddrPort(peer), Inside: inside}
	}
	stream := func(inode uint32, path string) image.End {
		return image.End{Transport: image.UnixStream, Inode: inode, Path: path}
	}
	move := CutPolicy{Leaves: true, Address: netip.MustParseAddr("10.0.0.50"), Options: engine.Options{Outlets: []engine.Outlet{{Inode: 7}}}}
	agreed := move
	agreed.Options.ResetConnections = true
	checkpoint, apart := agreed, agreed
	checkpoint.Leaves, apart.OwnNetwork = false, true
	for name, c := range map[string]struct {
		end  image.End
		want [4]bool // in a move, with resets, in a checkpoint with resets, with resets and a network of its own
	}{
		"at its address":       {inet(image.TCP, "10.0.0.50:80", "10.0.0.9:4000", false), [4]bool{}},
		"outgoing":             {inet(image.TCP, "10.0.0.1:4000", "10.0.0.9:5432", false), [4]bool{false, true, false, false}},
		"within the tree":      {inet(image.TCP, "127.0.0.1:4000", "127.0.0.1:5432", true), [4]bool{}},
		"to a neighbour":       {inet(image.TCP, "[::1]:4000", "[::1]:5432", false), [4]bool{false, true, false, false}},
		"to the host's epmd":   {inet(image.TCP, "127.0.0.1:4000", "127.0.0.1:4369", false), [4]bool{true, true, false, false}},
		"to its own epmd":      {inet(image.TCP, "127.0.0.1:4000", "127.0.0.1:4369", true), [4]bool{}},
		"to a distant epmd":    {inet(image.TCP, "10.0.0.1:4000", "10.0.0.9:4369", false), [4]bool{false, true, false, false}},
		"UDP":                  {inet(image.UDP, "10.0.0.1:4000", "10.0.0.9:8125", false), [4]bool{false, true, true, false}},
		"UDP over loopback":    {inet(image.UDP, "127.0.0.1:4000", "127.0.0.1:8125", false), [4]bool{}},
		"SSSD":                 {stream(1, "/var/lib/sss/pipes/nss"), [4]bool{true, true, true, true}},
		"D-Bus":                {stream(1, "/run/dbus/system_bus_socket"), [4]bool{false, true, true, true}},
		"the journal's stream": {stream(7, "/run/systemd/journal/stdout"), [4]bool{}},
	} {
		if got := [4]bool{move.cuts(c.end), agreed.cuts(c.end), checkpoint.cuts(c.end), apart.cuts(c.end)}; got != c.want {
			t.Errorf("%s: cut %v, want %v", name, got, c.want)
		}
	}
}

func TestConnectionsAcrossABridgeWithinASetAreNotCut(t *testing.T) {
	at, addr := netip.MustParseAddrPort, netip.MustParseAddr
	app, db, gateway := addr("10.89.0.2"), addr("10.89.0.3"), addr("10.89.0.1")
	o := engine.Options{ResetConnections: true, SetAddresses: []netip.Addr{app, db, gateway}, SetPeers: []netip.Addr{app}}
	published := func(client, public string) network.Flow {
		return network.Flow{Client: at(client), Public: at(public), Inner: at("10.89.0.3:5432"), Masked: at("10.89.0.1:4000")}
	}
	for name, c := range map[string]struct {
		flow network.Flow
		cut  bool
	}{
		"from a member":                  {network.Flow{Client: at("10.89.0.2:4000"), Public: at("10.89.0.3:5432"), Inner: at("10.89.0.3:5432")}, false},
		"from another container":         {network.Flow{Client: at("10.89.0.4:4000"), Public: at("10.89.0.3:5432"), Inner: at("10.89.0.3:5432")}, true},
		"from a member, by the gateway":  {published("10.89.0.2:4000", "10.89.0.1:15432"), false},
		"by the source's own address":    {published("10.89.0.2:4000", "10.0.0.1:15432"), true},
		"from a host that has no member": {published("127.0.0.1:4000", "127.0.0.1:15432"), true},
	} {
		p := CutPolicy{Leaves: true, OwnNetwork: true, Options: o, NAT: NAT{}}
		if inSet(c.flow, o) {
			p.NAT = NewNAT([]network.Flow{c.flow})
		}
		if got := p.cuts(image.End{Transport: image.TCP, Local: c.flow.Inner, Peer: c.flow.Peer()}); got != c.cut {
			t.Errorf("%s: cut is %t", name, got)
		}
	}
}
