package firewall

import (
	"fmt"
	"maps"
	"net/netip"
	"slices"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"github.com/google/nftables/userdata"

	"drover/internal/errs"
	"drover/internal/linux/nft"
)

var guardTable = &nftables.Table{Family: nftables.TableFamilyINet, Name: "drover-access"}

const guardChain = "closed"

// Closures has the closures of a host's services, by their names.
type Closures map[string][]Closure

// Guard enforces closures in the calling thread's network namespace. Its table outlasts the process, and has a twin that no flush
// of the rules removes. It is used by one goroutine at a time.
type Guard struct {
	twin  *nft.Twin
	rules int
}

// Set replaces all closures at once. Without any it removes the tables.
func (g *Guard) Set(all Closures) error {
	var twin *nft.Twin
	err := enforce(all)
	if err == nil && len(all) > 0 {
		twin, err = nft.NewTwin([]*nftables.Table{guardTable}, func(c *nftables.Conn, own []*nftables.Table) ([]*nftables.Chain, error) {
			chain, err := all.fill(c, own[0])
			return []*nftables.Chain{chain}, err
		})
	}
	if err != nil {
		return errs.WrapAs(errs.Failed, err, "close the ports that the former hosts of services have kept closed")
	}
	g.twin.Close()
	g.twin = twin
	g.rules, err = countRules()
	return err
}

func countRules() (int, error) {
	counts, err := nft.Count(guardTable)
	return counts[guardChain], err
}

// IsIntact reports whether the table still has its rules.
func (g *Guard) IsIntact() bool {
	rules, err := countRules()
	return err == nil && rules == g.rules
}

// Close removes the twin, and leaves the table.
func (g *Guard) Close() {
	g.twin.Close()
	g.twin = nil
}

// enforce writes the table of a Guard, or removes it if there are no closures.
func enforce(all Closures) error {
	if rules, err := countRules(); err != nil || rules+len(all) == 0 {
		return err
	}
	c, done, err := nft.Open(nftables.WithSockOptions(nft.LargeBuffers))
	if err != nil {
		return err
	}
	defer done()
	c.DelTable(c.AddTable(guardTable))
	if len(all) > 0 {
		if _, err := all.fill(c, c.AddTable(guardTable)); err != nil {
			return err
		}
	}
	return c.Flush()
}

// fill adds the rules to a table. They come before NAT, which forwards a container's ports. They stop only new connections: the
// source's firewall may have been closed after one was made.
func (all Closures) fill(c *nftables.Conn, t *nftables.Table) (*nftables.Chain, error) {
	chain := c.AddChain(&nftables.Chain{
		Table: t, Name: guardChain, Type: nftables.ChainTypeFilter, Hooknum: nftables.ChainHookPrerouting, Priority: nftables.ChainPriorityMangle,
	})
	add := func(comment string, parts ...nft.Part) {
		c.AddRule(&nftables.Rule{Table: t, Chain: chain, Exprs: slices.Concat(parts...), UserData: userdata.AppendString(nil, userdata.TypeComment, comment)})
	}
	add("this host", nft.FromLoopback, nft.Accept)
	sets := map[string]*nftables.Set{} // by their elements
	for _, name := range slices.Sorted(maps.Keys(all)) {
		for _, closure := range all[name] {
			like, key := everybody(closure.V6)[0].First, string(digestOf(closure.Clients, everybody(closure.V6), nil))
			if sets[key] == nil {
				var err error
				if sets[key], err = addClients(c, t, fmt.Sprint("clients-", len(sets)), closure); err != nil {
					return nil, err
				}
			}
			add(name, nft.FamilyOf(like), closure.packets(), closure.addresses(), nft.AddressIn(nft.Source, like, sets[key]), nft.Counter, nft.Drop)
		}
	}
	return chain, nil
}

// packets matches what begins a connection to the closure's port. The answers to a service's own datagrams pass.
func (c Closure) packets() nft.Part {
	port := nft.PortIs(nft.Destination, c.Port)
	if !c.UDP {
		return slices.Concat(nft.IsSYN, port)
	}
	return slices.Concat(nft.IsUDP, port, nft.CtHas(expr.CtKeySTATE, stateNew|stateInvalid|stateUntracked))
}

func (c Closure) addresses() nft.Part {
	switch {
	case c.Address.IsValid():
		return nft.AddressIs(nft.Destination, c.Address)
	case c.Besides.IsValid() && c.Besides.Is6() == c.V6:
		return slices.Concat(nft.Not(nft.AddressIs(nft.Destination, c.Besides)), toThisHost)
	}
	return toThisHost
}

// toThisHost matches packets for the host's addresses, and broadcasts and multicasts, which a listener at a wildcard gets too.
var toThisHost = nft.Part{
	&expr.Fib{Register: 1, FlagDADDR: true, ResultADDRTYPE: true},
	&expr.Range{Op: expr.CmpOpEq, Register: 1, FromData: []byte{localType}, ToData: []byte{multicastType}},
}

// RTN_LOCAL and RTN_MULTICAST. Between them are RTN_BROADCAST and RTN_ANYCAST.
const localType, multicastType = 2, 5

func addClients(c *nftables.Conn, t *nftables.Table, name string, of Closure) (*nftables.Set, error) {
	set := &nftables.Set{Table: t, Name: name, Interval: true, KeyType: nftables.TypeIPAddr}
	if of.V6 {
		set.KeyType = nftables.TypeIP6Addr
	}
	if err := c.AddSet(set, nil); err != nil {
		return nil, err
	}
	const inOneMessage = 256
	for some := range slices.Chunk(of.Clients, inOneMessage) {
		var elements []nftables.SetElement
		for _, r := range some {
			elements = append(elements, nftables.SetElement{Key: r.First.AsSlice()})
			if end := r.Last.Next(); end != (netip.Addr{}) {
				elements = append(elements, nftables.SetElement{Key: end.AsSlice(), IntervalEnd: true})
			}
		}
		if err := c.SetAddElements(set, elements); err != nil {
			return nil, err
		}
	}
	return set, nil
}
