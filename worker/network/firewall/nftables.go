package firewall

import (
	"bytes"
	"cmp"
	"crypto/sha256"
	"errors"
	"fmt"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"drover/internal/linux/nft"
	"drover/internal/linux/rawnl"
)

// From linux/netfilter/nf_tables.h. The first attribute of every object names its table.
const (
	inTable        = 1
	hookDevices    = 4
	elementKeyEnd  = 10
	elementCatches = 2 // NFT_SET_ELEM_CATCHALL
)

// object is a table, or something in one.
type object struct {
	family byte
	rawnl.Attrs
}

// key identifies the object with that name in o's table. The table's own name is "".
func (o object) key(name string) string { return string(o.family) + o.Text(inTable) + "\x00" + name }

// set is a set or a map.
type set struct {
	elements []element
	// changes says that packets or timers add and remove elements. Those are not among elements.
	changes bool
	digest  []byte
}

// element is a key, or a range of keys.
type element struct {
	low, high []byte // nil for the element that catches all other keys
	verdict   []byte // of a verdict map, as NFTA_DATA_VERDICT
}

// tables reads the nftables of one network namespace.
type tables struct {
	conn   *rawnl.Conn
	chains map[string]*chain
	sets   map[string]*set
}

func (t *tables) list(kind uint16, of object) (all []object, err error) {
	bodies, err := t.conn.Dump(unix.NFNL_SUBSYS_NFTABLES<<8|kind, rawnl.NetfilterBody(of.family, of.Attrs...))
	for _, body := range bodies {
		header, a := rawnl.Split(body, rawnl.SizeofNfgenmsg)
		all = append(all, object{header[0], a})
	}
	return all, err
}

// readNFTables returns the chains of all tables but drover's, as they were at one instant.
func readNFTables() ([]*chain, error) {
	conn, err := rawnl.Dial(unix.NETLINK_NETFILTER)
	if err != nil {
		return nil, err
	}
	defer nft.CloseLater(conn)
	const tries = 20
	for range tries {
		before, err := nft.Generation(conn)
		if err != nil {
			return nil, err
		}
		t := tables{conn: conn, chains: map[string]*chain{}, sets: map[string]*set{}}
		all, err := t.read()
		if after, failed := nft.Generation(conn); failed != nil || after == before || err == nil && len(all) == 0 {
			return all, errors.Join(err, failed)
		}
	}
	return nil, rawnl.ErrInterrupted
}

func (t *tables) read() (all []*chain, err error) {
	listed, err := t.list(unix.NFT_MSG_GETTABLE, object{})
	listed = slices.DeleteFunc(listed, func(o object) bool {
		name, flags := o.Text(inTable), rawnl.Uint32BE(o.Get(unix.NFTA_TABLE_FLAGS))
		return strings.HasPrefix(name, "drover-") || strings.HasPrefix(name, "CRIU") || flags&unix.NFT_TABLE_F_DORMANT != 0 || o.family == unix.NFPROTO_ARP
	})
	if err != nil || len(listed) == 0 {
		return nil, err
	}
	chains, err := t.list(unix.NFT_MSG_GETCHAIN, object{})
	if err != nil {
		return nil, err
	}
	for _, o := range chains {
		if slices.ContainsFunc(listed, func(table object) bool { return table.key("") == o.key("") }) {
			c := chainOf(o)
			t.chains[o.key(c.name)], all = c, append(all, c)
		}
	}
	for _, table := range listed {
		if err := t.readTable(object{table.family, table.Only(inTable)}); err != nil {
			return nil, fmt.Errorf("table %s: %w", table.Text(inTable), err)
		}
	}
	return all, nil
}

// noHook is the hook of a chain that is no base chain.
const noHook = -1

func chainOf(o object) *chain {
	c := &chain{family: o.family, table: o.Text(inTable), name: o.Text(unix.NFTA_CHAIN_NAME), hook: noHook}
	hook := rawnl.Parse(o.Get(unix.NFTA_CHAIN_HOOK))
	if len(hook) == 0 {
		return c
	}
	c.hook = int(rawnl.Uint32BE(hook.Get(unix.NFTA_HOOK_HOOKNUM)))
	c.priority = int32(rawnl.Uint32BE(hook.Get(unix.NFTA_HOOK_PRIORITY)))
	c.isNAT = o.Text(unix.NFTA_CHAIN_TYPE) == "nat"
	c.drops = rawnl.Uint32BE(o.Get(unix.NFTA_CHAIN_POLICY)) == verdictDrop
	c.devices = []string{hook.Text(unix.NFTA_HOOK_DEV)}
	for device := range rawnl.Each(hook.Get(hookDevices)) {
		name := unix.ByteSliceToString(device.Value)
		if !device.Is(1) { // NFTA_DEVICE_PREFIX
			name += "*"
		}
		c.devices = append(c.devices, name)
	}
	return c
}

