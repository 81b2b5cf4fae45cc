package network

import (
	"net/netip"
	"slices"

	"github.com/google/nftables"
	"github.com/google/nftables/binaryutil"
	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"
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

// rest returns the last rules of a fence's chain in a workload's own namespace. They treat every other address like the
// first.
func rest(family nftables.TableFamily, hook string, k kind) (rules [][]expr.Any) {
	accept, drop := &expr.Verdict{Kind: expr.VerdictAccept}, []expr.Any{&expr.Verdict{Kind: expr.VerdictDrop}}
	if family == nftables.TableFamilyARP {
		return [][]expr.Any{drop}
	}
	link := expr.MetaKeyOIFTYPE
	if hook == "in" {
		link = expr.MetaKeyIIFTYPE
	}
	rules = append(rules, []expr.Any{&expr.Meta{Key: link, Register: 1}, equal(binaryutil.NativeEndian.PutUint16(unix.ARPHRD_LOOPBACK)), accept})
	if hook != "in" {
		// Reports of IPv6 multicast groups come from no global address, and tell switches early where to send a group.
		for _, report := range []byte{131, 143} {
			rules = append(rules, slices.Concat(meta(expr.MetaKeyL4PROTO, unix.IPPROTO_ICMPV6), transport(0, []byte{report}), []expr.Any{accept}))
		}
	}
	if k.answers && hook != "last" {
		rules = append(rules, answer(hook, netip.IPv4Unspecified()), answer(hook, netip.IPv6Unspecified()))
	}
	if k.loses != nil && hook == "out" {
		rules = append(rules, slices.Concat(meta(expr.MetaKeyL4PROTO, unix.IPPROTO_UDP), k.loses))
	}
	return append(rules, drop)
}

// unlessAny returns a condition on an address, or none for the unspecified address, which stands for its whole family.
func unlessAny(addr netip.Addr, condition []expr.Any) []expr.Any {
	if addr.IsUnspecified() {
		return nil
	}
	return condition
}
