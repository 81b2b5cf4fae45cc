package doctor

import (
	"bytes"
	"context"
	"net"
	"net/netip"
	"slices"

	"drover/internal/errs"
	"drover/internal/linux/proc"
	workerapi "drover/worker/api"
	"drover/worker/doctor/check"
	"drover/worker/network"
)

// networkTarget holds the facts about a target host's network that matter for one tree.
type networkTarget struct {
	Ports   []workerapi.Listener // the ports in use here; not read if the tree needs none of the host's
	Addrs   map[netip.Addr]bool  // this host's own addresses
	Link    string               // the interface on which the workload's address would live
	LinkErr string               // why there is no such interface
	Holders []net.HardwareAddr   // machines other than the source that answer for the workload's address
	Unheard bool                 // the source has the address, but its answer does not arrive here
}

// inspectNetworkTarget reads this host's ports and addresses, and asks its network who has the workload's address.
func inspectNetworkTarget(ctx context.Context, inv workerapi.Inventory) (networkTarget, error) {
	dst := networkTarget{Addrs: map[netip.Addr]bool{}}
	if !inv.OwnNetNS || inv.Spec.IsContainer() {
		dst.Ports = check.Listening(0)
	}
	err := dst.inspectAddress(ctx, inv)
	return dst, err
}

// recordMAC records which MAC address answers for the workload's IP address on the source, so that the target can tell
// the source's answer from that of a third machine.
func recordMAC(tree *check.Tree) {
	ns := ""
	if tree.Inv.OwnNetNS && !tree.Spec.IsContainer() { // a container's address is in the host's network
		ns = proc.Path(tree.Procs[0].Pid, "ns/net")
	}
	if a, ok := check.PrefixOf(tree.Spec); ok && network.HasCarrier(ns, a.Addr()) { // else the target must not wait for an answer
		tree.Inv.MAC = network.HolderMAC(ns, a.Addr()).String()
	}
}

// inspectAddress finds the interface for the workload's address, and asks by ARP or neighbour discovery who has the
// address.
func (dst *networkTarget) inspectAddress(ctx context.Context, inv workerapi.Inventory) error {
	addrs, err := net.InterfaceAddrs()
	if err != nil {
		return errs.New(errs.Failed, "list this host's addresses: %w", err)
	}
	for _, a := range addrs {
		if prefix, err := netip.ParsePrefix(a.String()); err == nil {
			dst.Addrs[prefix.Addr().Unmap()] = true
		}
	}
	address, ok := check.PrefixOf(inv.Spec)
	if !ok || inv.Spec.Network != "" {
		return nil
	}
	if dst.Link, err = network.LinkFor(inv.Spec.Link, address); err != nil {
		dst.LinkErr = err.Error()
		return nil //nolint:nilerr // it is a finding, not a failure of the inspection
	}
	holders, err := network.WhoHas(ctx, dst.Link, address.Addr(), network.AnswersTake)
	if errs.KindOf(err) == errs.Refused {
		dst.LinkErr = err.Error()
		return nil
	}
	for _, h := range holders {
		if !bytes.Equal(h, parseMAC(inv.MAC)) {
			dst.Holders = append(dst.Holders, h)
		}
	}
	if err == nil && len(dst.Holders) == 0 && answersFor(inv, address.Addr()) {
		var heard bool
		heard, err = network.Reaches(ctx, dst.Link, address.Addr(), inv.OwnNetNS && !inv.Spec.IsContainer())
		dst.Unheard = !heard
	}
	return err
}

// answersFor reports whether the source answers ARP or neighbour discovery for the tree's address. A tree that a
// checkpoint has left stopped is behind a packet filter, which drops neighbour discovery but not ARP.
func answersFor(inv workerapi.Inventory, address netip.Addr) bool {
	return inv.MAC != "" && (address.Is4() || len(inv.StoppedPids) == 0)
}

func parseMAC(s string) net.HardwareAddr {
	mac, _ := net.ParseMAC(s)
	return mac
}

// Check checks that the workload's address can live on this host, and that its ports are free.
func (dst *networkTarget) Check(f *check.Findings, inv workerapi.Inventory) {
	address, has := check.PrefixOf(inv.Spec)
	switch {
	case !has, inv.Spec.Network != "": // the doctor tests a cluster network's tunnel instead
	case dst.LinkErr != "":
		f.Refuse("address", "choose a target in the same network, or connect this host to it with an address in "+address.Masked().String()+
			"; for hosts in different subnets see drover network add --help", "%s", dst.LinkErr)
	case dst.Addrs[address.Addr()]:
		f.Refuse("address", "take it off this host", "%s is this host's own", address.Addr())
	case len(dst.Holders) > 0:
		f.Refuse("address", "find who has it, and change one of the two", "%s is answered for by %s, which is not %s", address.Addr(), dst.Holders[0], inv.Host)
	case dst.Unheard:
		f.Refuse("address", "choose a target in the same Ethernet segment, which must pass frames from other MAC addresses than the hosts' own; or see drover network add --help",
			"%s does not answer from %s when it is asked for on %s here: clients would not reach it after the move", address.Addr(), inv.Host, dst.Link)
	default:
		f.OK("address", "%s can live on %s and nobody else has it", address.Addr(), dst.Link)
	}
	if inv.OwnNetNS && !inv.Spec.IsContainer() { // a container publishes host ports
		return
	}
	clear := true
	for _, l := range inv.Listeners {
		if i := slices.IndexFunc(dst.Ports, func(have workerapi.Listener) bool { return check.PortsClash(l, have) || mayClash(l, have) }); i >= 0 {
			clear = false
			f.Refuse("ports", "end what listens there, or give the service an address of its own", "%s port %d is taken here, on %s", l.Proto, l.Port, dst.Ports[i].Address)
		}
		if addr, ok := addressNeeded(l); ok && !l.Follows && !dst.Addrs[addr] && addr != address.Addr() && !slices.Contains(inv.SetAddresses, addr.String()) {
			if clear = false; l.Connected {
				f.Resettable("ports", inv, "have it use an address that moves with it", "a connected UDP socket of it has the address %s, which this host does not have", addr)
				continue
			}
			f.Refuse("ports", "let it listen on all addresses, or give the service this one with --address", "it listens on %s, which this host does not have", addr)
		}
	}
	if clear {
		f.OK("ports", "the %d ports of the service are free here", len(inv.Listeners))
	}
}
