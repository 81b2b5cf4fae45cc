package netstate

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"

	"golang.org/x/sys/unix"
)

// From linux/netfilter/nf_tables.h. The first attribute of every object names its table.
const (
	nftSubsystem   = unix.NFNL_SUBSYS_NFTABLES << 8
	sizeofNfgenmsg = 4
	inTable        = 1
	tableUserData  = 6
	chainFlags     = 10
	chainUserData  = 12
	chainBinding   = 4 // NFT_CHAIN_BINDING: the anonymous chain of one rule
	setHandle      = 16
	setLast        = 18 // later attributes only inform
	objectUserData = 8
)

// foreignTables start the names of the tables that are drover's or CRIU's.
var foreignTables = []string{"drover-fence-", "drover-gate-", "drover-names", "drover-plug", "CRIU-"}

// object is a table, or something in one.
type object struct {
	family byte
	attributes
}

func (o object) table() string { return string(o.family) + o.text(inTable) }

func (o object) message(kind uint16, a attributes) message {
	return message{Type: kind, Body: a.after([]byte{o.family, 0, 0, 0})}
}

func listObjects(c *conn, kind uint16, of object) (all []object, err error) {
	bodies, err := c.dump(nftSubsystem|kind, of.message(0, of.attributes).Body)
	if err != nil {
		return nil, fmt.Errorf("list nftables: %w", err)
	}
	for _, body := range bodies {
		header, a := split(body, sizeofNfgenmsg)
		all = append(all, object{header[0], a})
	}
	return all, nil
}

// readNFTables reads the workload's tables as the messages that make them again, in an order that the kernel accepts.
func (s *State) readNFTables(c *conn) error {
	tables, err := listObjects(c, unix.NFT_MSG_GETTABLE, object{})
	own := map[string]bool{}
	for _, t := range tables {
		if !slices.ContainsFunc(foreignTables, func(name string) bool { return strings.HasPrefix(t.text(inTable), name) }) {
			own[t.table()] = true
			// A table cannot be given back to the socket that owned it.
			flags := be32(big(t.get(unix.NFTA_TABLE_FLAGS)) & unix.NFT_TABLE_F_DORMANT)
			s.add(t.message(unix.NFT_MSG_NEWTABLE, t.only(inTable, tableUserData).with(unix.NFTA_TABLE_FLAGS, flags)))
		}
	}
	if err != nil || len(own) == 0 {
		return err
	}
	in := map[uint16][]object{}
	for _, kind := range []uint16{unix.NFT_MSG_GETCHAIN, unix.NFT_MSG_GETOBJ, unix.NFT_MSG_GETSET, unix.NFT_MSG_GETRULE, unix.NFT_MSG_GETFLOWTABLE} {
		all, err := listObjects(c, kind, object{})
		if err != nil {
			return err
		}
		in[kind] = slices.DeleteFunc(all, func(o object) bool { return !own[o.table()] })
	}
	for _, o := range in[unix.NFT_MSG_GETFLOWTABLE] {
		s.stuck("a flowtable in table %s", o.text(inTable))
	}
	for _, o := range in[unix.NFT_MSG_GETCHAIN] {
		s.add(o.message(unix.NFT_MSG_NEWCHAIN, o.only(inTable, unix.NFTA_CHAIN_NAME, unix.NFTA_CHAIN_HOOK, unix.NFTA_CHAIN_POLICY,
			unix.NFTA_CHAIN_TYPE, unix.NFTA_CHAIN_COUNTERS, chainFlags, chainUserData)))
	}
	for _, o := range in[unix.NFT_MSG_GETOBJ] {
		a := o.only(inTable, unix.NFTA_OBJ_NAME, unix.NFTA_OBJ_TYPE, unix.NFTA_OBJ_DATA, objectUserData)
		if big(a.get(unix.NFTA_OBJ_TYPE)) == unix.NFT_OBJECT_QUOTA {
			a = a.nest(unix.NFTA_OBJ_DATA, cleanQuota(parse(a.get(unix.NFTA_OBJ_DATA))))
		}
		s.add(o.message(unix.NFT_MSG_NEWOBJ, a))
	}
	for i, o := range in[unix.NFT_MSG_GETSET] {
		if err := s.readSet(c, o, uint32(i+1)); err != nil {
			return err
		}
	}
	for _, o := range innerFirst(in[unix.NFT_MSG_GETRULE], in[unix.NFT_MSG_GETCHAIN]) {
		s.add(o.message(unix.NFT_MSG_NEWRULE, s.cleanRule(o)))
	}
	return nil
}

