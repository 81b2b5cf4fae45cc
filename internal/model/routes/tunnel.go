package routes

import (
	"encoding/base64"
	"net/netip"

	"drover/internal/errs"
)

// Encryption says whether the tunnel between the hosts is encrypted.
type Encryption string

const (
	// Pending is the plain tunnel of networks that were added before all hosts could encrypt. The leader ends it.
	Pending   Encryption = ""
	Encrypted Encryption = "on"
	Plain     Encryption = "off" // only by an admin's order
)

// Check refuses what an admin cannot choose.
func (e Encryption) Check() error {
	if e != Encrypted && e != Plain {
		return errs.New(errs.Invalid, "the tunnel's encryption is on or off, not %q", e)
	}
	return nil
}

// Tunnel has the settings that all networks of a cluster share.
type Tunnel struct {
	Encryption Encryption `json:"encryption,omitempty"`
	// Rotation rises whenever every host must make a new key. It is a time, so that it also rises in a new cluster.
	Rotation uint64 `json:"rotation,omitempty"`
}

// Key is a WireGuard key. Its text is base64, as in wg(8).
type Key [32]byte

// IsZero reports whether there is no key.
func (k Key) IsZero() bool { return k == Key{} }

// MarshalText implements encoding.TextMarshaler.
func (k Key) MarshalText() ([]byte, error) { return base64.StdEncoding.AppendEncode(nil, k[:]), nil }

// UnmarshalText implements encoding.TextUnmarshaler.
func (k *Key) UnmarshalText(text []byte) error {
	b, err := base64.StdEncoding.AppendDecode(nil, text)
	if err != nil || len(b) != len(k) {
		return errs.New(errs.Invalid, "a key of the tunnel is %d bytes in base64", len(k))
	}
	*k = Key(b)
	return nil
}

// Sizes of packets, in bytes.
const (
	// EthernetMTU is assumed of the path between two hosts, even if their own links carry more.
	EthernetMTU = 1500
	// VXLANOverhead is what VXLAN over IPv4 adds to a packet.
	VXLANOverhead = 50
	// wireGuardOverhead is the same for WireGuard, and ipv6Overhead what either adds more over IPv6.
	wireGuardOverhead, ipv6Overhead = 60, 20
)

// Overhead returns how many bytes the tunnel adds to a packet, between hosts with addresses like this one.
func (e Encryption) Overhead(like netip.Addr) int {
	overhead := VXLANOverhead
	if e == Encrypted {
		overhead += wireGuardOverhead
	}
	if like.Is6() {
		overhead += ipv6Overhead
	}
	return overhead
}

// Needs returns the MTU that a host's link should have for a network. That is no more than Ethernet's if the network
// fits that in a plain tunnel: encrypted, its largest packets are split inside the tunnel, and TCP is told to avoid them.
func (e Encryption) Needs(networkMTU int, like netip.Addr) int {
	needed := networkMTU + e.Overhead(like)
	if networkMTU+Plain.Overhead(like) <= EthernetMTU {
		return min(needed, EthernetMTU)
	}
	return needed
}
