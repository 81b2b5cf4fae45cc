package conntrack

import (
	"net/netip"
	"slices"

	"golang.org/x/sys/unix"
)

// Flow is a connection as this host tracks it, such as one that it forwards to a published port.
type Flow struct {
	Proto  uint8          `json:"proto"`
	Client netip.AddrPort `json:"client"`
	Public netip.AddrPort `json:"public"` // what the client has connected to
	Inner  netip.AddrPort `json:"inner"`  // the translated destination
	State  uint8          `json:"state"`  // of TCP, as the connection tracker numbers them
	Life   uint32         `json:"life"`   // seconds until it is forgotten
	// Masked is the translated source, if it is not Client.
	Masked netip.AddrPort `json:"masked,omitzero"`
}

// OpenFlow returns an established TCP connection that is not translated, with the kernel's default timeout.
func OpenFlow(client, server netip.AddrPort) Flow {
	const fiveDays = 5 * 24 * 60 * 60
	return Flow{Proto: unix.IPPROTO_TCP, Client: client, Public: server, Inner: server, State: tcpEstablished, Life: fiveDays}
}

// Peer returns the client as the server sees it.
func (f Flow) Peer() netip.AddrPort {
	if f.Masked.IsValid() {
		return f.Masked
	}
	return f.Client
}

// Open reports whether a TCP connection has completed its handshake, and is not over.
func (f Flow) Open() bool { return f.State >= tcpEstablished && !f.Over() }

// Over reports whether the connection was closed.
func (f Flow) Over() bool { return f.State >= tcpTimeWait }

// Relayed returns the flow that replaces f when one of its ends has moved from the address was to the address now. The moved
// end sees the other one at via, an address of this host. The other end notices nothing.
func (f Flow) Relayed(was, now, via netip.AddrPort) Flow {
	if f.Client == was {
		f.Client, f.Public, f.Masked = now, via, f.Peer()
	} else {
		f.Inner, f.Masked = now, via
	}
	return f
}

// Valid reports whether Conn.Replace can encode a flow: it is TCP or UDP, and all its addresses are of one family.
func Valid(f Flow) bool {
	return (f.Proto == unix.IPPROTO_TCP || f.Proto == unix.IPPROTO_UDP) &&
		!slices.ContainsFunc([]netip.AddrPort{f.Client, f.Public, f.Inner, f.Peer()}, func(a netip.AddrPort) bool {
			return !a.IsValid() || a.Addr().BitLen() != f.Public.Addr().BitLen() || a.Addr().Zone() != ""
		})
}
