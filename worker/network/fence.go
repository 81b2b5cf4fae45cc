package network

import (
	"bytes"
	"context"
	"encoding/hex"
	"errors"
	"net/netip"
	"slices"
	"sync/atomic"

	"github.com/google/nftables"
	"github.com/google/nftables/userdata"
	"golang.org/x/sys/unix"

	"drover/internal/errs"
	"drover/internal/linux/nft"
)

// Fence blocks one address in a namespace ("" for the host's): no packet passes in either direction, no connection is
// reset, and no neighbour learns of it. It is one idempotent nftables transaction, and works before the link or address
// exists. Segments of existing connections get an ICMP answer (answer.go), so that their senders retry soon.
//
// Loopback is blocked too. The fenced tree is not running, and a local client would otherwise get a reset from an
// incomplete tree. In a workload's own namespace, so is every other address on the other links (whole.go).
func Fence(ctx context.Context, nsPath string, addr netip.Addr) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	endAnnouncements(nsPath, addr)
	return within(nsPath, func() error {
		if err := raiseBest(nsPath, addr); err != nil {
			return errs.New(errs.KindOf(err), "fence %s in %s: %w", addr, where(nsPath), err).
				WithNext("the kernel needs nf_tables with the inet and arp families")
		}
		return nil
	})
}

// kind is what a fence does beyond dropping.
type kind struct {
	answers bool
	loses   nft.Part // discards outgoing datagrams silently; with nil, sending them fails
}

// kinds lists the fence variants, best first.
var kinds = []kind{{true, queued}, {true, queuedByTarget}, {true, nil}, {false, queued}, {false, queuedByTarget}, {false, nil}}

// able is the index of the best kind that this kernel may support. It is cached because each failed attempt costs an
// RCU grace period.
var able atomic.Int32

// raiseBest puts up the best fence that this kernel has.
func raiseBest(nsPath string, addr netip.Addr) error {
	return withBestKind(func(k kind) error { return raise(nsPath, addr, k) })
}

// withBestKind calls f with each variant of a fence, best first, until the kernel supports one.
func withBestKind(f func(kind) error) (err error) {
	for i := int(able.Load()); i < len(kinds); i++ {
		if err = f(kinds[i]); !nft.Unsupported(err) {
			able.Store(int32(i))
			return err
		}
	}
	return err
}

// raise puts a fence up in the calling thread's network, which nsPath names.
func raise(nsPath string, addr netip.Addr, k kind) error {
	c, done, err := nft.Open()
	if err != nil {
		return errs.New(errs.Failed, "open nftables: %w", err)
	}
	defer done()
	var limit icmpLimit
	if limit, err = limitBefore(c, nsPath, addr); err != nil {
		return err
	}
	for _, t := range tablesIn(nsPath, addr) {
		nft.ReplaceTable(c, t)
		addFence(c, t, nsPath, addr, k, limit)
	}
	if err := c.Flush(); err != nil {
		return errs.New(errs.Failed, "change nftables: %w", err)
	}
	if k.answers {
		limit.lift()
	}
	return nil
}

// addFence adds a fence's chains and rules to an empty table, and returns the chains.
func addFence(c *nftables.Conn, t *nftables.Table, nsPath string, addr netip.Addr, k kind, limit icmpLimit) (chains []*nftables.Chain) {
	for _, hook := range hooksOf(t.Family) {
		chain := c.AddChain(&nftables.Chain{
			Table: t, Name: hook.name, Type: nftables.ChainTypeFilter, Hooknum: hook.number, Priority: hook.priority,
		})
		for _, rule := range fenceRules(t.Family, hook.name, nsPath, addr, k, limit) {
			rule.Table, rule.Chain = t, chain
			c.AddRule(rule)
		}
		chains = append(chains, chain)
	}
	return chains
}

