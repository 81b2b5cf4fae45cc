package doctor

import (
	"fmt"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"drover/internal/errs"
	"drover/internal/model/routes"
	"drover/internal/model/workload"
	workerapi "drover/worker/api"
	"drover/worker/doctor/check"
	"drover/worker/network/servers"
)

// checkClientsLeft warns of listening ports that clients will no longer reach after a move, unless those clients are
// known to be workloads. here lists the workloads in the host's network and on its bridges. neighbours is true if other
// workloads use the host's network. spec has the address at which the tree is reached.
func (set *search) checkClientsLeft(found []servers.Tie, here []servers.Workload, neighbours bool, spec workload.Spec) {
	var local, ofHost, tied []int
	listeners := set.tree.Inv.Listeners
	if set.tree.Inv.OwnNetNS {
		listeners = set.tree.Inv.Container.Ports
	}
	for _, at := range listeners {
		addr, _ := netip.ParseAddr(at.Address) // a published port may have none
		known := slices.ContainsFunc(found, func(t servers.Tie) bool { return t.Owner == spec.Name && int(t.At.Port()) == at.Port })
		if known {
			tied = append(tied, at.Port)
		}
		switch {
		case !strings.HasPrefix(at.Proto, "tcp"): // a client's UDP socket looks like a server's
		case addr.IsLoopback() && !known && (neighbours || spec.Address == ""):
			local = append(local, at.Port)
		case addr.IsUnspecified() || !addr.IsValid() || at.Follows:
			ofHost = append(ofHost, at.Port)
		}
	}
	if len(local)+len(ofHost) == 0 {
		return
	}
	own := addressesIn("")
	visits := slices.DeleteFunc(visitsTo(slices.Concat(local, ofHost), own), func(v visit) bool {
		if routes.HostRange(v.from).Contains(v.from) {
			return slices.Contains(own, v.from) // it has not come through another host
		}
		return v.from.IsLoopback() && slices.Contains(tied, int(v.at.Port())) // those clients move along
	})
	f := &set.tree.Findings
	if len(local) > 0 {
		f.Warn(workerapi.CheckClients, "if services use it, move them along: migrate has --with, and a drain takes a set", "programs that stay on this host lose its loopback port %s", withClients(local, visits))
	}
	visits = slices.DeleteFunc(visits, func(v visit) bool { return !slices.Contains(ofHost, int(v.at.Port())) })
	switch {
	case len(ofHost) == 0:
	case spec.Address != "" || spec.Network != "":
		checkVisits(f, spec, withoutTies(visits, spec.Name, here))
	default:
		checkWithoutAddress(f, spec, ofHost, tied, visits, here)
	}
}

// checkWithoutAddress warns of the ports of a workload that has no address. The address of another member of its set may
// serve them, which only a coordinator knows. The finding has errs.PortsStay unless a client uses the host's own address.
func checkWithoutAddress(f *check.Findings, spec workload.Spec, ports, tied []int, visits []visit, here []servers.Workload) {
	advice := "for an address of its own, " + spec.UpdateWith("--address ADDRESS/PREFIX") + ", and let its clients use that; with --spare, it can be the host's own"
	lost := slices.DeleteFunc(withoutTies(slices.Clone(visits), spec.Name, here), func(v visit) bool { return v.at.Addr().IsLoopback() })
	otherHasAddress := slices.ContainsFunc(here, func(w servers.Workload) bool { return w.Address.IsValid() })
	if len(lost) > 0 && otherHasAddress {
		warnOfHostAddress(f, advice, lost)
		return
	}
	by := "address"
	if slices.ContainsFunc(ports, func(port int) bool { return !slices.Contains(tied, port) }) {
		by += " or loopback"
	}
	f.Warn(workerapi.CheckClients, advice, "no address moves with it: clients that use this host's %s lose its port %s", by, withClients(ports, visits))
	finding := &f.List[len(f.List)-1]
	finding.Strands = true
	if len(lost) == 0 {
		finding.Code = errs.PortsStay
	}
}

func warnOfHostAddress(f *check.Findings, advice string, lost []visit) {
	f.Warn(workerapi.CheckClients, advice, "clients use this host's address, which stays behind: they lose its port %s", withClients(portsOf(lost), lost))
	f.List[len(f.List)-1].Strands = true
}

// checkVisits reports the clients that use the host's address, although the workload has one of its own.
func checkVisits(f *check.Findings, spec workload.Spec, all []visit) {
	own, _ := check.PrefixOf(spec) // a tree that is not adopted yet has none in its network
	var lost, published []visit
	throughOthers := map[uint16]bool{} // the ports to which other hosts bring clients
	for _, v := range all {
		switch {
		case v.at.Addr().IsLoopback():
		case v.at.Addr() == own.Addr():
			if routes.HostRange(v.from).Contains(v.from) {
				throughOthers[v.at.Port()] = true
			}
		case spec.Publishes(v.at):
			published = append(published, v)
		default:
			lost = append(lost, v)
		}
	}
	if len(lost) > 0 {
		warnOfHostAddress(f, adviceFor(spec, lost), lost)
	}
	published = slices.DeleteFunc(published, func(v visit) bool { return throughOthers[v.at.Port()] })
	if len(published) > 0 { // the coordinator knows whether the host is being drained
		f.OK(workerapi.CheckClients, "clients reach its published port %s only through this host, which forwards them unless it is drained", withClients(portsOf(published), published))
		f.List[len(f.List)-1].Strands = true
	}
}

// adviceFor says how the clients of these visits can follow a workload that has an address.
func adviceFor(spec workload.Spec, lost []visit) string {
	own, known := check.PrefixOf(spec)
	advice := "let them use its address"
	if known {
		advice += " " + own.Addr().String()
	}
	advice += ", and wait two minutes"
	lost = slices.DeleteFunc(slices.Clone(lost), func(v visit) bool { return known && v.at.Addr().Is4() != own.Addr().Is4() })
	if spec.Network == "" || spec.IsContainer() || len(lost) == 0 {
		return advice
	}
	var flags []string
	for _, port := range portsOf(lost) {
		flags = append(flags, fmt.Sprint("--publish ", port))
	}
	return spec.UpdateWith(strings.Join(flags, " ")) + ", and every host leads to it; or, if they can reach its network, " + advice
}

// portsOf returns the visited ports, sorted.
func portsOf(all []visit) (ports []int) {
	for _, v := range all {
		ports = append(ports, int(v.at.Port()))
	}
	slices.Sort(ports)
	return slices.Compact(ports)
}

// withClients lists ports, each with the addresses that have visited it.
func withClients(ports []int, visits []visit) string {
	clients := map[int][]string{}
	for _, v := range visits {
		clients[int(v.at.Port())] = append(clients[int(v.at.Port())], v.from.String())
	}
	var texts []string
	for _, port := range slices.Compact(slices.Sorted(slices.Values(ports))) {
		text := strconv.Itoa(port)
		if from := clients[port]; len(from) > 0 {
			text += " (used by " + check.Some(slices.Compact(slices.Sorted(slices.Values(from)))) + ")"
		}
		texts = append(texts, text)
	}
	return strings.Join(texts, ", ")
}
