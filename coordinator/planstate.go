package coordinator

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"drover/coordinator/api"
	"drover/coordinator/plan"
	"drover/coordinator/record"
)

// scope says which workloads a decision is about. The others are not looked at.
type scope struct {
	hosts     []string // all that are on these
	workloads []string
	group     string
	past      bool // migrations that have ended matter too
}

// add widens the scope by what a plan moves.
func (sc *scope) add(p api.Plan) {
	sc.hosts, sc.past = append(sc.hosts, p.Spec.Drained()...), true
	for _, item := range p.Items {
		sc.workloads = append(sc.workloads, item.Workload)
	}
}

// excerpt is what a decision needs of the record.
type excerpt struct {
	hosts      []record.Host
	workloads  map[string]record.Workload
	migrations []record.Migration
	state      plan.State // as far as the record alone says it
}

// excerpt copies from the record what is in the scope, what moves, and the groups of both.
func (l *lead) excerpt(s *record.State, sc scope) excerpt {
	e := excerpt{hosts: sorted(s.Hosts), workloads: map[string]record.Workload{}}
	e.state = plan.State{Groups: s.Groups, Limit: s.PlanLimit, Owned: make(map[string]int, len(s.Hosts))}
	for name := range s.Hosts {
		e.state.Owned[name] = len(s.Owned(name))
	}
	names := slices.Clone(sc.workloads)
	for _, host := range sc.hosts {
		names = append(names, s.Owned(host)...)
	}
	for _, m := range s.Migrations {
		if !m.Phase.Final() {
			names = append(names, m.Workload)
		} else if !sc.past {
			continue
		}
		e.migrations = append(e.migrations, m)
	}
	apart := map[string]bool{sc.group: true}
	for _, name := range names {
		if w, ok := s.Workloads[name]; ok {
			e.workloads[name], apart[w.Group] = w, true
		}
	}
	maps.DeleteFunc(apart, func(group string, _ bool) bool { return s.Groups[group].Apart == "" })
	if len(apart) > 0 {
		for name, w := range s.Workloads {
			if apart[w.Group] {
				e.workloads[name] = w
			}
		}
	}
	return e
}

// join adds to an excerpt what hosts and drivers have said.
func (l *lead) join(e excerpt) plan.State {
	s := e.state
	s.Now = time.Now().UTC()
	s.Hosts, s.Workloads = make([]api.Host, 0, len(e.hosts)), make([]api.Workload, 0, len(e.workloads))
	s.Migrations = make([]api.Migration, 0, len(e.migrations))
	for _, h := range e.hosts {
		s.Hosts = append(s.Hosts, l.hostNow(h, s.Now))
	}
	for _, w := range sorted(e.workloads) {
		s.Workloads = append(s.Workloads, l.workloadNow(w, s.Now))
	}
	slices.SortFunc(e.migrations, func(a, b record.Migration) int {
		return cmp.Compare(a.Transitions[0].Index, b.Transitions[0].Index)
	})
	for _, m := range e.migrations {
		s.Migrations = append(s.Migrations, l.migrationNow(m))
	}
	return s.Indexed()
}

// planState returns what deciding about the workloads of a scope needs to know.
func (c *Coordinator) planState(l *lead, sc scope) plan.State {
	var e excerpt
	c.node.Read(func(s *record.State) { e = l.excerpt(s, sc) })
	return l.join(e)
}
