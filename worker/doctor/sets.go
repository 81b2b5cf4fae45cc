package doctor

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"drover/internal/linux/proc"
	"drover/internal/model/workload"
	workerapi "drover/worker/api"
	"drover/worker/doctor/check"
	"drover/worker/host/mounts"
	"drover/worker/network/servers"
)

// ties maps the name of another workload to sentences that say how it and the tree depend on each other.
type ties map[string][]string

func (t ties) add(other, format string, args ...any) {
	if how := fmt.Sprintf(format, args...); !slices.Contains(t[other], how) {
		t[other] = append(t[other], how)
	}
}

// search is one search for the workloads to which a tree is tied.
type search struct {
	tree    *check.Tree
	sockets *socketsSource
}

// inspectSet finds the workloads that have to stay on one host with the workload w, and adds a warning for each. A refusal
// of connections that survive if such a workload moves along is marked with its name. here lists this host's workloads.
func inspectSet(ctx context.Context, tree *check.Tree, socks *socketsSource, finder *servers.Finder, w workload.Status, here []workload.Status) error {
	set := search{tree, socks}
	here = slices.DeleteFunc(slices.Clone(here), func(o workload.Status) bool {
		otherPod := o.Spec.Traits().SetDirectory != w.Spec.Traits().SetDirectory // a pod moves alone, and is reached from any node
		return otherPod || o.Pid == 0 || !check.Alive(o.State) || o.State == workload.Fenced
	})
	all := ties{}
	seen := set.unixTies(all, w.Name, here)
	recorded := servers.Recorded(finder.Servers(), namesOf(here))
	set.addTies(all, w.Name, recorded)
	var named []servers.Tie
	if !set.tree.Inv.OwnNetNS || set.tree.Spec.IsContainer() {
		neighbours := inHostNetwork(here)
		near := append(onBridges(here), neighbours...)
		found, err := finder.Find(ctx, near, recorded...)
		if err != nil {
			return err
		}
		seen, named = append(seen, found.Seen...), found.Named
		set.addTies(all, w.Name, found.Ties)
		set.splitConnections(all, found)
		set.checkClientsLeft(found.Ties, near, len(neighbours) > 1, set.shareAddress(here))
	}
	finder.Remember(w.Name, seen, named)
	set.noteServers(finder.Servers()[w.Name])
	set.networkTies(all, w.Name, here)
	f := &set.tree.Findings
	for _, other := range slices.Sorted(maps.Keys(all)) {
		slices.Sort(all[other])
		f.Warn(workerapi.CheckSet, "move both to the same host", "%s", check.Some(all[other]))
		f.List[len(f.List)-1].With = other
	}
	if w.Project != nil {
		tree.Inv.After = append(tree.Inv.After, w.Project.After...)
	}
	return errors.Join(set.noteUnitOrder(ctx, here), set.noteInstalled(ctx))
}

// inHostNetwork returns the workloads that run in the host's network namespace.
func inHostNetwork(here []workload.Status) (all []servers.Workload) {
	for _, w := range here {
		if proc.Namespace(w.Pid, "net") == proc.Namespace(proc.ThisThread, "net") {
			address, _ := check.PrefixOf(w.Spec)
			all = append(all, servers.Workload{
				Name: w.Name, Pid: w.Pid, Cgroup: w.Cgroup, Address: address.Addr(),
				Names: func() []string { return endpointsOf(w) },
			})
		}
	}
	return all
}

func namesOf(all []workload.Status) (names []string) {
	for _, w := range all {
		names = append(names, w.Name)
	}
	return names
}

// noteServers puts the tree's local servers into the inventory, and refuses for each that is no workload and would stay.
func (set *search) noteServers(servers []workerapi.LocalServer) {
	set.tree.Inv.Servers = servers
	f := &set.tree.Findings
	for _, s := range servers {
		if s.Workload == "" && s.Host == f.Host {
			f.Undecided(workerapi.CheckClients, s.Decision(), "adopt that too, and both move together",
				"it connects to %s at %s, which would stay on this host", s.Program, s.At)
		}
	}
}