func (s *State) add(m message) { s.NFTables = append(s.NFTables, m) }

// innerFirst puts the rules of anonymous chains first, the latest chain's first: a chain is closed once a rule jumps to it.
func innerFirst(rules, chains []object) []object {
	rank := map[string]int{}
	for i, c := range chains {
		if big(c.get(chainFlags))&chainBinding != 0 {
			rank[c.table()+"\x00"+c.text(unix.NFTA_CHAIN_NAME)] = -1 - i
		}
	}
	if len(rank) > 0 {
		of := func(r object) int { return rank[r.table()+"\x00"+r.text(unix.NFTA_RULE_CHAIN)] }
		slices.SortStableFunc(rules, func(a, b object) int { return cmp.Compare(of(a), of(b)) })
	}
	return rules
}

// readSet adds a set with its elements. Those are sorted, because the kernel lists intervals backwards and takes them
// only forwards.
func (s *State) readSet(c *conn, set object, id uint32) error {
	a := set.upTo(setLast).without(setHandle, unix.NFTA_SET_PAD)
	s.add(set.message(unix.NFT_MSG_NEWSET, a.with(unix.NFTA_SET_ID, be32(id))))
	names := object{set.family, set.only(inTable, unix.NFTA_SET_NAME)} // a list of elements has them under the same numbers
	parts, err := listObjects(c, unix.NFT_MSG_GETSETELEM, names)
	if err != nil {
		return err
	}
	var elements attributes
	for _, p := range parts {
		elements = append(elements, parse(p.get(unix.NFTA_SET_ELEM_LIST_ELEMENTS))...)
	}
	if big(set.get(unix.NFTA_SET_FLAGS))&unix.NFT_SET_INTERVAL != 0 {
		slices.SortStableFunc(elements, func(a, b attribute) int {
			x, y := parse(a.value), parse(b.value)
			return cmp.Or(bytes.Compare(x.get(unix.NFTA_SET_ELEM_KEY), y.get(unix.NFTA_SET_ELEM_KEY)),
				bytes.Compare(y.get(unix.NFTA_SET_ELEM_FLAGS), x.get(unix.NFTA_SET_ELEM_FLAGS))) // an end before a start
		})
	}
	const inOneAttribute = 64 // an even number, and elements have less than 1 KiB
	for some := range slices.Chunk(elements, inOneAttribute) {
		s.add(set.message(unix.NFT_MSG_NEWSETELEM, names.nest(unix.NFTA_SET_ELEM_LIST_ELEMENTS, some)))
	}
	return nil
}

// setNFTables makes the tables in one transaction.
func setNFTables(c *conn, all []message, moved indexes) error {
	if len(all) == 0 {
		return nil
	}
	edge := []byte{0, 0, 0, unix.NFNL_SUBSYS_NFTABLES}
	batch := []message{{Type: unix.NFNL_MSG_BATCH_BEGIN, Body: edge}}
	all, err := relinkFirewall(all, moved)
	if err != nil {
		return err
	}
	for _, m := range all {
		flags := uint16(unix.NLM_F_CREATE)
		if m.Type == unix.NFT_MSG_NEWRULE {
			flags |= unix.NLM_F_APPEND
		}
		batch = append(batch, message{nftSubsystem | m.Type, m.Body, flags})
	}
	_, err = c.send(append(batch, message{Type: unix.NFNL_MSG_BATCH_END, Body: edge})...)
	if r := (refusal{}); errors.As(err, &r) && r.index > 0 && r.index <= len(all) {
		return fmt.Errorf("%s: %w", describe(all[r.index-1]), err)
	}
	return err
}

// describe says what a message makes.
func describe(m message) string {
	_, a := split(m.Body, sizeofNfgenmsg)
	what := map[uint16]string{
		unix.NFT_MSG_NEWCHAIN: "chain " + a.text(unix.NFTA_CHAIN_NAME) + " in ", unix.NFT_MSG_NEWOBJ: "object " + a.text(unix.NFTA_OBJ_NAME) + " in ",
		unix.NFT_MSG_NEWSET: "set " + a.text(unix.NFTA_SET_NAME) + " in ", unix.NFT_MSG_NEWSETELEM: "elements of set " + a.text(unix.NFTA_SET_NAME) + " in ",
		unix.NFT_MSG_NEWRULE: "a rule of chain " + a.text(unix.NFTA_RULE_CHAIN) + " in ",
	}
	return what[m.Type] + "table " + a.text(inTable)
}
