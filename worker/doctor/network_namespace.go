package doctor

import (
	"encoding/json"
	"net/netip"
	"strings"

	"drover/internal/linux/proc"
	"drover/internal/model/workload"
	workerapi "drover/worker/api"
	"drover/worker/doctor/check"
	"drover/worker/network/netstate"
)

const networkCheck = "network"

// maxOutline bounds, in bytes, the description of a network namespace that is sent for a trial on the target. A larger
// namespace is tried only on the source.
const maxOutline = 1 << 20

// inspectNetwork checks, on the source, the tree's multicast groups and what it has configured in its own network namespace.
// tuns lists the processes that have a tun device open.
func inspectNetwork(tree *check.Tree, w workload.Status, tuns []check.Owner) error {
	f := &tree.Findings
	pids := tree.Pids()
	if len(tuns) > 0 && !tree.Inv.OwnNetNS {
		f.Refuse(networkCheck, "start it with `drover run NAME --address ADDRESS -- COMMAND`, which gives it a network of its own",
			"a tun device in the host's network cannot move: %s", check.Who(tuns))
	}
	if t := tree.Spec.Traits(); !tree.Inv.OwnNetNS || t.GivenNetwork || !t.Sandboxed && !tree.Spec.IsContainer() { // CRIU dumps any other namespace
		return nil
	}
	var own netip.Addr
	if address, ok := check.PrefixOf(tree.Spec); ok && !tree.Spec.IsContainer() {
		own = address.Addr()
	}
	ns := proc.Path(w.Pid, "ns/net")
	s, err := netstate.Read(ns, own, pids)
	if err != nil {
		return err
	}
	if has, err := netstate.HasIPsec(ns); err != nil {
		return err
	} else if has {
		s.Stuck = append(s.Stuck, "IPsec policies")
	}
	if len(s.Stuck) > 0 {
		f.Refuse(networkCheck, netstate.Unstick, "its network has what cannot be carried: %s", check.Some(s.Stuck))
		return nil
	}
	return carriedNetwork(tree, f, s, own)
}

// carriedNetwork rebuilds, as a trial, what the workload has added to its network namespace. It puts a description into
// the inventory, so that the target can make the same trial.
func carriedNetwork(tree *check.Tree, f *check.Findings, s *netstate.State, own netip.Addr) error {
	added := s.Added(own)
	if len(added) == 0 {
		return nil
	}
	if _, err := s.Try(); err != nil {
		f.Refuse(networkCheck, netstate.Unstick, "its network cannot be made again: %v", err)
		return nil
	}
	f.OK(networkCheck, "its own %s come along", strings.Join(added, ", "))
	outline, err := json.Marshal(s.Outline())
	if len(outline) > maxOutline {
		outline = []byte("{}")
	}
	tree.Inv.Network = outline
	return err
}

// checkNamespace tries whether this host's kernel takes what the tree has set in its network namespace.
func checkNamespace(f *check.Findings, inv workerapi.Inventory) {
	if len(inv.Network) == 0 {
		return
	}
	var s netstate.State
	err := json.Unmarshal(inv.Network, &s)
	if err == nil {
		_, err = s.Try()
	}
	if err != nil {
		f.Refuse(networkCheck, "load the kernel module that it needs, or choose a target with the kernel of "+inv.Host, "%v", err)
	} else {
		f.OK(networkCheck, "this kernel takes what the service has set in its network")
	}
}