// addTies adds the ties in found that involve the named workload, as client or as server.
func (set *search) addTies(all ties, name string, found []servers.Tie) {
	for _, t := range found {
		other := t.Owner
		switch name {
		case t.Owner:
			other = t.User
		case t.User:
			set.uses(t.Owner)
		default:
			continue
		}
		switch {
		case t.Path != "":
			all.add(other, "%s talks to %s at %s", t.User, t.Owner, t.Path)
		case t.At.Port() == 0:
			all.add(other, "%s uses %s, the address of %s", t.User, t.At.Addr(), t.Owner)
		default:
			all.add(other, "%s talks to %s at %s", t.User, t.Owner, t.At)
		}
	}
}

// splitConnections replaces the refusal of the tree's TCP connections by one refusal for each workload that they depend
// on, and one for the rest.
func (set *search) splitConnections(all ties, found *servers.FoundPeers) {
	needs := map[string][]socketConnection{} // by workload; "" for the rest
	for _, c := range set.sockets.Connections {
		ends := servers.Ends{Local: c.Local, Remote: c.Remote}
		other, holder := found.Needs(set.tree.Spec.Name, ends), found.ThroughAddressOf(set.tree.Spec.Name, ends)
		set.tree.Inv.SharesAddress = set.tree.Inv.SharesAddress || holder != ""
		if other != "" && all[other] == nil {
			all.add(other, "%s has a connection from %s to %s that needs %s", set.tree.Spec.Name, c.Local, c.Remote, other)
		}
		if set.tree.Container != nil && set.tree.Container.Renumbered { // only remote clients do not see its own address
			other = holder
		}
		needs[other] = append(needs[other], c)
	}
	if len(needs[""]) == len(set.sockets.Connections) {
		return
	}
	for _, was := range set.sockets.TCPRefusals(set.sockets.Connections) {
		set.tree.Findings.List = slices.DeleteFunc(set.tree.Findings.List, func(f workerapi.Finding) bool { return f == was })
	}
	for _, other := range slices.Sorted(maps.Keys(needs)) {
		set.addNeeding(other, set.sockets.TCPRefusals(needs[other]))
	}
}

// addNeeding adds refusals that are lifted if the workload other moves along. If other is "", they always apply.
func (set *search) addNeeding(other string, objections []workerapi.Finding) {
	for _, f := range objections {
		if f.With = other; other != "" {
			f.Mend = "move it together with " + other + ", by --with"
		}
		set.tree.Findings.List = append(set.tree.Findings.List, f)
	}
}

// unixTies finds the workloads that have the other end of one of the tree's unix sockets. Connections that survive if
// that workload moves along get a finding of their own. It returns the ties whose socket has a name.
func (set *search) unixTies(all ties, name string, here []workload.Status) (seen []servers.Tie) {
	needs := map[string]*UnixConnections{} // by workload; "" for the rest
	of := func(o check.Owner) *UnixConnections {
		end, other := set.sockets.OtherEnds[o], ""
		if i := slices.IndexFunc(here, func(w workload.Status) bool { return w.Name != name && mounts.Below(w.Cgroup, end.Cgroup) }); i >= 0 {
			all.add(here[i].Name, "%s and %s talk over a unix socket", min(name, here[i].Name), max(name, here[i].Name))
			tie := servers.Tie{User: here[i].Name, Owner: name, Path: o.What}
			if end.Serves {
				set.uses(here[i].Name)
				tie.User, tie.Owner = name, here[i].Name
			}
			if (strings.HasPrefix(o.What, "/") || strings.HasPrefix(o.What, "@")) && !slices.Contains(seen, tie) {
				seen = append(seen, tie)
			}
			if end.Joins {
				other = here[i].Name
			}
		}
		if needs[other] == nil {
			needs[other] = &UnixConnections{}
		}
		return needs[other]
	}
	for _, o := range set.sockets.Unix.Peers {
		s := of(o)
		s.Peers = append(s.Peers, o)
	}
	for _, o := range set.sockets.Unix.Resettable {
		s := of(o)
		s.Resettable = append(s.Resettable, o)
	}
	if len(needs) == 0 || len(needs) == 1 && needs[""] != nil {
		return seen
	}
	was := set.sockets.Unix.Refusals(set.tree.Inv)
	set.tree.Findings.List = slices.DeleteFunc(set.tree.Findings.List, func(f workerapi.Finding) bool { return slices.Contains(was, f) })
	for _, other := range slices.Sorted(maps.Keys(needs)) {
		set.addNeeding(other, needs[other].Refusals(set.tree.Inv))
	}
	return seen
}
