package netstate

import (
	"slices"

	"golang.org/x/sys/unix"

	"drover/internal/linux/rawnl"
)

// expression is one step of an nftables rule.
type expression struct {
	name string
	rawnl.Attrs
}

func expressionsOf(rule rawnl.Attrs) (all []expression) {
	for _, e := range rawnl.Parse(rule.Get(unix.NFTA_RULE_EXPRESSIONS)) {
		a := rawnl.Parse(e.Value)
		all = append(all, expression{a.Text(unix.NFTA_EXPR_NAME), rawnl.Parse(a.Get(unix.NFTA_EXPR_DATA))})
	}
	return all
}

func withExpressions(rule rawnl.Attrs, all []expression) rawnl.Attrs {
	var list rawnl.Attrs
	for _, e := range all {
		one := rawnl.Attrs{rawnl.Bytes(unix.NFTA_EXPR_NAME, rawnl.CString(e.name))}.Nest(unix.NFTA_EXPR_DATA, e.Attrs)
		list = append(list, rawnl.Bytes(unix.NFTA_LIST_ELEM|unix.NLA_F_NESTED, one.Encode(nil)))
	}
	return rule.Nest(unix.NFTA_RULE_EXPRESSIONS, list)
}

// cleanRule turns a rule as the kernel lists it into the request that adds it. In a few places the kernel lists
// attributes that it does not accept, or omits some that it requires.
func (s *State) cleanRule(rule object) rawnl.Attrs {
	a, all := rule.Only(inTable, unix.NFTA_RULE_CHAIN, unix.NFTA_RULE_USERDATA), expressionsOf(rule.Attrs)
	for i, e := range all {
		switch e.name {
		case "quota":
			all[i].Attrs = cleanQuota(e.Attrs)
		case "dynset":
			if !slices.ContainsFunc(e.Get(unix.NFTA_DYNSET_TIMEOUT), func(b byte) bool { return b != 0 }) {
				all[i].Attrs = e.Without(unix.NFTA_DYNSET_TIMEOUT)
			}
		case "match", "target": // of iptables; both have their name first
			if name := e.Text(unix.NFTA_MATCH_NAME); name == "set" || name == "SET" {
				s.stuck("an ipset, used in table %s", rule.Text(inTable))
			}
			a = a.Nest(unix.NFTA_RULE_COMPAT, protocolOf(rule.family, all))
		case "fwd", "dup", "reject":
			if rule.family == unix.NFPROTO_NETDEV {
				s.stuck("%s in the netdev table %s, which would send past the fence", e.name, rule.Text(inTable))
			}
		}
	}
	return withExpressions(a, all)
}

// cleanQuota removes the flag that says that a quota is used up. Its counter says so too.
func cleanQuota(a rawnl.Attrs) rawnl.Attrs {
	return a.With(unix.NFTA_QUOTA_FLAGS, rawnl.BE32(rawnl.Uint32BE(a.Get(unix.NFTA_QUOTA_FLAGS))&unix.NFT_QUOTA_F_INV))
}

// protocolOf returns the protocol that a rule of iptables tests for. Its extensions check it when the rule is added.
func protocolOf(family byte, all []expression) rawnl.Attrs {
	var protocol, flags uint32
	for i := 1; i < len(all); i++ {
		value := all[i].Get(unix.NFTA_CMP_DATA, unix.NFTA_DATA_VALUE)
		if all[i].name == "cmp" && len(value) == 1 && all[i-1].loadsProtocol(family) {
			if protocol = uint32(value[0]); rawnl.Uint32BE(all[i].Get(unix.NFTA_CMP_OP)) == unix.NFT_CMP_NEQ {
				flags = unix.NFT_RULE_COMPAT_F_INV
			}
			break
		}
	}
	return rawnl.Attrs{rawnl.Bytes(unix.NFTA_RULE_COMPAT_PROTO, rawnl.BE32(protocol)), rawnl.Bytes(unix.NFTA_RULE_COMPAT_FLAGS, rawnl.BE32(flags))}
}

func (e expression) loadsProtocol(family byte) bool {
	at, known := map[byte]uint32{unix.NFPROTO_IPV4: 9, unix.NFPROTO_IPV6: 6}[family]
	return e.loadsMeta(unix.NFT_META_L4PROTO) || e.name == "payload" && known &&
		rawnl.Uint32BE(e.Get(unix.NFTA_PAYLOAD_BASE)) == unix.NFT_PAYLOAD_NETWORK_HEADER && rawnl.Uint32BE(e.Get(unix.NFTA_PAYLOAD_OFFSET)) == at
}

func (e expression) loadsMeta(keys ...uint32) bool {
	return e.name == "meta" && e.Get(unix.NFTA_META_DREG) != nil && slices.Contains(keys, rawnl.Uint32BE(e.Get(unix.NFTA_META_KEY)))
}
