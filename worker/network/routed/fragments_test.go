package routed

import (
	"encoding/binary"
	"net"
	"net/netip"
	"testing"
	"time"

	"drover/internal/model/routes"
	"drover/worker/network"
)

func TestOnlyRelayedSegmentsMayBeFragmented(t *testing.T) {
	r, addr := newRouter(t, nil), netip.MustParseAddr("172.16.128.1")
	gateway, peer := netip.MustParseAddrPort("192.168.9.1:7000"), netip.MustParseAddr("192.168.9.2")
	addLink(t, veth("lan"), "192.168.9.1/24")
	neighbour := neighbourAt(t, "lan-far", "192.168.9.2/24", "192.168.9.1")
	must(t, r.Hold(addr, inner.MTU))
	defer r.Detach(addr)
	for _, port := range []uint16{20000, 20001} { // the second finds the table there
		c := routes.Connection{Local: netip.AddrPortFrom(addr, 61000), Peer: netip.AddrPortFrom(peer, port)}
		_, err := r.Relay(addr, []Relayed{{Connection: c, Was: gateway, Accepted: true}})
		must(t, err)
	}
	r.pruneFragmented()

	in, err := net.ListenIP("ip4:tcp", nil)
	must(t, err)
	defer in.Close()
	must(t, in.SetDeadline(time.Now().Add(time.Minute)))
	var out *net.IPConn
	must(t, network.Within(neighbour, func() (err error) {
		out, err = net.DialIP("ip4:tcp", nil, &net.IPAddr{IP: gateway.Addr().AsSlice()})
		return err
	}))
	defer out.Close()
	for port, want := range map[uint16]bool{20000: true, 20001: true, 20002: false} {
		segment, packet := make([]byte, 20), make([]byte, 100)
		binary.BigEndian.PutUint16(segment, port)
		binary.BigEndian.PutUint16(segment[2:], gateway.Port())
		segment[12], segment[13] = 5<<4, 0x10 // an acknowledgement without options
		_, err := out.Write(segment)
		must(t, err)
		for binary.BigEndian.Uint16(packet[20:]) != port {
			_, err := in.Read(packet) // with its IP header
			must(t, err)
		}
		if may := packet[6]&0x40 == 0; may != want {
			t.Errorf("a segment from port %d may be fragmented: %t", port, may)
		}
	}

	must(t, takeBack(addr)) // the second
	r.pruneFragmented()
	if left, err := elementsOf(fragmented()); len(left) != 1 {
		t.Errorf("one connection is relayed, and %d may be fragmented: %v", len(left), err)
	}
	forgetFlowsOf([]netip.Addr{addr})
	r.pruneFragmented()
	if left, err := elementsOf(fragmented()); err == nil {
		t.Errorf("the table stays without relayed connections, with %d elements", len(left))
	}
}
