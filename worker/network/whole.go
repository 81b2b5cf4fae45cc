package network

import (
	"net/netip"
	"slices"

	"github.com/google/nftables"
	"golang.org/x/sys/unix"

	"drover/internal/linux/nft"
)

// A workload can add addresses to its own namespace at any time, route whole subnets to itself, or answer ARP for
// others. So a fence there does not end at the workload's address: it drops whatever is not on loopback.

// tablesIn returns all tables of a fence in a namespace. In a workload's own, it needs the one for ARP in any case.
func tablesIn(nsPath string, addr netip.Addr) []*nftables.Table {
	tables := fenceTables(addr)
	if nsPath != "" && addr.Is6() {
		tables = append(tables, &nftables.Table{Family: nftables.TableFamilyARP, Name: tables[0].Name})
	}
	return tables
}

// rest returns the last rules of a fence's chain in a workload's own namespace. They fence every other address in the
// same way as the workload's.
func rest(family nftables.TableFamily, hook string, k kind) (rules []nft.Part) {
	if family == nftables.TableFamilyARP {
		return []nft.Part{nft.Drop}
	}
	loopback := nft.ToLoopback
	if hook == "in" {
		loopback = nft.FromLoopback
	}
	rules = append(rules, slices.Concat(loopback, nft.Accept))
	if hook != "in" {
		// Reports of IPv6 multicast groups come from no global address, and tell switches early where to send a group.
		for _, report := range []byte{131, 143} {
			rules = append(rules, slices.Concat(nft.ICMPTypeIs(unix.IPPROTO_ICMPV6, report), nft.Accept))
		}
	}
	if k.answers && hook != "last" {
		rules = append(rules, answer(hook, netip.IPv4Unspecified()), answer(hook, netip.IPv6Unspecified()))
	}
	if k.loses != nil && hook == "out" {
		rules = append(rules, slices.Concat(nft.IsUDP, k.loses))
	}
	return append(rules, nft.Drop)
}

// unlessAny returns a condition on an address, or none for the unspecified address, which stands for its whole family.
func unlessAny(addr netip.Addr, condition nft.Part) nft.Part {
	if addr.IsUnspecified() {
		return nil
	}
	return condition
}
