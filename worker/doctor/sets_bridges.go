package doctor

import (
	"maps"
	"slices"
	"strings"

	"drover/internal/errs"
	"drover/internal/linux/proc"
	"drover/internal/model/workload"
	workerapi "drover/worker/api"
	"drover/worker/doctor/check"
	"drover/worker/driver/container/manager"
	"drover/worker/network/servers"
)

// onBridges returns the containers that have networks of their own.
func onBridges(here []workload.Status) (all []servers.Workload) {
	for _, w := range here {
		if w.Spec.IsContainer() && proc.Namespace(w.Pid, "net") != proc.Namespace(proc.ThisThread, "net") {
			address, _ := check.PrefixOf(w.Spec)
			all = append(all, servers.Workload{Name: w.Name, Address: address.Addr(), NetNS: proc.Path(w.Pid, "ns/net")})
		}
	}
	return all
}

// networkTies ties a container to the workloads that can resolve its name, because they may connect at any time, and to
// those that its manager groups it with. It reports the other containers in its networks.
func (set *search) networkTies(all ties, name string, here []workload.Status) {
	if set.tree.Container == nil {
		return
	}
	workloads := map[string]string{}
	for _, w := range here {
		if w.Spec.IsContainer() {
			workloads[manager.IDIn(w.Cgroup)] = w.Name
		}
	}
	for _, n := range set.tree.Container.Neighbours {
		if other := workloads[n.ID]; other != "" && slices.Contains(set.tree.Container.Needs.Resolving, n.Network) {
			all.add(other, "%s and %s find each other by name in network %s", min(name, other), max(name, other), n.Network)
		}
	}
	f := &set.tree.Findings
	for _, m := range set.tree.Container.Mates {
		switch other := workloads[m.ID]; {
		case other != "":
			all.add(other, "%s and %s %s", min(name, other), max(name, other), m.Why)
			if m.SharesNetwork {
				set.tieNetwork(m, other)
			}
		case m.Needed:
			f.Refuse(check.ContainerCheck, "adopt that one too, so that both move together", "it and container %s, which is no service, %s", m.Name, m.Why)
		}
	}
	set.requiredTies(all, name, here)
	untied := map[string][]string{} // by network
	for _, n := range set.tree.Container.Neighbours {
		if all[workloads[n.ID]] == nil {
			untied[n.Network] = append(untied[n.Network], n.Name)
		}
	}
	for _, network := range slices.Sorted(maps.Keys(untied)) {
		const fix = "adopt those that need it, and move them along with --with"
		names := slices.Sorted(slices.Values(untied[network]))
		if !slices.Contains(set.tree.Container.Needs.Resolving, network) { // nothing shows that they know each other
			f.Warn(check.ContainerCheck, fix, "other containers in network %s lose it if they stay on this host: %s", network, check.Some(names))
			continue
		}
		f.Undecided(check.ContainerCheck, "neighbours:"+network, "adopt them, so that all move together",
			"it would be parted from the containers that it finds by name in network %s: %s", network, check.Some(names))
	}
}

// requiredTies ties a container to the workloads that its unit requires, and refuses any other required service.
func (set *search) requiredTies(all ties, name string, here []workload.Status) {
	for _, unit := range set.tree.Container.Requires {
		i := slices.IndexFunc(here, func(w workload.Status) bool {
			return check.Alive(w.State) && slices.Contains(strings.Split(w.Cgroup, "/"), unit)
		})
		if i >= 0 {
			all.add(here[i].Name, "%s requires %s", name, here[i].Name)
			continue
		}
		set.tree.Findings.Undecided(check.ContainerCheck, "unit:"+unit, "adopt it, so that both move together",
			"its unit requires %s, which stays here: its next start would use the target's, or fail", unit)
	}
}

// tieNetwork refuses a move without the workload other, whose container m has the tree's network namespace.
func (set *search) tieNetwork(m manager.Peer, other string) {
	f := &set.tree.Findings
	f.Refuse(check.ContainerCheck, "move it together with "+other+", by --with", "it and %s %s", other, m.Why)
	f.List[len(f.List)-1].With, f.List[len(f.List)-1].InPoints = other, true
	if m.Name == set.tree.Container.Needs.NetworkOf {
		set.tree.Inv.After = append(set.tree.Inv.After, other)
	}
}

// shareAddress returns the tree's spec with the address at which its ports are published after a move. A container without
// one uses that of another in its project, and then needs no warning.
func (set *search) shareAddress(here []workload.Status) workload.Spec {
	spec, f := set.tree.Spec, &set.tree.Findings
	if set.tree.Container == nil || spec.Address != "" || spec.Network != "" {
		return spec
	}
	for _, w := range here {
		isMember := slices.ContainsFunc(set.tree.Container.Mates, func(m manager.Peer) bool { return m.ID == manager.IDIn(w.Cgroup) })
		if isMember && w.Spec.Address != "" {
			spec.Address = w.Spec.Address
			f.List = slices.DeleteFunc(f.List, func(found workerapi.Finding) bool { return found.Code == errs.PortsStay })
			break
		}
	}
	return spec
}
