package network

import (
	"encoding/json"
	"errors"
	"net/netip"
	"slices"

	"github.com/google/nftables"
	"golang.org/x/sys/unix"

	"drover/engine/image"
	"drover/internal/errs"
	"drover/internal/linux/conntrack"
	"drover/internal/linux/nft"
)

// Flow is a connection as this host tracks it, such as one that it forwards to a published port.
type Flow = conntrack.Flow

// Flows lists the forwarded connections to a local address, including recently closed ones.
func Flows(public netip.Addr) (all []Flow, err error) {
	c, err := conntrack.Open()
	if err != nil {
		return nil, err
	}
	defer c.Close()
	listed, err := c.List(conntrack.ByPublic, public)
	if err != nil {
		return nil, errs.New(errs.Failed, "list the forwarded connections to %s: %w", public, err)
	}
	for _, f := range listed {
		forwarded := f.Inner != f.Public && f.Peer() == f.Client && f.Client.Addr() != public
		if forwarded && (f.Proto == unix.IPPROTO_TCP || f.Proto == unix.IPPROTO_UDP) {
			all = append(all, f)
		}
	}
	return all, nil
}

// ParseFlows reads the flows that another host has listed, in JSON. Each must come to the address public, or else lead to one
// of a container's.
func ParseFlows(b []byte, public netip.Addr, container []netip.Addr) (all []Flow, err error) {
	if err := json.Unmarshal(b, &all); err != nil {
		return nil, err
	}
	for _, f := range all {
		if f.Public.Addr() != public && !slices.Contains(container, f.Inner.Addr()) || !conntrack.Valid(f) || f.Masked.IsValid() {
			return nil, errs.New(errs.Invalid, "%s to %s is no connection that is forwarded to the container", f.Client, f.Public)
		}
	}
	return all, nil
}

// ForgetForwarded removes the Flows of an address, which may be zero.
func ForgetForwarded(public netip.Addr) error {
	if !public.IsValid() || !conntrack.InUse() {
		return nil
	}
	flows, err := Flows(public)
	return errors.Join(err, DeleteFlows(flows))
}

// AddFlows installs connections in this host's connection tracker, such as another host's, and replaces existing entries.
func AddFlows(all []Flow) error {
	if len(all) == 0 {
		return nil
	}
	translating.Lock()
	defer translating.Unlock()
	return replaceFlows(all)
}

func replaceFlows(all []Flow) error {
	c, err := conntrack.Open()
	if err != nil {
		return err
	}
	defer c.Close()
	for _, f := range all {
		if err := c.Replace(f); err != nil {
			return errs.New(errs.Failed, "forward the connection from %s to %s: %w", f.Client, f.Public, err)
		}
	}
	return nil
}

// Translated returns those of this host's TCP connections whose addresses or ports its firewall changes.
func Translated(all []image.Connection) (map[image.Connection]bool, error) {
	flows, err := Tracked(all)
	translated := map[image.Connection]bool{}
	for i, f := range flows {
		translated[all[i]] = f.Inner != f.Public || f.Masked.IsValid()
	}
	return translated, err
}

// FenceFlows extends the host's fence to FINs and resets that get the address through NAT on their way out, so that
// killing a fenced copy cannot end the source's connections. Other segments pass: only a released tree sends any, and
// it would take a second to retransmit them. Open and Unfence lift this with the rest.
func FenceFlows(public netip.Addr) error {
	c, err := nftables.New()
	if err != nil {
		return errs.New(errs.Failed, "open nftables: %w", err)
	}
	addFlowsFence(c, fenceTables(public)[0], public)
	return errs.WrapAs(errs.Failed, c.Flush(), "fence the forwarded connections of %s", public)
}

// addFlowsFence adds the chain of FenceFlows to a fence's table, and returns it.
func addFlowsFence(c *nftables.Conn, t *nftables.Table, public netip.Addr) *nftables.Chain {
	chain := c.AddChain(&nftables.Chain{
		Table: t, Name: "forwarded", Type: nftables.ChainTypeFilter, Hooknum: nftables.ChainHookPostrouting,
		Priority: new(*nftables.ChainPriorityNATSource + 1),
	})
	closing := slices.Concat(nft.IsTCP, nft.Not(nft.TCPFlagsAre(nft.FIN|nft.RST, 0)), nft.Drop)
	c.AddRule(&nftables.Rule{Table: t, Chain: chain, Exprs: ofCRIU()})
	for _, match := range packets(public) {
		c.AddRule(&nftables.Rule{Table: t, Chain: chain, Exprs: append(match, closing...)})
	}
	return chain
}

// OpenFlow returns an established TCP connection that is not translated.
func OpenFlow(client, server netip.AddrPort) Flow { return conntrack.OpenFlow(client, server) }
