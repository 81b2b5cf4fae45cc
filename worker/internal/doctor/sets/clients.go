package sets

import (
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"

	"drover/internal/linux/socktab"
	workerapi "drover/worker/api"
	"drover/worker/internal/doctor/base"
	"drover/worker/internal/network/peers"
)

// checkClientsLeft warns of listening ports that clients will no longer reach after a move, unless those clients are
// known to be workloads. neighbours is true if other workloads use the host's network.
func (set *search) checkClientsLeft(found []peers.Tie, neighbours bool) {
	var local, ofHost, tied []int
	listeners := set.tree.Inv.Listeners
	if set.tree.Inv.OwnNetNS {
		listeners = set.tree.Inv.Container.Ports
	}
	for _, at := range listeners {
		addr, _ := netip.ParseAddr(at.Address) // a published port may have none
		known := slices.ContainsFunc(found, func(t peers.Tie) bool { return t.Owner == set.tree.Spec.Name && int(t.At.Port()) == at.Port })
		if known {
			tied = append(tied, at.Port)
		}
		switch {
		case !strings.HasPrefix(at.Proto, "tcp"): // a client's UDP socket looks like a server's
		case addr.IsLoopback() && !known && (neighbours || set.tree.Spec.Address == ""):
			local = append(local, at.Port)
		case (addr.IsUnspecified() || !addr.IsValid()) && set.tree.Spec.Address == "":
			ofHost = append(ofHost, at.Port)
		}
	}
	f := &set.tree.Findings
	if len(local) > 0 {
		f.Warn(workerapi.CheckClients, "if workloads use it, move them along: migrate has --with, and a drain takes a set", "programs that stay on this host lose its loopback port %s", set.withClients(local, nil))
	}
	if len(ofHost) > 0 {
		by := "address"
		if slices.ContainsFunc(ofHost, func(port int) bool { return !slices.Contains(tied, port) }) {
			by += " or loopback"
		}
		f.Warn(workerapi.CheckClients, "for an address of its own, "+set.tree.Spec.UpdateWith("--address ADDRESS/PREFIX")+", and let its clients use that",
			"no address moves with it: clients that use this host's %s lose its port %s", by, set.withClients(ofHost, tied))
		f.List[len(f.List)-1].Strands = true
	}
}

// withClients lists ports, each with the addresses that are connected to it or have just been. It leaves out
// loopback for the ports that are tied to workloads, which move along.
func (set *search) withClients(ports, tied []int) string {
	clients := map[int][]string{}
	add := func(local, remote netip.AddrPort) {
		if remote.Addr().Unmap().IsLoopback() && slices.Contains(tied, int(local.Port())) {
			return
		}
		if port, from := int(local.Port()), remote.Addr().Unmap().String(); slices.Contains(ports, port) && len(clients[port]) < 100 && !slices.Contains(clients[port], from) {
			clients[port] = append(clients[port], from)
		}
	}
	for _, c := range set.sockets.Connections {
		add(c.Local, c.Remote)
	}
	closed, _ := socktab.ListTCP(1 << unix.BPF_TCP_TIME_WAIT) // the warning stands without them
	for _, c := range closed {
		add(c.Local, c.Remote)
	}
	var texts []string
	for _, port := range slices.Compact(slices.Sorted(slices.Values(ports))) {
		text := strconv.Itoa(port)
		if from := clients[port]; len(from) > 0 {
			text += " (used by " + base.Some(slices.Sorted(slices.Values(from))) + ")"
		}
		texts = append(texts, text)
	}
	return strings.Join(texts, ", ")
}
