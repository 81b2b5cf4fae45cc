package network

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"drover/engine/image"
)

func addrPort(a net.Addr) netip.AddrPort {
	p := a.(*net.TCPAddr).AddrPort()
	return netip.AddrPortFrom(p.Addr().Unmap(), p.Port())
}

// Clients and servers that only wait hear that the workload's end of their connections is gone: a workload came back
// elsewhere without them. What has connected to the new one stays.
func TestPeersThatOnlyWaitHearThatTheirConnectionsHaveEnded(t *testing.T) {
	eachFamily(t, func(t *testing.T, l *lan, address netip.Prefix, _ netip.Addr) {
		old := l.workload("alpha", "old", Config{Address: address})
		services := l.listen(old, port(address.Addr()))
		var gone []image.Connection
		var waiting []net.Conn
		c, err := l.dial(l.path("client"), services.Addr().String(), 2*time.Minute)
		if err != nil {
			t.Fatal(err)
		}
		waiting = append(waiting, c)
		gone = append(gone, image.Connection{Local: addrPort(c.RemoteAddr()), Peer: addrPort(c.LocalAddr()), Accepted: true})
		other := l.listen(l.path("client"), port(clientAddr(address)))
		if c, err = l.dial(old, other.Addr().String(), 2*time.Minute); err != nil {
			t.Fatal(err)
		}
		gone = append(gone, image.Connection{Local: addrPort(c.LocalAddr()), Peer: addrPort(c.RemoteAddr())})
		if c, err = other.Accept(); err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		waiting = append(waiting, c)

		// The host dies: nobody there says good-bye.
		if err := Fence(ctx, old, address.Addr()); err != nil {
			t.Fatal(err)
		}
		again := l.workload("beta", "again", Config{Address: address})
		echo(l.listen(again, port(address.Addr())))
		if err := Announce(ctx, again, address.Addr()); err != nil {
			t.Fatal(err)
		}
		lives, err := l.dial(l.path("client"), port(address.Addr()), 2*time.Minute)
		if err != nil {
			t.Fatal(err)
		}
		gone = append(gone, // none of these may do harm
			image.Connection{Local: addrPort(lives.RemoteAddr()), Peer: addrPort(lives.LocalAddr()), Accepted: true},
			image.Connection{Local: netip.MustParseAddrPort("127.0.0.1:7000"), Peer: netip.MustParseAddrPort("127.0.0.1:4000")},
			image.Connection{Local: netip.MustParseAddrPort("198.51.100.1:7000"), Peer: netip.MustParseAddrPort("198.51.100.2:4000")},
		)
		told := make(chan error, 1)
		go func() { told <- ResetPeers(ctx, again, gone) }()
		for i, c := range waiting {
			_ = c.SetReadDeadline(time.Now().Add(time.Minute))
			if _, err := c.Read(make([]byte, 1)); !errors.Is(err, unix.ECONNRESET) {
				t.Errorf("peer %d that only waits: %v, want a reset", i, err)
			}
		}
		if err := <-told; err != nil {
			t.Error(err)
		}
		if ok, err := says(lives, "hello", 2*time.Minute); !ok {
			t.Errorf("a connection to the new tree does not answer: %v", err)
		}
	})
}

func TestOnlyPeersElsewhereAreTold(t *testing.T) {
	own := []net.Addr{&net.IPNet{IP: net.IPv4(10, 0, 0, 50), Mask: net.CIDRMask(24, 32)}, &net.IPNet{IP: net.IPv4(127, 0, 0, 1), Mask: net.CIDRMask(8, 32)}}
	for _, c := range []struct {
		local, peer string
		told        bool
	}{
		{"10.0.0.50:7000", "10.0.0.9:4000", true},
		{"10.0.0.50:7000", "10.0.0.50:4000", false},
		{"127.0.0.1:7000", "127.0.0.1:4000", false},
		{"10.0.0.50:7000", "127.0.0.2:4000", false},
		{"10.0.0.1:7000", "10.0.0.9:4000", false}, // an address of the host that died
	} {
		all := []image.Connection{{Local: netip.MustParseAddrPort(c.local), Peer: netip.MustParseAddrPort(c.peer)}}
		if got := len(fromHere(own, all)) == 1; got != c.told {
			t.Errorf("%s to %s: told %t, want %t", c.local, c.peer, got, c.told)
		}
	}
}

func TestTellingPeersEndsWithItsContext(t *testing.T) {
	l := newLAN(t)
	l.host("alpha", "10.0.0.1/24")
	over, cancel := context.WithCancel(ctx)
	cancel()
	all := []image.Connection{{Local: netip.MustParseAddrPort("10.0.0.1:7000"), Peer: netip.MustParseAddrPort("10.0.0.9:4000")}}
	if err := ResetPeers(over, l.path("alpha"), all); !errors.Is(err, context.Canceled) {
		t.Errorf("got %v", err)
	}
}
