package firewall

import (
	"encoding/json"
	"fmt"
	"net/netip"
	"slices"
	"strings"
)

// Range is the addresses from First to Last, which are of one IP version.
type Range struct{ First, Last netip.Addr }

// Clients is a set of addresses. Its ranges are sorted, and neither overlap nor touch. No method changes it.
type Clients []Range

// clientsIn returns the addresses of some prefixes.
func clientsIn(prefixes ...netip.Prefix) Clients {
	var all []Range
	for _, p := range prefixes {
		all = append(all, Range{p.Masked().Addr(), lastOf(p)})
	}
	return clientsOf(all)
}

func clientsAt(addresses ...netip.Addr) Clients {
	var all []Range
	for _, a := range addresses {
		all = append(all, Range{a, a})
	}
	return clientsOf(all)
}

func mustClients(prefixes ...string) (all Clients) {
	for _, p := range prefixes {
		all = all.Union(clientsIn(netip.MustParsePrefix(p)))
	}
	return all
}

var (
	allIPv4, allIPv6 = mustClients("0.0.0.0/0"), mustClients("::/0")
	// possible are the addresses from which another machine can connect.
	possible = allIPv4.Minus(mustClients("0.0.0.0/8", "127.0.0.0/8", "224.0.0.0/3")).Union(mustClients("2000::/3", "fc00::/7", "fe80::/10"))
	// unusual are those that nobody expects to be served. Stock firewalls drop some of them.
	unusual = mustClients("169.254.0.0/16", "2002::/16", "fe80::/10")
)

func everybody(v6 bool) Clients {
	if v6 {
		return allIPv6
	}
	return allIPv4
}

// lastOf returns the highest address of a prefix.
func lastOf(p netip.Prefix) netip.Addr {
	b := p.Addr().AsSlice()
	for bit := p.Bits(); bit < len(b)*8; bit++ {
		b[bit/8] |= 0x80 >> (bit % 8)
	}
	last, _ := netip.AddrFromSlice(b)
	return last
}

// clientsOf sorts and joins ranges, in place.
func clientsOf(all []Range) (c Clients) {
	slices.SortFunc(all, func(a, b Range) int { return a.First.Compare(b.First) })
	for _, r := range all {
		c = c.extended(r)
	}
	return c
}

// extended appends a range that begins no earlier than the last one.
func (c Clients) extended(r Range) Clients {
	if len(c) == 0 {
		return append(c, r)
	}
	last := &c[len(c)-1]
	if last.Last.Less(r.First) && last.Last.Next() != r.First {
		return append(c, r)
	}
	if last.Last.Less(r.Last) {
		last.Last = r.Last
	}
	return c
}

// Union returns the addresses that are in either set.
func (c Clients) Union(o Clients) (all Clients) {
	if len(c) == 0 {
		return o
	}
	if len(o) == 0 {
		return c
	}
	for len(c)+len(o) > 0 {
		if len(c) == 0 || len(o) > 0 && o[0].First.Less(c[0].First) {
			c, o = o, c
		}
		all, c = all.extended(c[0]), c[1:]
	}
	return all
}

// Within returns the addresses that are in both sets.
func (c Clients) Within(o Clients) (both Clients) {
	for len(c) > 0 && len(o) > 0 {
		if o[0].Last.Less(c[0].Last) {
			c, o = o, c
		}
		r := c[0]
		if r.First.Less(o[0].First) {
			r.First = o[0].First
		}
		if !r.Last.Less(r.First) {
			both = append(both, r)
		}
		c = c[1:]
	}
	return both
}

// Minus returns the addresses that are not in o.
func (c Clients) Minus(o Clients) (rest Clients) {
	if len(o) == 0 {
		return c
	}
	for _, r := range c {
		for len(o) > 0 && o[0].Last.Less(r.First) {
			o = o[1:]
		}
		isLeft := true
		for _, hole := range o {
			if r.Last.Less(hole.First) {
				break
			}
			if r.First.Less(hole.First) {
				rest = append(rest, Range{r.First, hole.First.Prev()})
			}
			if isLeft = hole.Last.Less(r.Last); !isLeft {
				break
			}
			r.First = hole.Last.Next()
		}
		if isLeft {
			rest = append(rest, r)
		}
	}
	return rest
}

// Has reports whether an address is in the set.
func (c Clients) Has(a netip.Addr) bool { return c.meets(clientsAt(a)) }

func (c Clients) meets(o Clients) bool { return len(c.Within(o)) > 0 }

// prefixes returns the fewest prefixes that have exactly these addresses.
func (c Clients) prefixes() (all []netip.Prefix) {
	for _, r := range c {
		for first := r.First; first.IsValid() && !r.Last.Less(first); {
			p := netip.PrefixFrom(first, 0)
			for p.Masked().Addr() != first || r.Last.Less(lastOf(p)) {
				p = netip.PrefixFrom(first, p.Bits()+1)
			}
			all, first = append(all, p), lastOf(p).Next()
		}
	}
	return all
}

// String returns an address, a prefix, or FIRST-LAST.
func (r Range) String() string {
	if r.First == r.Last {
		return r.First.String()
	}
	if all := (Clients{r}).prefixes(); len(all) == 1 {
		return all[0].String()
	}
	return r.First.String() + "-" + r.Last.String()
}

// maxNamed is how many ranges or rules a message names.
const maxNamed = 4

// String describes a set of one IP version for people, by what it has or by what it lacks.
func (c Clients) String() string {
	if len(c) == 0 {
		return "nobody"
	}
	v6 := c[0].First.Is6()
	all := map[bool]string{false: "all IPv4 clients", true: "all IPv6 clients"}[v6]
	usual := everybody(v6).Within(possible).Minus(unusual)
	switch others := usual.Minus(c); {
	case len(others) == 0:
		return all
	case len(others) < len(c):
		return all + " but " + others.list()
	}
	return c.list()
}

func (c Clients) list() string {
	var names []string
	for _, r := range c[:min(len(c), maxNamed)] {
		names = append(names, r.String())
	}
	if len(c) > maxNamed {
		names = append(names, fmt.Sprintf("%d more ranges", len(c)-maxNamed))
	}
	return strings.Join(names, ", ")
}

// MarshalJSON writes each range as a pair of addresses.
func (c Clients) MarshalJSON() ([]byte, error) {
	pairs := make([][2]netip.Addr, len(c))
	for i, r := range c {
		pairs[i] = [2]netip.Addr{r.First, r.Last}
	}
	return json.Marshal(pairs)
}

// UnmarshalJSON takes the ranges in any order.
func (c *Clients) UnmarshalJSON(text []byte) error {
	var pairs [][2]netip.Addr
	if err := json.Unmarshal(text, &pairs); err != nil {
		return err
	}
	var all []Range
	for _, p := range pairs {
		if !p[0].IsValid() || p[0].BitLen() != p[1].BitLen() || p[1].Less(p[0]) || p[0].Zone()+p[1].Zone() != "" {
			return fmt.Errorf("%s to %s is no range of addresses", p[0], p[1])
		}
		all = append(all, Range{p[0], p[1]})
	}
	*c = clientsOf(all)
	return nil
}
