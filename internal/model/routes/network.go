// Package routes defines cluster networks, and what the record and the hosts tell each other about them. The types are
// sent and stored as JSON. The package does no I/O. Start with Network, then read Update.
package routes

import (
	"iter"
	"net/netip"

	"drover/internal/errs"
	"drover/internal/model/workload"
)

// Limits of a cluster.
const (
	MaxNetworks = 64
	// MaxNumber is the highest number of a host. The addresses above are for local use.
	MaxNumber = 65_000
	// MinMTU is what IPv6 needs.
	MinMTU, MaxMTU = 1280, 9000
)

// Announce says how the network outside the cluster learns where an address is.
type Announce string

const (
	Private Announce = ""      // it does not: hosts translate the addresses
	Table   Announce = "table" // from a routing table of the owner, which a routing daemon exports
	Hook    Announce = "hook"  // from a program on the owner, which tells the provider
)

// Network is a range of addresses that the hosts route to each other.
type Network struct {
	Name     string       `json:"name"`
	Range    netip.Prefix `json:"range"`
	Announce Announce     `json:"announce,omitempty"`
	MTU      int          `json:"mtu"` // of its workloads' links
}

// Every host has an address in each of these ranges, from which it talks to workloads. The first is reserved for
// benchmarks (RFC 2544), so the Internet does not use it.
var (
	hosts4 = netip.MustParsePrefix("198.19.0.0/16")
	hosts6 = netip.MustParsePrefix("fd64:726f:7672::/112")
)

// HostRange returns the range of the hosts' addresses in the family of like.
func HostRange(like netip.Addr) netip.Prefix {
	if like.Is4() {
		return hosts4
	}
	return hosts6
}

// HostAddress returns the address of the host with that number, in the family of like.
func HostAddress(number int, like netip.Addr) netip.Addr {
	b := HostRange(like).Addr().AsSlice()
	b[len(b)-2], b[len(b)-1] = byte(number>>8), byte(number)
	addr, _ := netip.AddrFromSlice(b)
	return addr
}

// NumberOf returns the number of the host that has an address of HostRange.
func NumberOf(addr netip.Addr) int {
	b := addr.AsSlice()
	return int(b[len(b)-2])<<8 | int(b[len(b)-1])
}

// unusable are ranges in which no workload can live.
var unusable = []netip.Prefix{
	hosts4, hosts6, netip.MustParsePrefix("0.0.0.0/8"), netip.MustParsePrefix("127.0.0.0/8"), netip.MustParsePrefix("169.254.0.0/16"),
	netip.MustParsePrefix("224.0.0.0/3"), netip.MustParsePrefix("::/8"), netip.MustParsePrefix("fe80::/10"), netip.MustParsePrefix("ff00::/8"),
}

// Check returns the first problem of a network. An MTU of 0 is yet to be chosen.
func (n Network) Check() error {
	if err := workload.ValidName("network", n.Name); err != nil {
		return err
	}
	switch {
	case !n.Range.IsValid():
		return errs.New(errs.Invalid, "network %s needs a range of the form 172.16.128.0/20 or fd00:88::/64", n.Name)
	case n.Range != n.Range.Masked():
		return errs.New(errs.Invalid, "%s is an address in a range, and not its beginning", n.Range).WithNext("write %s", n.Range.Masked())
	case n.Announce != Private && n.Announce != Table && n.Announce != Hook:
		return errs.New(errs.Invalid, "a network is announced by table or by hook, not by %q", n.Announce)
	case n.MTU != 0 && (n.MTU < MinMTU || n.MTU > MaxMTU):
		return errs.New(errs.Invalid, "an MTU of %d is not between %d and %d", n.MTU, MinMTU, MaxMTU)
	}
	for _, p := range unusable {
		if p.Overlaps(n.Range) {
			return errs.New(errs.Invalid, "%s overlaps %s, which is reserved", n.Range, p).WithNext("choose another range")
		}
	}
	return nil
}

// Addresses yields the addresses that can be assigned to workloads, lowest first. It leaves out the first and the last
// of a range with more than two, because other machines may treat them as the network and broadcast addresses.
func (n Network) Addresses() iter.Seq[netip.Addr] {
	return func(yield func(netip.Addr) bool) {
		small := n.Range.Addr().BitLen()-n.Range.Bits() <= 1
		for a := n.Range.Addr(); n.Range.Contains(a); a = a.Next() {
			if (small || a != n.Range.Addr() && n.Range.Contains(a.Next())) && !yield(a) {
				return
			}
		}
	}
}
