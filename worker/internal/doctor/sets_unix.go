package doctor

import (
	"maps"
	"slices"
	"strconv"

	"drover/internal/linux/proc"
	"drover/internal/model/workload"
	workerapi "drover/worker/api"
	"drover/worker/internal/host/mounts"
	"drover/worker/internal/tree/cgroup"
)

// otherEnd says who has the other end of one of the tree's unix sockets.
type otherEnd struct {
	cgroup string // absolute
	// joins says that a set can take the connection along; see package pairs.
	joins bool
}

// noteOtherEnd notes that process pid has the socket of that name, which is the peer of o's.
func (l *inspection) noteOtherEnd(o owner, name string, pid int) {
	mount, _ := cgroup.Mount()
	group, err := cgroup.Of(strconv.Itoa(pid))
	if err != nil {
		return // it has ended
	}
	beside := (!l.inv.OwnNetNS || l.spec.Traits().SetNetwork) && proc.Namespace(pid, "net") == proc.Namespace(l.procs[0].pid, "net")
	l.otherEnds[o] = otherEnd{mount + group, l.injects && beside && !l.datagrams[name]}
}

// unixTies finds the workloads that have the other end of one of the tree's unix sockets. Connections that survive if
// that workload moves along get a finding of their own.
func (l *inspection) unixTies(all ties, name string, here []workload.Status) {
	needs := map[string]*seen{} // by workload; "" for the rest
	of := func(o owner) *seen {
		end, other := l.otherEnds[o], ""
		if i := slices.IndexFunc(here, func(w workload.Status) bool { return w.Name != name && mounts.Below(w.Cgroup, end.cgroup) }); i >= 0 {
			all.add(here[i].Name, "%s and %s talk over a unix socket", min(name, here[i].Name), max(name, here[i].Name))
			if end.joins {
				other = here[i].Name
			}
		}
		if needs[other] == nil {
			needs[other] = &seen{}
		}
		return needs[other]
	}
	for _, o := range l.seen.unixPeers {
		s := of(o)
		s.unixPeers = append(s.unixPeers, o)
	}
	for _, o := range l.seen.unixStaying {
		s := of(o)
		s.unixStaying = append(s.unixStaying, o)
	}
	if len(needs) == 0 || len(needs) == 1 && needs[""] != nil {
		return
	}
	was := l.unixRefusals(l.seen)
	l.inv.Findings = slices.DeleteFunc(l.inv.Findings, func(f workerapi.Finding) bool { return slices.Contains(was, f) })
	for _, other := range slices.Sorted(maps.Keys(needs)) {
		l.addNeeding(other, l.unixRefusals(*needs[other]))
	}
}

// unixRefusals returns the objections to a move of the tree alone that its unix connections raise.
func (l *inspection) unixRefusals(s seen) []workerapi.Finding {
	f := &findings{host: l.inv.Host}
	judgeUnixPeers(f, s)
	judgeUnixStaying(f, l.inv, s)
	return f.list
}
