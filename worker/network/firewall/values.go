package firewall

import (
	"bytes"
	"math/bits"
	"net/netip"
	"slices"
)

// cell is one byte of a packet or of a register.
type cell struct {
	kind   cellKind
	value  byte // of a byte of the client's address: the bits that are left of it
	index  byte // of such a byte
	starts bool // a field begins here
}

type cellKind byte

const (
	unknownCell cellKind = iota
	knownCell
	clientCell
)

// value is a string of bytes, with one or more fields.
type value []cell

func known(b ...byte) value {
	v := make(value, len(b))
	for i := range v {
		v[i] = cell{kind: knownCell, value: b[i], starts: i == 0}
	}
	return v
}

func unknown(size int) value {
	v := make(value, size)
	if size > 0 {
		v[0].starts = true
	}
	return v
}

func clientAddress(size int) value {
	v := make(value, size)
	for i := range v {
		v[i] = cell{kind: clientCell, value: 0xff, index: byte(i), starts: i == 0}
	}
	return v
}

// part returns size bytes from an offset. Those beyond the end are unknown.
func (v value) part(offset, size int) value {
	part := unknown(size)
	if offset < len(v) && size > 0 {
		copy(part, v[offset:])
		part[0].starts = true
	}
	return part
}

// bytes returns the value if all of it is known.
func (v value) bytes() (b []byte, ok bool) {
	b = make([]byte, len(v))
	for i, c := range v {
		if c.kind != knownCell {
			return nil, false
		}
		b[i] = c.value
	}
	return b, true
}

// masked returns (v & mask) ^ flip. flip may be nil.
func (v value) masked(mask, flip []byte) value {
	v = slices.Clone(v)
	for i := range min(len(v), len(mask)) {
		c := &v[i]
		c.value &= mask[i]
		if c.kind == unknownCell && mask[i] == 0 {
			c.kind = knownCell
		}
		if i < len(flip) && flip[i] != 0 {
			c.value ^= flip[i]
			if c.kind == clientCell {
				c.kind = unknownCell
			}
		}
	}
	return v
}

// match is the result of a test: the clients for which it may hold, and those for which it does.
type match struct{ may, must Clients }

var (
	anybody = allIPv4.Union(allIPv6)
	always  = match{anybody, anybody}
	never   = match{}
	perhaps = match{may: anybody}
)

func matchIf(holds bool) match {
	if holds {
		return always
	}
	return never
}

func (m match) and(o match) match { return match{m.may.Within(o.may), m.must.Within(o.must)} }
func (m match) or(o match) match  { return match{m.may.Union(o.may), m.must.Union(o.must)} }

// unless returns the opposite of m if inverted is set.
func (m match) unless(inverted bool) match {
	if inverted {
		return match{anybody.Minus(m.must), anybody.Minus(m.may)}
	}
	return m
}

func (v value) equals(b []byte, v6 bool) match { return v.between(b, b, v6) }

// between tests whether each field is within its part of low and high. v6 is the IP version of the clients.
func (v value) between(low, high []byte, v6 bool) match {
	if len(low) != len(v) || len(high) != len(v) {
		return perhaps
	}
	m := always
	for at := 0; at < len(v) && len(m.may) > 0; {
		end := at + 1
		for end < len(v) && !v[end].starts {
			end++
		}
		m = m.and(v[at:end].fieldBetween(low[at:end], high[at:end], v6))
		at = end
	}
	return m
}

// ordered is between for a comparison of the whole value as one number.
func (v value) ordered(low, high []byte, v6 bool) match {
	if len(low) != len(v) || len(high) != len(v) || len(v) == 0 {
		return perhaps
	}
	return v.fieldBetween(low, high, v6)
}

func (v value) fieldBetween(low, high []byte, v6 bool) match {
	if b, ok := v.bytes(); ok {
		return matchIf(bytes.Compare(low, b) <= 0 && bytes.Compare(b, high) <= 0)
	}
	length, ok := v.prefixLength()
	if !ok {
		return perhaps
	}
	size := 4
	if v6 {
		size = 16
	}
	prefixAt := func(b []byte) netip.Prefix {
		whole := make([]byte, size)
		copy(whole, b)
		addr, _ := netip.AddrFromSlice(whole)
		return netip.PrefixFrom(addr, length)
	}
	from := prefixAt(low)
	r := Range{from.Addr(), lastOf(prefixAt(high))}
	if from.Masked() != from { // low has bits that the mask clears
		r.First = lastOf(from).Next()
	}
	if !r.First.IsValid() || r.Last.Less(r.First) {
		return never
	}
	return match{Clients{r}, Clients{r}}
}

// prefixLength returns n if the value is the first n bits of the client's address, followed by zeros.
func (v value) prefixLength() (n int, ok bool) {
	for i, c := range v {
		ones := bits.LeadingZeros8(^c.value)
		if c.kind != clientCell || int(c.index) != i || c.value<<ones != 0 || ones > 0 && n != 8*i {
			return 0, false
		}
		n += ones
	}
	return n, true
}
