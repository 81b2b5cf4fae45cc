package network

import (
	"encoding/hex"
	"net/netip"
	"strings"

	"github.com/google/nftables"

	"drover/internal/errs"
	"drover/internal/linux/nft"
)

// RaiseTwin puts up a second fence around an address in the host's network, which no firewall can remove. It includes
// that of FenceFlows.
func RaiseTwin(addr netip.Addr) (twin *nft.Twin, err error) {
	err = withBestKind(func(k kind) (err error) {
		twin, err = nft.NewTwin(fenceTables(addr), func(c *nftables.Conn, tables []*nftables.Table) (chains []*nftables.Chain, _ error) {
			for _, t := range tables {
				chains = append(chains, addFence(c, t, "", addr, k, icmpLimit{})...)
			}
			return append(chains, addFlowsFence(c, tables[0], addr)), nil
		})
		return err
	})
	return twin, errs.WrapAs(errs.Failed, err, "fence %s in a table that firewalls cannot remove", addr)
}

// FenceIntact reports whether the fence around an address has the chains and rules that Fence gives it, and no others
// in those chains. That of an earlier release may not.
func FenceIntact(nsPath string, addr netip.Addr) (intact bool, err error) {
	err = within(nsPath, func() error {
		for _, t := range tablesIn(nsPath, addr) {
			have, err := nft.Count(t)
			if err != nil {
				return errs.New(errs.Failed, "look at the fence around %s in %s: %w", addr, where(nsPath), err)
			}
			for _, hook := range hooksOf(t.Family) {
				if have[hook.name] != len(fenceRules(t.Family, hook.name, nsPath, addr, kinds[able.Load()], icmpLimit{})) {
					return nil
				}
			}
		}
		intact = true
		return nil
	})
	return intact, err
}

// HostFences returns the addresses that have a table of Fence in the host's network.
func HostFences() (map[netip.Addr]bool, error) {
	all := map[netip.Addr]bool{}
	return all, withTables("", func(c *nftables.Conn) error {
		tables, err := c.ListTables()
		for _, t := range tables {
			digits, isFence := strings.CutPrefix(t.Name, fencePrefix)
			b, malformed := hex.DecodeString(digits) // a twin's name goes on
			if addr, ok := netip.AddrFromSlice(b); isFence && malformed == nil && ok {
				all[addr] = true
			}
		}
		return errs.WrapAs(errs.Failed, err, "list nftables in %s", where(""))
	})
}
