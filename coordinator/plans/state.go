package plans

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"drover/coordinator/api"
	"drover/coordinator/node"
	"drover/coordinator/record"
	"drover/coordinator/status"
	"drover/internal/protocol"
)

// Scope says which workloads a decision is about. The others are not looked at.
type Scope struct {
	Hosts     []string // includes all workloads on these hosts
	Workloads []string
	Group     string
	Past      bool // migrations that have ended matter too
}

// Add widens the scope by what a plan moves.
func (sc *Scope) Add(p api.Plan) {
	sc.Hosts, sc.Past = append(sc.Hosts, p.Spec.Drained()...), true
	for _, item := range p.Items {
		sc.Workloads = append(sc.Workloads, item.Workload)
	}
}

// excerpt is what a decision needs of the record.
type excerpt struct {
	hosts      []record.Host
	drainsNext map[string]int // SetUpcomingDrains may lag behind the step that has begun a drain
	workloads  map[string]record.Workload
	migrations []record.Migration
	state      State // the part that comes from the record alone
}

// excerptOf copies from the record the workloads that are in the scope or being migrated, the members of their groups and
// sets, the migrations and the hosts.
func excerptOf(s *record.State, sc Scope) excerpt {
	e := excerpt{hosts: node.Sorted(s.Hosts), drainsNext: status.DrainsNext(s.Maintenances), workloads: map[string]record.Workload{}}
	e.state = State{Groups: s.Groups, Limit: s.PlanLimit, Owned: make(map[string]int, len(s.Hosts))}
	e.state.Split = s.Level() == protocol.Previous // that record could neither keep the flag nor undo a drain
	for name := range s.Hosts {
		e.state.Owned[name] = len(s.Owned(name))
	}
	names := slices.Clone(sc.Workloads)
	for _, host := range sc.Hosts {
		names = append(names, s.Owned(host)...)
	}
	for _, m := range s.Migrations {
		if !m.IsOver() {
			names = append(names, m.Workload)
		} else if !sc.Past {
			continue
		}
		e.migrations = append(e.migrations, m)
	}
	apart := map[string]bool{sc.Group: true}
	for _, name := range names {
		if w, ok := s.Workloads[name]; ok {
			e.workloads[name], apart[w.Group] = w, true
			for i := 0; w.Protection != nil && i < len(w.Protection.With); i++ {
				if member, ok := s.Workloads[w.Protection.With[i]]; ok {
					e.workloads[member.Name] = member
				}
			}
		}
	}
	maps.DeleteFunc(apart, func(group string, _ bool) bool { return s.Groups[group].Apart == "" })
	sets := map[string]bool{}
	for _, w := range e.workloads {
		if set := w.SetName(); set != "" {
			sets[set] = true
		}
	}
	if len(apart)+len(sets) > 0 {
		for name, w := range s.Workloads {
			if apart[w.Group] || sets[w.SetName()] {
				e.workloads[name] = w
			}
		}
	}
	return e
}

// join adds to an excerpt what hosts and drivers have said.
func (e excerpt) join(v *status.Status) State {
	s := e.state
	s.Now = time.Now().UTC()
	s.Hosts, s.Workloads = make([]api.Host, 0, len(e.hosts)), make([]api.Workload, 0, len(e.workloads))
	s.Migrations = make([]api.Migration, 0, len(e.migrations))
	for _, h := range e.hosts {
		host := v.HostNow(h, s.Now)
		host.DrainsNext = e.drainsNext[h.Name]
		s.Hosts = append(s.Hosts, host)
	}
	for _, w := range node.Sorted(e.workloads) {
		s.Workloads = append(s.Workloads, v.WorkloadNow(w, s.Now))
	}
	slices.SortFunc(e.migrations, func(a, b record.Migration) int {
		return cmp.Compare(a.Transitions[0].Index, b.Transitions[0].Index)
	})
	for _, m := range e.migrations {
		s.Migrations = append(s.Migrations, v.MigrationNow(m))
	}
	return s.Indexed()
}

// StateOf returns all that a decision about the workloads in a scope needs.
func (ps *Plans) StateOf(sc Scope) State {
	var e excerpt
	ps.node.Read(func(s *record.State) { e = excerptOf(s, sc) })
	return e.join(ps.status)
}

// SuggestHost returns the best host for a workload that no plan moves, or "" and why there is none. w has no owner if it
// is yet to be started. refused has the hosts that the doctor has ruled out, with the reasons.
func (ps *Plans) SuggestHost(w api.Workload, refused map[string]string) (host, whyNot string) {
	scope := Scope{Group: w.Group}
	if w.Owner != "" {
		scope.Workloads = []string{w.Name}
	}
	s := ps.StateOf(scope)
	s.Refused = map[Move]string{}
	for host, why := range refused {
		s.Refused[Move{Workload: w.Name, Host: host}] = why
	}
	return suggest(w, s)
}
