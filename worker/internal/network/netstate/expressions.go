package netstate

import (
	"slices"

	"golang.org/x/sys/unix"
)

// expression is one step of an nftables rule.
type expression struct {
	name string
	attributes
}

func expressionsOf(rule attributes) (all []expression) {
	for _, e := range parse(rule.get(unix.NFTA_RULE_EXPRESSIONS)) {
		a := parse(e.value)
		all = append(all, expression{a.text(unix.NFTA_EXPR_NAME), parse(a.get(unix.NFTA_EXPR_DATA))})
	}
	return all
}

func withExpressions(rule attributes, all []expression) attributes {
	var list attributes
	for _, e := range all {
		one := attributes{{unix.NFTA_EXPR_NAME, cString(e.name)}}.nest(unix.NFTA_EXPR_DATA, e.attributes)
		list = append(list, attribute{unix.NFTA_LIST_ELEM | unix.NLA_F_NESTED, one.after(nil)})
	}
	return rule.nest(unix.NFTA_RULE_EXPRESSIONS, list)
}

// cleanRule turns a listed rule into the request that adds it. In a few places the kernel lists what it does not take,
// or omits what it needs.
func (s *State) cleanRule(rule object) attributes {
	a, all := rule.only(inTable, unix.NFTA_RULE_CHAIN, unix.NFTA_RULE_USERDATA), expressionsOf(rule.attributes)
	for i, e := range all {
		switch e.name {
		case "quota":
			all[i].attributes = cleanQuota(e.attributes)
		case "dynset":
			if !slices.ContainsFunc(e.get(unix.NFTA_DYNSET_TIMEOUT), func(b byte) bool { return b != 0 }) {
				all[i].attributes = e.without(unix.NFTA_DYNSET_TIMEOUT)
			}
		case "match", "target": // of iptables; both have their name first
			if name := e.text(unix.NFTA_MATCH_NAME); name == "set" || name == "SET" {
				s.stuck("an ipset, used in table %s", rule.text(inTable))
			}
			a = a.nest(unix.NFTA_RULE_COMPAT, protocolOf(rule.family, all))
		case "fwd", "dup", "reject":
			if rule.family == unix.NFPROTO_NETDEV {
				s.stuck("%s in the netdev table %s, which would send past the fence", e.name, rule.text(inTable))
			}
		}
	}
	return withExpressions(a, all)
}

// cleanQuota removes the flag that says that a quota is used up. Its counter says so too.
func cleanQuota(a attributes) attributes {
	return a.with(unix.NFTA_QUOTA_FLAGS, be32(big(a.get(unix.NFTA_QUOTA_FLAGS))&unix.NFT_QUOTA_F_INV))
}

// protocolOf returns the protocol that a rule of iptables tests for. Its extensions check it when the rule is added.
func protocolOf(family byte, all []expression) attributes {
	var protocol, flags uint32
	for i := 1; i < len(all); i++ {
		value := all[i].get(unix.NFTA_CMP_DATA, unix.NFTA_DATA_VALUE)
		if all[i].name == "cmp" && len(value) == 1 && all[i-1].loadsProtocol(family) {
			if protocol = uint32(value[0]); big(all[i].get(unix.NFTA_CMP_OP)) == unix.NFT_CMP_NEQ {
				flags = unix.NFT_RULE_COMPAT_F_INV
			}
			break
		}
	}
	return attributes{{unix.NFTA_RULE_COMPAT_PROTO, be32(protocol)}, {unix.NFTA_RULE_COMPAT_FLAGS, be32(flags)}}
}

func (e expression) loadsProtocol(family byte) bool {
	at, known := map[byte]uint32{unix.NFPROTO_IPV4: 9, unix.NFPROTO_IPV6: 6}[family]
	return e.loadsMeta(unix.NFT_META_L4PROTO) || e.name == "payload" && known &&
		big(e.get(unix.NFTA_PAYLOAD_BASE)) == unix.NFT_PAYLOAD_NETWORK_HEADER && big(e.get(unix.NFTA_PAYLOAD_OFFSET)) == at
}

func (e expression) loadsMeta(keys ...uint32) bool {
	return e.name == "meta" && e.get(unix.NFTA_META_DREG) != nil && slices.Contains(keys, big(e.get(unix.NFTA_META_KEY)))
}
