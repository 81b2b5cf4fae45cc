package netstate

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"drover/internal/linux/rawnl"
)

// From linux/netfilter/nf_tables.h. The first attribute of every object names its table.
const (
	nftSubsystem   = unix.NFNL_SUBSYS_NFTABLES << 8
	inTable        = 1
	tableUserData  = 6
	chainFlags     = 10
	chainUserData  = 12
	chainBinding   = 4 // NFT_CHAIN_BINDING: the anonymous chain of one rule
	setHandle      = 16
	setLast        = 18 // later attributes only inform
	objectUserData = 8
)

// foreignTables are the prefixes of the names of drover's and CRIU's tables, which are not copied.
var foreignTables = []string{"drover-fence-", "drover-gate-", "drover-names", "drover-plug", "drover-queue-", "CRIU-"}

// message is a stored request that creates an nftables object. Type is an NFT_MSG_NEW* constant.
type message struct {
	Type uint16 `json:"type"`
	Body []byte `json:"body"`
}

// object is a table, or something in one.
type object struct {
	family byte
	rawnl.Attrs
}

func (o object) table() string { return string(o.family) + o.Text(inTable) }

func (o object) message(kind uint16, a rawnl.Attrs) message {
	return message{Type: kind, Body: rawnl.NetfilterBody(o.family, a...)}
}

func listObjects(c *rawnl.Conn, kind uint16, of object) (all []object, err error) {
	bodies, err := c.Dump(nftSubsystem|kind, of.message(0, of.Attrs).Body)
	if err != nil {
		return nil, fmt.Errorf("list nftables: %w", err)
	}
	for _, body := range bodies {
		header, a := rawnl.Split(body, rawnl.SizeofNfgenmsg)
		all = append(all, object{header[0], a})
	}
	return all, nil
}