// fenceRules returns the rules of one chain of a fence.
func fenceRules(family nftables.TableFamily, hook, nsPath string, addr netip.Addr, k kind, limit icmpLimit) (rules []*nftables.Rule) {
	add := func(parts ...nft.Part) { rules = append(rules, &nftables.Rule{Exprs: slices.Concat(parts...)}) }
	if family == nftables.TableFamilyINet {
		add(ofCRIU())
		if k.answers && hook != "last" { // marked, an answer passes there
			rules = append(rules, &nftables.Rule{Exprs: answer(hook, addr), UserData: limit.remembered()})
		}
		if hook == "out" && k.loses != nil {
			for _, match := range packets(addr) {
				add(match, nft.IsUDP, nft.Counter, k.loses)
			}
		}
	}
	for _, match := range matches(family, addr) {
		add(match, nft.Counter, nft.Drop)
	}
	if nsPath != "" {
		for _, rule := range rest(family, hook, k) {
			add(rule)
		}
	}
	return rules
}

// withTables runs f in a network namespace, like within, with a connection to its nftables.
func withTables(nsPath string, f func(*nftables.Conn) error) error {
	return within(nsPath, func() error {
		c, done, err := nft.Open()
		if err != nil {
			return errs.New(errs.Failed, "open nftables: %w", err)
		}
		defer done()
		return f(c)
	})
}

// Unfence removes the address's fence, if there is one. It does not announce the address.
func Unfence(ctx context.Context, nsPath string, addr netip.Addr) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	return withTables(nsPath, func(c *nftables.Conn) error {
		limit, err := limitBefore(c, nsPath, addr)
		if err != nil {
			return err
		}
		limit.restore() // first, because the fence stores the old value for a retry
		for _, t := range tablesIn(nsPath, addr) {
			c.AddTable(t) // so that deleting cannot fail
			c.DelTable(t)
		}
		return errs.WrapAs(errs.Failed, c.Flush(), "lift the fence around %s in %s", addr, where(nsPath))
	})
}

// Open disables the address's fence, if there is one, and leaves it for Unfence to remove. Adding an accept rule is
// immediate, whereas deleting from nftables waits 10 to 100 ms for RCU grace periods. It does not announce the address.
func Open(ctx context.Context, nsPath string, addr netip.Addr) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	err := openFence(nsPath, addr)
	// Each table may go between the look and the change: by a firewall's reload, or by a workload that shares the fence.
	for left := len(tablesIn(nsPath, addr)); left > 0 && errors.Is(err, unix.ENOENT); left-- {
		err = openFence(nsPath, addr)
	}
	return err
}

// openFence inserts an accept rule into each chain of the fence's closed tables.
func openFence(nsPath string, addr netip.Addr) error {
	return withTables(nsPath, func(c *nftables.Conn) error {
		closed, err := closedTables(c, tablesIn(nsPath, addr))
		if err != nil {
			return errs.New(errs.Failed, "look at the fence around %s in %s: %w", addr, where(nsPath), err)
		}
		chains, err := c.ListChains() // another version's fence may have others
		if err != nil {
			return errs.New(errs.Failed, "look at the fence around %s in %s: %w", addr, where(nsPath), err)
		}
		for _, t := range closed {
			for _, chain := range chains {
				if chain.Table.Name == t.Name && chain.Table.Family == t.Family {
					c.InsertRule(&nftables.Rule{Table: t, Chain: chain, Exprs: nft.Accept, UserData: opened})
				}
			}
		}
		return errs.WrapAs(errs.Failed, c.Flush(), "open the fence around %s in %s", addr, where(nsPath))
	})
}

// opened is the comment of a rule that lets everything through a fence.
var opened = userdata.AppendString(nil, userdata.TypeComment, "open")

