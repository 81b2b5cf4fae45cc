package firewall

import (
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"encoding/hex"
	"net/netip"
	"slices"

	"golang.org/x/sys/unix"

	"drover/internal/linux/rawnl"
)

// registerBytes is the size of nftables' registers, with that of the verdict.
const registerBytes = 80

// Verdicts of netfilter.
const verdictDrop, verdictAccept = 0, 1

// expression is one step of a rule of nftables.
type expression struct {
	name string
	rawnl.Attrs
}

func expressionOf(b []byte) expression {
	a := rawnl.Parse(b)
	return expression{a.Text(unix.NFTA_EXPR_NAME), rawnl.Parse(a.Get(unix.NFTA_EXPR_DATA))}
}

func (e expression) number(attribute uint16) uint32 { return rawnl.Uint32BE(e.Get(attribute)) }
func (e expression) has(attribute uint16) bool      { return e.Get(attribute) != nil }
func (e expression) data(attribute uint16) []byte   { return e.Get(attribute, unix.NFTA_DATA_VALUE) }

// register returns the offset in bytes of the register that an attribute names.
func (e expression) register(attribute uint16) int {
	n := int(e.number(attribute))
	if n >= unix.NFT_REG32_00 {
		return min(16+4*(n-unix.NFT_REG32_00), registerBytes)
	}
	return min(16*n, registerBytes)
}

func (r *run) read(register, size int) value { return value(r.registers[:]).part(register, size) }

// write fills the last word up with zeros, as the kernel does.
func (r *run) write(register int, v value) {
	copy(r.registers[register:], slices.Concat(v, known(make([]byte, -len(v)&3)...)))
}

// load writes a value. A nil one is absent from the packet, which ends the rule.
func (r *run) load(register int, v value) {
	if v == nil {
		r.test(never)
	}
	r.write(register, v)
}

// compiler turns one rule of nftables into operations.
type compiler struct {
	*tables
	rule      *rule
	in        object
	drops     bool           // the rule ends with "drop" or "reject"
	constants map[int][]byte // what the rule has put into registers
}

func (t *tables) compile(in *chain, o object) *rule {
	c := compiler{tables: t, rule: &rule{chain: in}, in: o, constants: map[int][]byte{}}
	if handle := o.Get(unix.NFTA_RULE_HANDLE); len(handle) == 8 {
		c.rule.number = binary.BigEndian.Uint64(handle)
	}
	var all []expression
	for e := range rawnl.Each(o.Get(unix.NFTA_RULE_EXPRESSIONS)) {
		all = append(all, expressionOf(e.Value))
	}
	c.drops = slices.ContainsFunc(all, func(e expression) bool {
		code := e.Get(unix.NFTA_IMMEDIATE_DATA, unix.NFTA_DATA_VERDICT, unix.NFTA_VERDICT_CODE)
		return e.name == "reject" || e.name == "immediate" && code != nil && rawnl.Uint32BE(code) == verdictDrop
	})
	sum := sha256.New()
	for _, e := range all {
		if operate := c.operation(e); operate != nil {
			c.rule.operations = append(c.rule.operations, operate)
			sum.Write(c.essence(e))
		}
	}
	c.rule.digest = hex.EncodeToString(sum.Sum(nil))
	return c.rule
}

// essence returns an expression without what differs between hosts that have the same rules.
func (c *compiler) essence(e expression) []byte {
	a := e.Attrs
	switch e.name {
	case "lookup":
		a = a.Without(unix.NFTA_LOOKUP_SET, unix.NFTA_LOOKUP_SET_ID)
		if s := c.sets[c.in.key(e.Text(unix.NFTA_LOOKUP_SET))]; s != nil {
			a = a.With(unix.NFTA_LOOKUP_SET, s.digest)
		}
	case "quota":
		a = a.Without(unix.NFTA_QUOTA_CONSUMED)
	case "match":
		return matchEssence(e.Text(unix.NFTA_MATCH_NAME), e.Get(unix.NFTA_MATCH_INFO))
	}
	return a.Encode([]byte(e.name))
}

