package doctor

import (
	"maps"
	"net/netip"
	"slices"

	"golang.org/x/sys/unix"

	"drover/internal/linux/conntrack"
	"drover/internal/linux/socktab"
	"drover/worker/network"
	"drover/worker/network/servers"
)

// visit says that a client has a TCP connection to an address and port of this host, or has just had one.
type visit struct {
	at   netip.AddrPort
	from netip.Addr
}

// visitsTo returns the visits to some ports, as far as the kernel remembers them. A connection that its client has closed
// first, or that is forwarded to a container, is known only to the connection tracker. own are the host's addresses.
func visitsTo(ports []int, own []netip.Addr) []visit {
	seen := map[visit]bool{}
	add := func(at, from netip.AddrPort) {
		if addr := at.Addr().Unmap(); slices.Contains(ports, int(at.Port())) && (addr.IsLoopback() || slices.Contains(own, addr)) {
			seen[visit{netip.AddrPortFrom(addr, at.Port()), from.Addr().Unmap()}] = true
		}
	}
	sockets, _ := socktab.ListTCP(socktab.Connected | 1<<unix.BPF_TCP_TIME_WAIT) // the tracker may know them too
	for _, s := range sockets {
		add(s.Local, s.Remote)
	}
	if conntrack.InUse() {
		for _, family := range []netip.Addr{netip.IPv4Unspecified(), netip.IPv6Unspecified()} {
			_ = conntrack.DeleteFunc(family, func(f conntrack.Flow) bool { // it only lists
				if f.Proto == unix.IPPROTO_TCP && (f.Open() || f.Over()) {
					add(f.Public, f.Client)
				}
				return false
			})
		}
	}
	return slices.Collect(maps.Keys(seen))
}

// addressesIn returns the global addresses in a network namespace, or in the host's for "".
func addressesIn(netns string) (all []netip.Addr) {
	prefixes, _ := network.Addresses(netns) // a container may have ended
	for _, p := range prefixes {
		all = append(all, p.Addr().Unmap())
	}
	return all
}

// withoutTies leaves out the visits that tie workloads to each other, which have their own findings: those from a container
// that is a workload, and those at the address of another workload than the named one.
func withoutTies(all []visit, name string, here []servers.Workload) []visit {
	for _, w := range here {
		var inside []netip.Addr
		if w.NetNS != "" && len(all) > 0 {
			inside = addressesIn(w.NetNS)
		}
		all = slices.DeleteFunc(all, func(v visit) bool {
			return slices.Contains(inside, v.from) || w.Name != name && v.at.Addr() == w.Address
		})
	}
	return all
}
