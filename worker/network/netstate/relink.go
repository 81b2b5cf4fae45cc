package netstate

import (
	"fmt"
	"maps"
	"slices"

	"golang.org/x/sys/unix"

	"drover/internal/linux/rawnl"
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
		header, a := rawnl.Split(m.Body, rawnl.SizeofNfgenmsg)
		table := object{header[0], a}.table() + "\x00"
		switch set := table + a.Text(unix.NFTA_SET_NAME); m.Type {
		case unix.NFT_MSG_NEWSET:
			const linkType = 20 // TYPE_IFINDEX of nft(8)
			ofLinks[set] = rawnl.Uint32BE(a.Get(unix.NFTA_SET_KEY_TYPE)) == linkType && rawnl.Uint32BE(a.Get(unix.NFTA_SET_FLAGS))&unix.NFT_SET_INTERVAL == 0
		case unix.NFT_MSG_NEWSETELEM:
			if ofLinks[set] {
				a = relinkElements(a, moved)
			}
		case unix.NFT_MSG_NEWRULE:
			var done bool
			if a, done = relinkRule(a, moved, func(name string) bool { return ofLinks[table+name] }); !done {
				return nil, fmt.Errorf("links have other indexes here, and table %s has them in ranges or concatenations: use iifname and oifname", a.Text(inTable))
			}
		}
		all[i].Body = a.Encode(header)
	}
	return all, nil
}

// relinkRule replaces the indexes that a rule compares. It reports false if the rule uses one in any other way than that,
// or to look it up in a set of links.
func relinkRule(rule rawnl.Attrs, moved indexes, ofLinks func(set string) bool) (rawnl.Attrs, bool) {
	all := expressionsOf(rule)
	for i := 1; i < len(all); i++ {
		switch e := all[i]; {
		case !all[i-1].loadsMeta(unix.NFT_META_IIF, unix.NFT_META_OIF):
		case e.name == "cmp":
			all[i].Attrs = relinkValue(e.Attrs, unix.NFTA_CMP_DATA, moved)
		case e.name != "lookup" && e.name != "dynset" || !ofLinks(e.Text(unix.NFTA_LOOKUP_SET)): // both have its name first
			return rule, false
		}
	}
	return withExpressions(rule, all), true
}

func relinkElements(list rawnl.Attrs, moved indexes) rawnl.Attrs {
	elements := rawnl.Parse(list.Get(unix.NFTA_SET_ELEM_LIST_ELEMENTS))
	for i, e := range elements {
		if a := rawnl.Parse(e.Value); a.Get(unix.NFTA_SET_ELEM_KEY) != nil { // the element * has none
			elements[i].Value = relinkValue(a, unix.NFTA_SET_ELEM_KEY, moved).Encode(nil)
		}
	}
	return list.Nest(unix.NFTA_SET_ELEM_LIST_ELEMENTS, elements)
}

func relinkValue(a rawnl.Attrs, kind uint16, moved indexes) rawnl.Attrs {
	return a.Nest(kind, rawnl.Attrs{rawnl.Bytes(unix.NFTA_DATA_VALUE, rawnl.U32(moved.of(rawnl.Uint32(a.Get(kind, unix.NFTA_DATA_VALUE)))))})
}