// closedTables lists those of a fence's tables that are there and have not been opened.
func closedTables(c *nftables.Conn, tables []*nftables.Table) (all []*nftables.Table, err error) {
	have, err := c.ListTables()
	if err != nil {
		return nil, err
	}
	for _, want := range tables {
		if !slices.ContainsFunc(have, func(t *nftables.Table) bool { return t.Family == want.Family && t.Name == want.Name }) {
			continue
		}
		rules, err := c.GetRules(want, &nftables.Chain{Table: want, Name: hooksOf(want.Family)[0].name})
		if err != nil {
			return nil, err
		}
		if len(rules) == 0 || !bytes.Equal(rules[0].UserData, opened) {
			all = append(all, want)
		}
	}
	return all, nil
}

// Fenced reports whether the address has a complete, closed fence.
func Fenced(ctx context.Context, nsPath string, addr netip.Addr) (bool, error) {
	if err := ctx.Err(); err != nil {
		return false, err
	}
	whole := false
	err := withTables(nsPath, func(c *nftables.Conn) error {
		closed, err := closedTables(c, fenceTables(addr))
		if err != nil {
			return errs.New(errs.Failed, "list nftables in %s: %w", where(nsPath), err)
		}
		whole = len(closed) == len(fenceTables(addr))
		return nil
	})
	return whole && err == nil, err
}

const fencePrefix = "drover-fence-"

// fenceTables returns a fence's tables. IPv4 needs a second one for ARP, which an inet table does not see.
func fenceTables(addr netip.Addr) []*nftables.Table {
	name := fencePrefix + hex.EncodeToString(addr.AsSlice())
	tables := []*nftables.Table{{Family: nftables.TableFamilyINet, Name: name}}
	if addr.Is4() {
		tables = append(tables, &nftables.Table{Family: nftables.TableFamilyARP, Name: name})
	}
	return tables
}

type hook struct {
	name     string
	number   *nftables.ChainHook
	priority *nftables.ChainPriority
}

// hooksOf returns a fence's hooks. They run before connection tracking, so that dropped packets create no entries.
func hooksOf(family nftables.TableFamily) []hook {
	if family == nftables.TableFamilyARP {
		return []hook{
			{"in", nftables.ChainHookRef(0), nftables.ChainPriorityFilter}, // NF_ARP_IN
			{"out", nftables.ChainHookRef(1), nftables.ChainPriorityFilter},
		}
	}
	return []hook{
		{"in", nftables.ChainHookPrerouting, nftables.ChainPriorityRaw},
		{"out", nftables.ChainHookOutput, nftables.ChainPriorityRaw},
		{"last", nftables.ChainHookPostrouting, nftables.ChainPriorityRaw}, // nothing gets this far
	}
}

// matches returns the conditions of the drop rules.
func matches(family nftables.TableFamily, addr netip.Addr) []nft.Part {
	a := addr.AsSlice()
	switch {
	case family == nftables.TableFamilyARP && addr.Is6():
		return nil
	case family == nftables.TableFamilyARP:
		return []nft.Part{nft.NetworkHeaderHas(14, a), nft.NetworkHeaderHas(24, a)} // the sender's and the target's protocol address
	case addr.Is4():
		return packets(addr)
	default:
		discovery := slices.Concat(nft.FamilyOf(addr), nft.ProtocolIs(unix.IPPROTO_ICMPV6))
		rules := packets(addr)
		// Neighbour solicitations and advertisements name their target 8 bytes after the type, and may come from and go to
		// other addresses.
		for _, kind := range []byte{135, 136} {
			rules = append(rules, slices.Concat(discovery, nft.TransportHeaderHas(0, []byte{kind}), nft.TransportHeaderHas(8, a)))
		}
		return rules
	}
}

// packets returns the conditions for packets from and to the address.
func packets(addr netip.Addr) []nft.Part {
	family := nft.FamilyOf(addr)
	return []nft.Part{
		slices.Concat(family, nft.AddressIs(nft.Source, addr)),
		slices.Concat(family, nft.AddressIs(nft.Destination, addr)),
	}
}

func where(nsPath string) string {
	if nsPath == "" {
		return "the host's network"
	}
	return "network namespace " + nsPath
}
