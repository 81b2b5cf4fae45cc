package netstate

import (
	"bytes"
	"errors"
	"slices"

	"golang.org/x/sys/unix"

	"drover/engine/sockopt"
	"drover/internal/linux/rawnl"
	"drover/worker/network"
)

// TellsFromRoot reports whether a firewall rule in a network namespace may treat a socket that one of these owners has
// made otherwise than one of root's. It looks at nftables and at both kinds of iptables.
func TellsFromRoot(nsPath string, owners []sockopt.Owner) (tells bool, err error) {
	var tests []ownerTest
	err = network.Within(nsPath, func() error {
		var s State
		err := s.readLegacy()
		for _, t := range s.Legacy {
			tests = append(tests, legacyOwnerTests(t.Entries)...)
		}
		more, failed := nftOwnerTests()
		tests = append(tests, more...)
		return errors.Join(err, failed)
	})
	for _, owner := range owners {
		tells = tells || slices.ContainsFunc(tests, func(t ownerTest) bool { return t.tellsFromRoot(owner) })
	}
	return tells, err
}

// ownerTest compares a user or a group with a range.
type ownerTest struct {
	ofGroup     bool
	first, last uint32
	isUnknown   bool // it uses a set, or computes
}

func (t ownerTest) tellsFromRoot(o sockopt.Owner) bool {
	id := uint32(o.UID)
	if t.ofGroup {
		id = uint32(o.GID)
	}
	return id != 0 && (t.isUnknown || (t.first == 0) != (t.first <= id && id <= t.last))
}

func nftOwnerTests() (all []ownerTest, err error) {
	c, err := rawnl.Dial(unix.NETLINK_NETFILTER)
	if err != nil {
		return nil, err
	}
	defer c.Close()
	rules, err := listObjects(c, unix.NFT_MSG_GETRULE, object{})
	for _, rule := range rules {
		expressions := rawnl.Parse(rule.Get(unix.NFTA_RULE_EXPRESSIONS))
		for i, e := range expressions {
			name, data := expressionIn(e)
			key := rawnl.Uint32BE(data.Get(unix.NFTA_META_KEY))
			switch {
			case name == "match" && data.Text(unix.NFTA_MATCH_NAME) == "owner":
				all = append(all, matchTests(data.Get(unix.NFTA_MATCH_INFO))...)
			case name == "meta" && (key == unix.NFT_META_SKUID || key == unix.NFT_META_SKGID) && i+1 < len(expressions):
				all = append(all, comparison(expressions[i+1], key == unix.NFT_META_SKGID))
			}
		}
	}
	return all, err
}

func expressionIn(element rawnl.Attr) (name string, data rawnl.Attrs) {
	e := rawnl.Parse(element.Value)
	return e.Text(unix.NFTA_EXPR_NAME), rawnl.Parse(e.Get(unix.NFTA_EXPR_DATA))
}

// comparison returns the test that an expression makes with the id that the one before has loaded.
func comparison(element rawnl.Attr, ofGroup bool) ownerTest {
	name, data := expressionIn(element)
	operator, id := rawnl.Uint32BE(data.Get(unix.NFTA_CMP_OP)), rawnl.Uint32(data.Get(unix.NFTA_CMP_DATA, unix.NFTA_DATA_VALUE))
	return ownerTest{ofGroup: ofGroup, first: id, last: id, isUnknown: name != "cmp" || operator != unix.NFT_CMP_EQ && operator != unix.NFT_CMP_NEQ}
}

// matchTests reads a struct xt_owner_match_info.
func matchTests(info []byte) (all []ownerTest) {
	const flagsAt, byUser, byGroup, byAllGroups = 16, 1, 2, 8
	if len(info) <= flagsAt {
		return nil
	}
	flags := info[flagsAt]
	if flags&byUser != 0 {
		all = append(all, ownerTest{first: rawnl.Uint32(info[0:4]), last: rawnl.Uint32(info[4:8])})
	}
	if flags&byGroup != 0 {
		all = append(all, ownerTest{ofGroup: true, first: rawnl.Uint32(info[8:12]), last: rawnl.Uint32(info[12:16]), isUnknown: flags&byAllGroups != 0})
	}
	return all
}

// legacyOwnerTests finds each struct xt_entry_match of the match "owner" by its size and name.
func legacyOwnerTests(entries []byte) (all []ownerTest) {
	const header = 32
	start := []byte("\x38\x00owner\x00")
	for at := 0; at+header < len(entries); at += 8 {
		if bytes.HasPrefix(entries[at:], start) {
			all = append(all, matchTests(entries[at+header:])...)
		}
	}
	return all
}
