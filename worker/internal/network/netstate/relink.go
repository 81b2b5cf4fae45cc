package netstate

import (
	"fmt"
	"maps"
	"slices"

	"golang.org/x/sys/unix"
)

// relinkFirewall returns the messages with the target's indexes for the links that rules name by iif or oif. It fails if
// such an index is in a range or a concatenation, where a wrong one could open a port. A link that is absent has no
// packets, so its index may stay.
func relinkFirewall(all []message, moved indexes) ([]message, error) {
	if !slices.ContainsFunc(slices.Collect(maps.Values(moved)), func(to uint32) bool { return to != absent }) {
		return all, nil
	}
	all = slices.Clone(all)
	ofLinks := map[string]bool{} // the sets whose elements are single links
	for i, m := range all {
		header, a := split(m.Body, sizeofNfgenmsg)
		table := object{header[0], a}.table() + "\x00"
		switch set := table + a.text(unix.NFTA_SET_NAME); m.Type {
		case unix.NFT_MSG_NEWSET:
			const linkType = 20 // TYPE_IFINDEX of nft(8)
			ofLinks[set] = big(a.get(unix.NFTA_SET_KEY_TYPE)) == linkType && big(a.get(unix.NFTA_SET_FLAGS))&unix.NFT_SET_INTERVAL == 0
		case unix.NFT_MSG_NEWSETELEM:
			if ofLinks[set] {
				a = relinkElements(a, moved)
			}
		case unix.NFT_MSG_NEWRULE:
			var done bool
			if a, done = relinkRule(a, moved, func(name string) bool { return ofLinks[table+name] }); !done {
				return nil, fmt.Errorf("links have other indexes here, and table %s has them in ranges or concatenations: use iifname and oifname", a.text(inTable))
			}
		}
		all[i].Body = a.after(header)
	}
	return all, nil
}

// relinkRule replaces the indexes that a rule compares. It reports false if the rule uses one in any other way than that,
// or to look it up in a set of links.
func relinkRule(rule attributes, moved indexes, ofLinks func(set string) bool) (attributes, bool) {
	all := expressionsOf(rule)
	for i := 1; i < len(all); i++ {
		switch e := all[i]; {
		case !all[i-1].loadsMeta(unix.NFT_META_IIF, unix.NFT_META_OIF):
		case e.name == "cmp":
			all[i].attributes = relinkValue(e.attributes, unix.NFTA_CMP_DATA, moved)
		case e.name != "lookup" && e.name != "dynset" || !ofLinks(e.text(unix.NFTA_LOOKUP_SET)): // both have its name first
			return rule, false
		}
	}
	return withExpressions(rule, all), true
}

func relinkElements(list attributes, moved indexes) attributes {
	elements := parse(list.get(unix.NFTA_SET_ELEM_LIST_ELEMENTS))
	for i, e := range elements {
		if a := parse(e.value); a.get(unix.NFTA_SET_ELEM_KEY) != nil { // the element * has none
			elements[i].value = relinkValue(a, unix.NFTA_SET_ELEM_KEY, moved).after(nil)
		}
	}
	return list.nest(unix.NFTA_SET_ELEM_LIST_ELEMENTS, elements)
}

func relinkValue(a attributes, kind uint16, moved indexes) attributes {
	return a.nest(kind, attributes{{unix.NFTA_DATA_VALUE, u32(moved.of(native(a.get(kind, unix.NFTA_DATA_VALUE))))}})
}
