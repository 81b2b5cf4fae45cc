package doctor

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"drover/engine"
	"drover/internal/linux/proc"
	"drover/internal/model/workload"
	workerapi "drover/worker/api"
	"drover/worker/internal/network/peers"
)

// ties says how a tree depends on other workloads, or they on it: some words for each, by workload.
type ties map[string][]string

func (t ties) add(other, format string, args ...any) {
	if how := fmt.Sprintf(format, args...); !slices.Contains(t[other], how) {
		t[other] = append(t[other], how)
	}
}

// set looks for the workloads that have to stay on one host with this one. here lists this host's workloads.
func (l *inspection) set(ctx context.Context, finder *peers.Finder, w workload.Status, here []workload.Status) error {
	here = slices.DeleteFunc(slices.Clone(here), func(o workload.Status) bool {
		return o.Pid == 0 || !alive(o.State) || o.State == workload.Fenced
	})
	all := ties{}
	l.unixTies(all, w.Name, here)
	if !l.inv.OwnNetNS || l.container != nil {
		neighbours := inHostNetwork(here)
		found, err := finder.Find(ctx, append(onBridges(here), neighbours...))
		if err != nil {
			return err
		}
		loopbackTies(all, w.Name, found.Ties)
		l.splitConnections(all, found)
		l.judgeClientsLeft(found.Ties, len(neighbours) > 1)
	}
	l.networkTies(all, w.Name, here)
	f := &findings{host: l.inv.Host, list: l.inv.Findings}
	for _, other := range slices.Sorted(maps.Keys(all)) {
		slices.Sort(all[other])
		f.warn(workerapi.CheckSet, "move both to the same host", "%s", some(all[other]))
		f.list[len(f.list)-1].With = other
	}
	l.inv.Findings = f.list
	return nil
}

func inHostNetwork(here []workload.Status) (all []peers.Workload) {
	for _, w := range here {
		if proc.Namespace(w.Pid, "net") == proc.Namespace(proc.ThisThread, "net") {
			address, _ := prefixOf(w.Spec)
			all = append(all, peers.Workload{
				Name: w.Name, Epoch: w.Epoch, Pid: w.Pid, Cgroup: w.Cgroup, Address: address.Addr(),
				Names: func() []string { return endpointsOf(w) },
			})
		}
	}
	return all
}

func loopbackTies(all ties, name string, found []peers.Tie) {
	for _, t := range found {
		other := t.Owner
		if t.Owner == name {
			other = t.User
		} else if t.User != name {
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

// splitConnections gives the connections that survive if other workloads move along a finding of their own.
func (l *inspection) splitConnections(all ties, found *peers.Found) {
	needs := map[string][]connection{} // by workload; "" for the rest
	for _, c := range l.seen.connections {
		other := found.Needs(l.spec.Name, peers.Ends{Local: c.local, Remote: c.remote})
		if needs[other] = append(needs[other], c); other != "" && all[other] == nil {
			all.add(other, "%s has a connection from %s to %s that needs %s", l.spec.Name, c.local, c.remote, other)
		}
	}
	if len(needs[""]) == len(l.seen.connections) || l.container != nil && l.container.Renumbered {
		return
	}
	for _, was := range l.refusalsOf(l.seen.connections) {
		l.inv.Findings = slices.DeleteFunc(l.inv.Findings, func(f workerapi.Finding) bool { return f == was })
	}
	for _, other := range slices.Sorted(maps.Keys(needs)) {
		l.addNeeding(other, l.refusalsOf(needs[other]))
	}
}

// addNeeding adds objections that are none if another workload moves along. With "" they stay as they are.
func (l *inspection) addNeeding(other string, objections []workerapi.Finding) {
	for _, f := range objections {
		if f.With = other; other != "" {
			f.Mend = "move it together with " + other + ", by --with"
		}
		l.inv.Findings = append(l.inv.Findings, f)
	}
}

// refusalsOf returns the objections to a move of the tree alone that these connections raise.
func (l *inspection) refusalsOf(connections []connection) []workerapi.Finding {
	f := &findings{host: l.inv.Host}
	if l.inv.OwnNetNS {
		judgeForwarded(f, l.inv, connections, l.seen.flows)
	}
	judgeConnections(f, &engine.Options{}, l.inv, seen{connections: connections})
	return slices.DeleteFunc(f.list, func(f workerapi.Finding) bool { return f.Verdict != workerapi.NoGo })
}