// readNFTables reads the workload's tables as the messages that make them again, in an order that the kernel accepts.
func (s *State) readNFTables(c *rawnl.Conn) error {
	tables, err := listObjects(c, unix.NFT_MSG_GETTABLE, object{})
	own := map[string]bool{}
	for _, t := range tables {
		if !slices.ContainsFunc(foreignTables, func(name string) bool { return strings.HasPrefix(t.Text(inTable), name) }) {
			own[t.table()] = true
			// A table cannot be given back to the socket that owned it.
			flags := rawnl.BE32(rawnl.Uint32BE(t.Get(unix.NFTA_TABLE_FLAGS)) & unix.NFT_TABLE_F_DORMANT)
			s.add(t.message(unix.NFT_MSG_NEWTABLE, t.Only(inTable, tableUserData).With(unix.NFTA_TABLE_FLAGS, flags)))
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
		s.stuck("a flowtable in table %s", o.Text(inTable))
	}
	for _, o := range in[unix.NFT_MSG_GETCHAIN] {
		s.add(o.message(unix.NFT_MSG_NEWCHAIN, o.Only(inTable, unix.NFTA_CHAIN_NAME, unix.NFTA_CHAIN_HOOK, unix.NFTA_CHAIN_POLICY,
			unix.NFTA_CHAIN_TYPE, unix.NFTA_CHAIN_COUNTERS, chainFlags, chainUserData)))
	}
	for _, o := range in[unix.NFT_MSG_GETOBJ] {
		a := o.Only(inTable, unix.NFTA_OBJ_NAME, unix.NFTA_OBJ_TYPE, unix.NFTA_OBJ_DATA, objectUserData)
		if rawnl.Uint32BE(a.Get(unix.NFTA_OBJ_TYPE)) == unix.NFT_OBJECT_QUOTA {
			a = a.Nest(unix.NFTA_OBJ_DATA, cleanQuota(rawnl.Parse(a.Get(unix.NFTA_OBJ_DATA))))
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
		if rawnl.Uint32BE(c.Get(chainFlags))&chainBinding != 0 {
			rank[c.table()+"\x00"+c.Text(unix.NFTA_CHAIN_NAME)] = -1 - i
		}
	}
	if len(rank) > 0 {
		of := func(r object) int { return rank[r.table()+"\x00"+r.Text(unix.NFTA_RULE_CHAIN)] }
		slices.SortStableFunc(rules, func(a, b object) int { return cmp.Compare(of(a), of(b)) })
	}
	return rules
}

// readSet adds a set with its elements. Those are sorted, because the kernel lists intervals backwards and takes them
// only forwards.
func (s *State) readSet(c *rawnl.Conn, set object, id uint32) error {
	a := set.UpTo(setLast).Without(setHandle, unix.NFTA_SET_PAD)
	s.add(set.message(unix.NFT_MSG_NEWSET, a.With(unix.NFTA_SET_ID, rawnl.BE32(id))))
	names := object{set.family, set.Only(inTable, unix.NFTA_SET_NAME)} // a list of elements has them under the same numbers
	parts, err := listObjects(c, unix.NFT_MSG_GETSETELEM, names)
	if err != nil {
		return err
	}
	var elements rawnl.Attrs
	for _, p := range parts {
		elements = append(elements, rawnl.Parse(p.Get(unix.NFTA_SET_ELEM_LIST_ELEMENTS))...)
	}
	if rawnl.Uint32BE(set.Get(unix.NFTA_SET_FLAGS))&unix.NFT_SET_INTERVAL != 0 {
		slices.SortStableFunc(elements, func(a, b rawnl.Attr) int {
			x, y := rawnl.Parse(a.Value), rawnl.Parse(b.Value)
			return cmp.Or(bytes.Compare(x.Get(unix.NFTA_SET_ELEM_KEY), y.Get(unix.NFTA_SET_ELEM_KEY)),
				bytes.Compare(y.Get(unix.NFTA_SET_ELEM_FLAGS), x.Get(unix.NFTA_SET_ELEM_FLAGS))) // an end before a start
		})
	}
	const inOneAttribute = 64 // an even number, and elements have less than 1 KiB
	for some := range slices.Chunk(elements, inOneAttribute) {
		s.add(set.message(unix.NFT_MSG_NEWSETELEM, names.Nest(unix.NFTA_SET_ELEM_LIST_ELEMENTS, some)))
	}
	return nil
}

// setNFTables makes the tables in one transaction.
func setNFTables(c *rawnl.Conn, all []message, moved indexes) error {
	if len(all) == 0 {
		return nil
	}
	edge := []byte{0, 0, 0, unix.NFNL_SUBSYS_NFTABLES}
	batch := []rawnl.Message{{Type: unix.NFNL_MSG_BATCH_BEGIN, Body: edge}}
	all, err := relinkFirewall(all, moved)
	if err != nil {
		return err
	}
	for _, m := range all {
		flags := uint16(unix.NLM_F_CREATE)
		if m.Type == unix.NFT_MSG_NEWRULE {
			flags |= unix.NLM_F_APPEND
		}
		batch = append(batch, rawnl.Message{Type: nftSubsystem | m.Type, Flags: flags, Body: m.Body})
	}
	_, err = c.Send(append(batch, rawnl.Message{Type: unix.NFNL_MSG_BATCH_END, Body: edge})...)
	if r := (rawnl.Error{}); errors.As(err, &r) && r.Index > 0 && r.Index <= len(all) {
		return fmt.Errorf("%s: %w", describe(all[r.Index-1]), err)
	}
	return err
}

// describe says what a message makes.
func describe(m message) string {
	_, a := rawnl.Split(m.Body, rawnl.SizeofNfgenmsg)
	what := map[uint16]string{
		unix.NFT_MSG_NEWCHAIN: "chain " + a.Text(unix.NFTA_CHAIN_NAME) + " in ", unix.NFT_MSG_NEWOBJ: "object " + a.Text(unix.NFTA_OBJ_NAME) + " in ",
		unix.NFT_MSG_NEWSET: "set " + a.Text(unix.NFTA_SET_NAME) + " in ", unix.NFT_MSG_NEWSETELEM: "elements of set " + a.Text(unix.NFTA_SET_NAME) + " in ",
		unix.NFT_MSG_NEWRULE: "a rule of chain " + a.Text(unix.NFTA_RULE_CHAIN) + " in ",
	}
	return what[m.Type] + "table " + a.Text(inTable)
}
