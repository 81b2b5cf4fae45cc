package routed

import (
	"bytes"
	"errors"
	"net/netip"
	"slices"
	"time"

	"github.com/google/nftables"

	"drover/internal/linux/nft"
)

// tableName is that of the networks' nftables table in each family. The family inet cannot duplicate packets.
const tableName = "drover-networks"

func tableFor(like netip.Addr, name string) *nftables.Table {
	if like.Is4() {
		return &nftables.Table{Family: nftables.TableFamilyIPv4, Name: name}
	}
	return &nftables.Table{Family: nftables.TableFamilyIPv6, Name: name}
}

func addressType(like netip.Addr) nftables.SetDatatype {
	if like.Is4() {
		return nftables.TypeIPAddr
	}
	return nftables.TypeIP6Addr
}

func setOf(like netip.Addr, name string) *nftables.Set {
	return &nftables.Set{Table: tableFor(like, tableName), Name: name, KeyType: addressType(like)}
}

func mapOf(like netip.Addr, name string, key, value nftables.SetDatatype) *nftables.Set {
	return &nftables.Set{Table: tableFor(like, tableName), Name: name, IsMap: true, KeyType: key, DataType: value}
}

// members has the addresses that may send to the tunnel's port.
func members(like netip.Addr) *nftables.Set { return setOf(like, "members") }

// published maps a protocol and a port of the host to a workload's address and port.
func published(like netip.Addr) *nftables.Set {
	return mapOf(like, "published", nftables.MustConcatSetType(nftables.TypeInetProto, nftables.TypeInetService),
		nftables.MustConcatSetType(addressType(like), nftables.TypeInetService))
}

// connectionType returns the nftables type of the keys that keyOf encodes.
func connectionType(like netip.Addr) nftables.SetDatatype {
	addr, port := addressType(like), nftables.TypeInetService
	return nftables.MustConcatSetType(addr, port, addr, port)
}

// translatedBy maps a TCP connection of a workload to the host that translates it.
func translatedBy(like netip.Addr) *nftables.Set {
	return mapOf(like, "tails", connectionType(like), addressType(like))
}

// relayed has the connections that this host relays, as their workloads have them.
func relayed(like netip.Addr) *nftables.Set {
	return &nftables.Set{Table: tableFor(like, tableName), Name: "relayed", KeyType: connectionType(like)}
}

// undecided maps a relayed connection, as the source of a move still has it, to the end that the target has.
func undecided(like netip.Addr) *nftables.Set {
	return mapOf(like, "undecided", connectionType(like), nftables.MustConcatSetType(addressType(like), nftables.TypeInetService))
}

// entry maps an announced address to the host that the network has delivered it to. The address is in unsettled
// until the first packet for it comes here from outside.
func entry(like netip.Addr) *nftables.Set {
	return mapOf(like, "entry", addressType(like), addressType(like))
}

func unsettled(like netip.Addr) *nftables.Set {
	s := setOf(like, "unsettled")
	s.Dynamic, s.Size = true, maxAddresses
	return s
}

// entering has the announced addresses for which packets have come from outside within enteringFor.
func entering(like netip.Addr) *nftables.Set {
	s := setOf(like, "entering")
	s.Dynamic, s.Size, s.HasTimeout, s.Timeout = true, maxAddresses, true, enteringFor
	return s
}

const (
	enteringFor  = 3 * time.Second
	maxAddresses = 1 << 16
)

// away maps an address that the host holds to the host on which its workload runs, or is about to.
func away(like netip.Addr) *nftables.Set {
	return mapOf(like, "away", addressType(like), addressType(like))
}

// waiting maps an address that the host holds to its link.
func waiting(like netip.Addr) *nftables.Set {
	return mapOf(like, "waiting", addressType(like), nftables.TypeIFIndex)
}

func withTables(f func(*nftables.Conn) error) error {
	c, done, err := nft.Open()
	if err != nil {
		return err
	}
	defer done()
	return f(c)
}

// hasTable fails if the table of a family is missing.
func hasTable(like netip.Addr) error {
	return withTables(func(c *nftables.Conn) error {
		_, err := c.ListTableOfFamily(tableName, tableFor(like, tableName).Family)
		return err
	})
}

func elementsOf(s *nftables.Set) (all []nftables.SetElement, err error) {
	return all, withTables(func(c *nftables.Conn) error {
		all, err = c.GetSetElements(s)
		return err
	})
}

// elementsAtOnce is how many elements fit into one netlink attribute.
const elementsAtOnce = 512

// replace makes those elements of a set whose keys begin with prefix be the wanted ones. It returns those that it has added.
func replace(s *nftables.Set, prefix []byte, want map[string][]byte) (added []nftables.SetElement, err error) {
	return replaceIf(s, func(e nftables.SetElement) bool { return bytes.HasPrefix(e.Key, prefix) }, want)
}

// replaceIf is replace for the elements that a function selects.
func replaceIf(s *nftables.Set, selects func(nftables.SetElement) bool, want map[string][]byte) (added []nftables.SetElement, err error) {
	return added, withTables(func(c *nftables.Conn) error {
		have, err := c.GetSetElements(s)
		if err != nil {
			return err
		}
		var gone []nftables.SetElement
		there := map[string]bool{}
		for _, e := range have {
			if value, ok := want[string(e.Key)]; ok && bytes.Equal(value, e.Val) {
				there[string(e.Key)] = true
			} else if ok || selects(e) {
				gone = append(gone, nftables.SetElement{Key: e.Key})
			}
		}
		for key, value := range want {
			if !there[key] {
				added = append(added, nftables.SetElement{Key: []byte(key), Val: value})
			}
		}
		for some := range slices.Chunk(gone, elementsAtOnce) {
			err = errors.Join(err, deleteElements(c, s, some))
		}
		for some := range slices.Chunk(added, elementsAtOnce) {
			err = errors.Join(err, addElements(c, s, some))
		}
		return err
	})
}

// put sets an element, and take deletes one.
func put(s *nftables.Set, key, value []byte) error {
	_, err := replace(s, key, map[string][]byte{string(key): value})
	return err
}

func take(s *nftables.Set, key []byte) error {
	_, err := replace(s, key, nil)
	return err
}