func (t *tables) readTable(table object) error {
	if isBan(&chain{table: table.Text(inTable)}) { // its sets may be large
		return nil
	}
	sets, err := t.list(unix.NFT_MSG_GETSET, table)
	if err != nil {
		return err
	}
	for _, o := range sets {
		if t.sets[o.key(o.Text(unix.NFTA_SET_NAME))], err = t.readSet(o); err != nil {
			return err
		}
	}
	rules, err := t.list(unix.NFT_MSG_GETRULE, table)
	for _, o := range rules {
		if c := t.chains[o.key(o.Text(unix.NFTA_RULE_CHAIN))]; c != nil {
			c.rules = append(c.rules, t.compile(c, o))
		}
	}
	return err
}

func (t *tables) readSet(o object) (*set, error) {
	parts, err := t.list(unix.NFT_MSG_GETSETELEM, object{o.family, o.Only(inTable, unix.NFTA_SET_NAME)}) // the same numbers
	flags := rawnl.Uint32BE(o.Get(unix.NFTA_SET_FLAGS))
	s := &set{changes: flags&(unix.NFT_SET_TIMEOUT|unix.NFT_SET_EVAL) != 0}
	var listed []rawnl.Attrs
	for _, p := range parts {
		for e := range rawnl.Each(p.Get(unix.NFTA_SET_ELEM_LIST_ELEMENTS)) {
			listed = append(listed, rawnl.Parse(e.Value))
		}
	}
	keyOf := func(e rawnl.Attrs) []byte { return e.Get(unix.NFTA_SET_ELEM_KEY, unix.NFTA_DATA_VALUE) }
	flagsOf := func(e rawnl.Attrs) uint32 { return rawnl.Uint32BE(e.Get(unix.NFTA_SET_ELEM_FLAGS)) }
	slices.SortFunc(listed, func(a, b rawnl.Attrs) int { // an interval ends before the next one starts
		return cmp.Or(bytes.Compare(keyOf(a), keyOf(b)), cmp.Compare(flagsOf(b), flagsOf(a)))
	})
	sum := sha256.New()
	for i, e := range listed {
		if flagsOf(e)&unix.NFT_SET_ELEM_INTERVAL_END != 0 || e.Get(unix.NFTA_SET_ELEM_EXPIRATION) != nil {
			continue
		}
		one := element{low: keyOf(e), high: e.Get(elementKeyEnd, unix.NFTA_DATA_VALUE), verdict: e.Get(unix.NFTA_SET_ELEM_DATA, unix.NFTA_DATA_VERDICT)}
		switch {
		case flagsOf(e)&elementCatches != 0:
			one.low = nil
		case one.high != nil:
		case flags&unix.NFT_SET_INTERVAL == 0 || flags&setConcatenates != 0:
			one.high = one.low
		case i+1 < len(listed):
			one.high = below(keyOf(listed[i+1]))
		default:
			one.high = bytes.Repeat([]byte{0xff}, len(one.low))
		}
		s.elements = append(s.elements, one)
		if flags&unix.NFT_SET_EVAL == 0 {
			sum.Write(slices.Concat(one.low, one.high, e.Get(unix.NFTA_SET_ELEM_DATA)))
		}
	}
	s.digest = sum.Sum(nil)
	return s, err
}

const setConcatenates = 0x80 // NFT_SET_CONCAT

// below returns a big-endian number less one.
func below(b []byte) []byte {
	b = slices.Clone(b)
	for i := len(b) - 1; i >= 0; i-- {
		if b[i]--; b[i] != 0xff {
			break
		}
	}
	return b
}

// lookUp returns for whom a key is among some elements.
func lookUp(key value, elements []element, v6 bool) match {
	var may, must []Range
	for _, e := range elements {
		m := always
		if e.low != nil {
			m = key.between(e.low, e.high, v6)
		}
		may, must = append(may, m.may...), append(must, m.must...)
	}
	return match{clientsOf(may), clientsOf(must)}
}