// operation returns nil for an expression that has no bearing on a packet's fate.
func (c *compiler) operation(e expression) operation {
	switch e.name {
	case "counter", "log", "last", "flow_offload":
		return nil
	case "payload":
		return payload(e)
	case "meta":
		return meta(e)
	case "ct":
		return connection(e)
	case "fib":
		return fib(e)
	case "exthdr":
		return extensionHeader(e)
	case "cmp":
		return compare(e)
	case "range":
		from, low, high := e.register(unix.NFTA_RANGE_SREG), e.data(unix.NFTA_RANGE_FROM_DATA), e.data(unix.NFTA_RANGE_TO_DATA)
		inverted := e.number(unix.NFTA_RANGE_OP) == unix.NFT_RANGE_NEQ
		return func(r *run) { r.test(r.read(from, len(low)).ordered(low, high, r.v6()).unless(inverted)) }
	case "bitwise":
		return bitwise(e)
	case "byteorder":
		return byteOrder(e)
	case "immediate":
		return c.immediate(e)
	case "lookup":
		return c.lookup(e)
	case "limit", "connlimit":
		excess := matchesExcess(e)
		return func(r *run) { r.limit(excess) }
	case "dynset":
		return dynamicSet(e)
	case "objref":
		const counter, helper, timeout = 1, 3, 7 // NFT_OBJECT_*
		if slices.Contains([]uint32{counter, helper, timeout}, e.number(unix.NFTA_OBJREF_IMM_TYPE)) {
			return nil
		}
		return unknownTest
	case "quota", "socket", "rt", "numgen", "hash", "osf", "xfrm", "tunnel", "inner":
		return unknownTest
	case "notrack":
		return noTrack
	case "reject":
		return decides(verdict{kind: drop})
	case "nat":
		if e.number(unix.NFTA_NAT_TYPE) == unix.NFT_NAT_DNAT {
			c.translate(e, unix.NFTA_NAT_REG_ADDR_MIN, unix.NFTA_NAT_REG_PROTO_MIN)
		}
		return translates(e.number(unix.NFTA_NAT_FAMILY))
	case "redir":
		c.translate(e, 0, unix.NFTA_REDIR_REG_PROTO_MIN)
	case "match":
		return xtMatch(e.Text(unix.NFTA_MATCH_NAME), e.number(unix.NFTA_MATCH_REV), e.Get(unix.NFTA_MATCH_INFO))
	case "target":
		return xtTarget(c.rule, e.Text(unix.NFTA_TARGET_NAME), e.number(unix.NFTA_TARGET_REV), e.Get(unix.NFTA_TARGET_INFO))
	}
	return decides(verdict{kind: undecided})
}

func decides(v verdict) operation { return func(r *run) { r.decide(v) } }

// unknownTest is an expression that may end its rule, and may load anything.
func unknownTest(r *run) {
	r.registers = [registerBytes]cell{}
	r.test(perhaps)
}

func noTrack(r *run) {
	r.act()
	r.isUntracked = r.isUntracked || !r.isTracked
}

func (c *compiler) translate(e expression, addressIn, portIn uint16) {
	addr, _ := netip.AddrFromSlice(c.constants[e.register(addressIn)])
	port := append(slices.Clone(c.constants[e.register(portIn)]), 0, 0)
	c.rule.translates = netip.AddrPortFrom(addr, binary.BigEndian.Uint16(port))
}

// translates returns the operation of NAT for a family. In a table for both IP versions, such as podman's, the kernel skips it
// for a packet of the other one.
func translates(family uint32) operation {
	takes := decides(verdict{kind: undecided})
	return func(r *run) {
		if family == unix.NFPROTO_INET || (family == unix.NFPROTO_IPV6) == r.asked.Addr().Is6() {
			takes(r)
		}
	}
}

func compare(e expression) operation {
	from, operator, b := e.register(unix.NFTA_CMP_SREG), e.number(unix.NFTA_CMP_OP), e.data(unix.NFTA_CMP_DATA)
	lowest, highest := make([]byte, len(b)), bytes.Repeat([]byte{0xff}, len(b))
	return func(r *run) {
		switch v := r.read(from, len(b)); operator {
		case unix.NFT_CMP_EQ, unix.NFT_CMP_NEQ:
			r.test(v.equals(b, r.v6()).unless(operator == unix.NFT_CMP_NEQ))
		case unix.NFT_CMP_LTE, unix.NFT_CMP_GT:
			r.test(v.ordered(lowest, b, r.v6()).unless(operator == unix.NFT_CMP_GT))
		default:
			r.test(v.ordered(b, highest, r.v6()).unless(operator == unix.NFT_CMP_LT))
		}
	}
}

func bitwise(e expression) operation {
	from, to, size := e.register(unix.NFTA_BITWISE_SREG), e.register(unix.NFTA_BITWISE_DREG), int(e.number(unix.NFTA_BITWISE_LEN))
	mask, flip := e.data(unix.NFTA_BITWISE_MASK), e.data(unix.NFTA_BITWISE_XOR)
	if mask == nil { // a shift, or an operation on two registers
		return func(r *run) { r.write(to, unknown(size)) }
	}
	return func(r *run) { r.write(to, r.read(from, size).masked(mask, flip)) }
}

// byteOrder is right for little-endian hosts, which are all that drover runs on.
func byteOrder(e expression) operation {
	from, to := e.register(unix.NFTA_BYTEORDER_SREG), e.register(unix.NFTA_BYTEORDER_DREG)
	size, word := int(e.number(unix.NFTA_BYTEORDER_LEN)), max(int(e.number(unix.NFTA_BYTEORDER_SIZE)), 1)
	return func(r *run) {
		b, ok := r.read(from, size).bytes()
		if !ok {
			r.write(to, unknown(size))
			return
		}
		for part := range slices.Chunk(b, word) {
			slices.Reverse(part)
		}
		r.write(to, known(b...))
	}
}

