package fleet

import (
	"cmp"
	"slices"

	"drover/coordinator/record"
	"drover/internal/errs"
	"drover/internal/model/migration"
	"drover/internal/model/workload"
)

// Trace is a tree that a host has reported, or its restore points of one workload.
type Trace struct {
	Workload, Host string
	Epoch          migration.Epoch
	State          workload.State // "" for restore points
	Moving         bool           // a migration decides about the tree, and may have raised its epoch in advance
}

func (t Trace) String() string {
	if t.State == "" {
		return "host " + t.Host + " keeps restore points of " + t.Workload
	}
	return "host " + t.Host + " has a copy of " + t.Workload + " (" + string(t.State) + ")"
}

// Traces returns what hosts have reported of a workload, by host.
func (p *presence) Traces(name string) (all []Trace) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for host, st := range p.trees[name] {
		all = append(all, Trace{name, host, st.Epoch, st.State, st.Migration != "" || st.State == workload.HeldState || st.State == workload.Starting})
	}
	for host, kept := range p.points[name] {
		all = append(all, Trace{Workload: name, Host: host, Epoch: kept.Epoch})
	}
	slices.SortFunc(all, func(a, b Trace) int { return cmp.Or(cmp.Compare(a.Host, b.Host), cmp.Compare(b.State, a.State)) })
	return all
}

// UnknownWorkloads returns the names of the workloads that hosts have reported and s lacks, and of those that a host has at a
// later epoch than s. Call it while reading s.
func (p *presence) UnknownWorkloads(s *record.State) (unknown, ahead []string) {
	var suspects []string
	classify := func(name string, epoch migration.Epoch) {
		if w, ok := s.Workloads[name]; !ok {
			unknown = append(unknown, name)
		} else if epoch > w.Epoch {
			suspects = append(suspects, name)
		}
	}
	p.mu.Lock()
	for name, trees := range p.trees {
		for _, st := range trees {
			classify(name, st.Epoch)
		}
	}
	for name, points := range p.points {
		for _, kept := range points {
			classify(name, kept.Epoch)
		}
	}
	p.mu.Unlock()
	ahead = slices.DeleteFunc(suspects, func(name string) bool { return p.Behind(s.Workloads[name]) == nil })
	slices.Sort(unknown)
	slices.Sort(ahead)
	return slices.Compact(unknown), slices.Compact(ahead)
}

// Behind returns an error if a host has a workload at an epoch that the record has not given. The record is then an old
// copy, or the workload has the name of another cluster's.
func (p *presence) Behind(w record.Workload) error {
	for _, t := range p.Traces(w.Name) {
		if t.Epoch > w.Epoch && !t.Moving && w.Migration == "" {
			return errs.New(errs.Conflict, "%s at %s, and the record has only %s: it is an old copy, or another cluster's", t, t.Epoch, w.Epoch).
				WithNext("stop the coordinator, and see what drover cluster rebuild --dry-run would correct")
		}
	}
	return nil
}

// AskAgain makes a host send its next pulse in full, not as a difference. Its stored report lacks the details of
// workloads that the record did not know at the time.
func (p *presence) AskAgain(host string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if said, ok := p.said[host]; ok {
		said.Pulse = 0
		p.said[host] = said
	}
}
