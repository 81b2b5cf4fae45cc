package docker

import (
	"cmp"
	"crypto/sha256"
	"encoding/binary"
	"maps"
	"math/big"
	"net/netip"
	"slices"
)

// docker reserves a fixed address only while its container runs. So a network that drover creates hands out the other
// addresses from a range that has none of the fixed ones.

// rangeLabel, followed by a subnet, is the label that keeps the user's own range, or "", once drover has narrowed it.
const rangeLabel = "drover.range."

// dynamic returns the addresses that docker hands out.
func (s dockerSubnet) dynamic() netip.Prefix {
	given, _ := netip.ParsePrefix(s.IPRange) // there may be none
	return cmp.Or(given, s.Subnet).Masked()
}

// gateway returns the host's address. Before release 29, docker does not tell one that it has chosen in a given subnet.
func (s dockerSubnet) gateway() netip.Addr {
	first := s.dynamic().Addr()
	if first == s.Subnet.Masked().Addr() {
		first = first.Next()
	}
	return cmp.Or(s.Gateway, first)
}

// handsOut reports whether docker may give an address to any container.
func (n dockerNetwork) handsOut(a netip.Addr) bool {
	return slices.ContainsFunc(n.IPAM.Config, func(s dockerSubnet) bool { return s.dynamic().Contains(a) })
}

// contains reports whether an address is in one of the network's subnets.
func (n dockerNetwork) contains(a netip.Addr) bool {
	return slices.ContainsFunc(n.IPAM.Config, func(s dockerSubnet) bool { return s.Subnet.Contains(a) })
}

// reserving returns the network with ranges that leave out the taken addresses. A subnet keeps its user's range if no part
// of that could take all of its containers anew.
func (n dockerNetwork) reserving(taken []netip.Addr) dockerNetwork {
	const spare = 3 // for the subnet's first and last address, and the gateway
	n.IPAM.Config, n.Labels = slices.Clone(n.IPAM.Config), maps.Collect(maps.All(n.Labels))
	for i, s := range n.IPAM.Config {
		if !slices.Contains(taken, s.gateway()) { // else the network has none
			s.Gateway = s.gateway()
		}
		label, next := rangeLabel+s.Subnet.String(), s.dynamic().Addr()
		if own, narrowed := n.Labels[label]; narrowed {
			s.IPRange = own
		}
		within := s.dynamic()
		inside := slices.DeleteFunc(slices.Clone(taken), func(a netip.Addr) bool { return !within.Contains(a) })
		if within.Addr().Is6() { // docker 26 counts a range's addresses in 64 bits
			within = netip.PrefixFrom(within.Addr(), max(within.Bits(), 96))
		}
		// A container that is newer than the list has one of the first addresses of the source's range.
		free := largestWithout(within, append(slices.Clone(inside), next))
		if len(inside) > 0 && free.IsValid() && int64(1)<<(free.Addr().BitLen()-free.Bits()) >= int64(len(inside)+spare) {
			n.Labels[label], s.IPRange = s.IPRange, free.String()
		}
		n.IPAM.Config[i] = s
	}
	return n
}

// largestWithout returns the largest part of p that has none of the addresses, or the zero Prefix.
func largestWithout(p netip.Prefix, addresses []netip.Addr) netip.Prefix {
	for parts := []netip.Prefix{p}; len(parts) > 0; parts = parts[1:] {
		if p = parts[0]; !slices.ContainsFunc(addresses, p.Contains) {
			return p
		}
		if !p.IsSingleIP() {
			parts = append(parts, partOf(p, p.Bits()+1, 1), partOf(p, p.Bits()+1, 0))
		}
	}
	return netip.Prefix{}
}

// partOf divides p into prefixes of that length, and returns the one with that number, modulo their count.
func partOf(p netip.Prefix, bits int, number uint64) netip.Prefix {
	first, n := p.Masked().Addr().AsSlice(), new(big.Int).SetUint64(number&(1<<(bits-p.Bits())-1))
	n.Lsh(n, uint(p.Addr().BitLen()-bits)).Or(n, new(big.Int).SetBytes(first))
	addr, _ := netip.AddrFromSlice(n.FillBytes(first))
	return netip.PrefixFrom(addr, bits)
}

// addressPool is an entry of dockerd's default-address-pools.
type addressPool struct {
	Base netip.Prefix
	Size int
}

// latePools serve where dockerd has none configured. docker comes to the first only with a host's twelfth network.
var latePools = []addressPool{{netip.MustParsePrefix("172.29.0.0/16"), 23}, {netip.MustParsePrefix("fd00::/8"), 64}}

// freeSubnet returns a subnet in the family of like that overlaps none in use, or the zero Prefix. docker takes subnets
// from the beginning of its pools, so one that is drawn from the last by the network's name is probably free on other hosts.
func freeSubnet(name string, like netip.Addr, pools []addressPool, inUse []netip.Prefix) netip.Prefix {
	const tries = 256
	sum := sha256.Sum256([]byte(name))
	for _, pool := range slices.Backward(slices.Concat(latePools, pools)) {
		if pool.Base.Addr().BitLen() != like.BitLen() || pool.Size < pool.Base.Bits() || pool.Size > like.BitLen() {
			continue
		}
		for i := range uint64(tries) {
			if p := partOf(pool.Base, pool.Size, binary.BigEndian.Uint64(sum[:])+i); !slices.ContainsFunc(inUse, p.Overlaps) {
				return p
			}
		}
		break
	}
	return netip.Prefix{}
}