func (c *compiler) immediate(e expression) operation {
	if code := e.Get(unix.NFTA_IMMEDIATE_DATA, unix.NFTA_DATA_VERDICT); code != nil {
		return c.verdict(code)
	}
	to, b := e.register(unix.NFTA_IMMEDIATE_DREG), e.data(unix.NFTA_IMMEDIATE_DATA)
	c.constants[to] = b
	return func(r *run) { r.write(to, known(b...)) }
}

// verdict returns the operation of an NFTA_DATA_VERDICT.
func (c *compiler) verdict(encoded []byte) operation {
	a := rawnl.Parse(encoded)
	to := c.chains[c.in.key(a.Text(unix.NFTA_VERDICT_CHAIN))]
	switch code := int32(rawnl.Uint32BE(a.Get(unix.NFTA_VERDICT_CODE))); {
	case code == verdictAccept:
		return decides(verdict{kind: accept})
	case code == verdictDrop:
		return decides(verdict{kind: drop})
	case code == unix.NFT_RETURN:
		return decides(verdict{kind: goBack})
	case code == unix.NFT_CONTINUE:
		return func(*run) {}
	case code == unix.NFT_BREAK:
		return func(r *run) { r.test(never) }
	case code == unix.NFT_JUMP && to != nil:
		c.rule.jumpsTo = to
		return decides(verdict{jump, to})
	case code == unix.NFT_GOTO && to != nil:
		return decides(verdict{goTo, to})
	}
	return decides(verdict{kind: undecided})
}

func (c *compiler) lookup(e expression) operation {
	s, from := c.sets[c.in.key(e.Text(unix.NFTA_LOOKUP_SET))], e.register(unix.NFTA_LOOKUP_SREG)
	if s == nil {
		return unknownTest
	}
	size := 0
	for _, one := range s.elements {
		size = max(size, len(one.low))
	}
	to, isMap := e.register(unix.NFTA_LOOKUP_DREG), e.has(unix.NFTA_LOOKUP_DREG)
	if isMap && to == 0 {
		return c.verdictMap(s, from, size)
	}
	inverted := e.number(unix.NFTA_LOOKUP_FLAGS)&unix.NFT_LOOKUP_F_INV != 0
	mayBeAdded := s.changes && (inverted || !c.drops) // otherwise it is a list of bans
	return func(r *run) {
		m := lookUp(r.read(from, size), s.elements, r.v6())
		if mayBeAdded {
			m = m.or(perhaps)
		}
		if r.test(m.unless(inverted)); isMap {
			r.write(to, unknown(registerBytes))
		}
	}
}

func (c *compiler) verdictMap(s *set, from, size int) operation {
	type branch struct {
		elements []element
		operate  operation
	}
	var branches []*branch
	var otherwise operation
	byVerdict := map[string]*branch{}
	for _, e := range s.elements {
		if e.low == nil {
			otherwise = c.verdict(e.verdict)
			continue
		}
		b := byVerdict[string(e.verdict)]
		if b == nil {
			b = &branch{operate: c.verdict(e.verdict)}
			byVerdict[string(e.verdict)], branches = b, append(branches, b)
		}
		b.elements = append(b.elements, e)
	}
	return func(r *run) {
		if s.changes {
			r.decide(verdict{kind: undecided})
			return
		}
		key, left := r.read(from, size), r.flow
		wasUnsure, isAnyUnsure := r.isUnsure, r.isUnsure
		take := func(clients Clients, isUnsure bool, operate operation) {
			r.flow, r.isUnsure = flow{left.state, clients}, isUnsure
			if len(clients) > 0 {
				operate(r)
			}
			r.rest, r.clients = r.rest.with(r.flow), nil
		}
		for _, b := range branches {
			m := lookUp(key, b.elements, r.v6())
			may, must := left.clients.Within(m.may), left.clients.Within(m.must)
			isAnyUnsure = isAnyUnsure || !slices.Equal(may, must)
			take(may, wasUnsure || !slices.Equal(may, must), b.operate)
			left.clients = left.clients.Minus(must)
		}
		if otherwise == nil {
			r.rest = r.rest.with(left)
		} else {
			take(left.clients, isAnyUnsure, otherwise)
		}
		r.clients = nil
	}
}

// matchesExcess reports whether an expression is a limit that matches what is over it.
func matchesExcess(e expression) bool {
	const connlimitFlags = 2
	return e.name == "limit" && e.number(unix.NFTA_LIMIT_FLAGS)&unix.NFT_LIMIT_F_INV != 0 || e.name == "connlimit" && e.number(connlimitFlags) != 0
}

// dynamicSet adds a key to a set, which may have a limit for each key.
func dynamicSet(e expression) operation {
	const expressions = 10 // NFTA_DYNSET_EXPRESSIONS
	excess := matchesExcess(expressionOf(e.Get(unix.NFTA_DYNSET_EXPR)))
	for inner := range rawnl.Each(e.Get(expressions)) {
		excess = excess || matchesExcess(expressionOf(inner.Value))
	}
	excess = excess != (e.number(unix.NFTA_DYNSET_FLAGS)&unix.NFT_DYNSET_F_INV != 0)
	return func(r *run) { r.limit(excess) }
}
