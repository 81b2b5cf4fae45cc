package health

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"drover/coordinator/api"
	"drover/coordinator/fleet"
	"drover/coordinator/node"
	"drover/coordinator/record"
	"drover/coordinator/status"
	"drover/internal/errs"
	"drover/internal/model/migration"
	"drover/internal/model/reason"
)

// causesOfACode is how many causes with one code an explanation lists.
const causesOfACode = 5

// Explain collects the reasons of one subject, and of the subjects that it waits for. It queries no host.
func (hl *Health) Explain(ctx context.Context, name string) (_ api.Explanation, err error) {
	e := explainer{Health: hl, now: time.Now(), said: map[string][]api.Subject{}}
	hl.node.Read(func(s *record.State) { e.out.Subject, err = findSubject(s, name) })
	if err != nil {
		return api.Explanation{}, err
	}
	e.out.Causes = []api.Cause{}
	e.out.State, err = map[api.Kind]func(context.Context, string) (string, error){
		api.KindWorkload: e.workload, api.KindHost: e.host, api.KindMigration: e.migration, api.KindPlan: e.plan,
		api.KindMaintenance: e.maintenance, api.KindGroup: e.group, api.KindCoordinator: e.coordinator,
		api.KindCluster: e.cluster, api.KindSet: e.set,
	}[e.out.Kind](ctx, e.out.Name)
	hl.node.Read(func(s *record.State) { e.causes = joinCauses(s, e.causes) })
	listed := map[string]int{} // by code
	for _, c := range e.causes {
		if listed[c.Code] == causesOfACode {
			e.out.More++
			continue
		}
		listed[c.Code]++
		e.out.Causes = append(e.out.Causes, c)
	}
	return e.out, err
}

// findSubject resolves NAME or KIND/NAME. Workloads, hosts and migrations take precedence over other kinds.
func findSubject(s *record.State, text string) (api.Subject, error) {
	kind, name, given := strings.Cut(text, "/")
	if !given {
		name = text
	}
	_, noMaintenance := api.FindMaintenance(s.Maintenances, name)
	_, group := s.Groups[name]
	var found []api.Subject
	var kinds []string
	for _, k := range []struct {
		kind         api.Kind
		exists, last bool
	}{
		{api.KindWorkload, s.Workloads[name].Name != "", false},
		{api.KindHost, s.Hosts[name].Name != "", false},
		{api.KindMigration, s.Migrations[migration.ID(name)].ID != "", false},
		{api.KindSet, len(s.SetNamed(name).Members) > 0, true},
		{api.KindPlan, s.Plans[name].Spec.Name != "", true},
		{api.KindMaintenance, noMaintenance == nil, true},
		{api.KindGroup, group, true},
		{api.KindCoordinator, s.Members[name].Name != "", true},
		{api.KindCluster, name == s.Cluster || name == string(api.KindCluster), true},
	} {
		kinds = append(kinds, string(k.kind))
		if k.exists && (!given || kind == string(k.kind)) && (!k.last || len(found) == 0) {
			found = append(found, api.Subject{Kind: k.kind, Name: name})
		}
	}
	switch {
	case len(found) == 1:
		return found[0], nil
	case len(found) > 1:
		return api.Subject{}, errs.New(errs.Conflict, "%d things are called %q", len(found), name).
			WithNext("say which: %s or %s", found[0], found[1])
	case given && !slices.Contains(kinds, kind):
		return api.Subject{}, errs.New(errs.Invalid, "%.100q is not a kind", kind).
			WithNext("use one of %s", strings.Join(kinds, ", "))
	}
	return api.Subject{}, errs.New(errs.NotFound, "nothing is called %.100q", text).
		WithNext("drover top lists the names, and docs/troubleshooting.md the codes")
}

// explainer builds an explanation. It has a method for each kind, which adds a subject's causes and returns its state.
type explainer struct {
	*Health
	now    time.Time
	out    api.Explanation
	causes []api.Cause
	said   map[string][]api.Subject // the subjects of the causes, by their text
}

func (e *explainer) add(kind api.Kind, name string, reasons ...reason.Reason) {
	for _, r := range reasons {
		cause := api.Cause{Subject: api.Subject{Kind: kind, Name: name}, Reason: r}
		repeats := slices.ContainsFunc(e.said[r.Text], func(o api.Subject) bool { return o.Kind != kind || o.Name == name })
		if r.Code != "" && !repeats {
			e.causes = append(e.causes, cause)
			e.said[r.Text] = append(e.said[r.Text], cause.Subject)
		}
	}
}

// addMigrations adds the reasons of the migrations under way that match.
func (e *explainer) addMigrations(match func(record.Migration) bool) {
	some := map[migration.ID]record.Migration{}
	e.node.Read(func(s *record.State) {
		for id, m := range s.Migrations {
			if !m.Phase.Final() && match(m) {
				some[id] = m
			}
		}
	})
	for _, m := range node.Sorted(some) {
		e.add(api.KindMigration, string(m.ID), e.status.MigrationNow(m).Reasons...)
	}
}

// outstanding calls f for each plan item whose workload satisfies match and whose move is pending or has failed.
func (e *explainer) outstanding(match func(*record.State, string) bool, f func(api.Plan, api.PlanResult)) {
	plans, items := map[string]api.Plan{}, map[string][]int{}
	e.node.Read(func(s *record.State) {
		for name, p := range s.Plans {
			for i := 0; p.State != api.PlanDone && i < len(p.Items); i++ {
				if match(s, p.Items[i].Workload) && outstanding(s, &p, &p.Items[i], e.now) {
					plans[name], items[name] = p, append(items[name], i)
				}
			}
		}
	})
	for _, p := range node.Sorted(plans) {
		p = e.plans.PlanNow(p)
		for _, i := range items[p.Spec.Name] {
			f(p, p.Items[i])
		}
	}
}

func (e *explainer) workload(ctx context.Context, name string) (string, error) {
	w, err := e.status.Workload(ctx, name)
	if err != nil {
		return "", err
	}
	moves, err := e.status.Migrations(ctx, name)
	if err != nil {
		return "", err
	}
	e.add(api.KindWorkload, name, w.Reasons...)
	if set := w.Labels[api.SetLabel]; set != "" {
		e.node.Read(func(s *record.State) {
			for _, p := range slices.Concat(setsApart(s), addressesDown(s), status.PartlyProtected(s)) {
				if s.Workloads[p.Name].Labels[api.SetLabel] == set {
					e.add(p.Kind, p.Name, p.Reason)
				}
			}
		})
	}
	state := fmt.Sprintf("%s on %s", w.Status.State, w.Owner)
	if len(moves) > 0 && moves[0].ID == w.Migration {
		state += fmt.Sprintf(", moving from %s to %s (%s)", moves[0].Source, moves[0].Target, moves[0].Phase)
		e.add(api.KindMigration, string(w.Migration), moves[0].Reasons...)
	}
	e.outstanding(func(_ *record.State, of string) bool { return of == name }, func(p api.Plan, item api.PlanResult) {
		e.add(api.KindPlan, p.Spec.Name, slices.Concat(p.Reasons, item.Reasons)...)
	})
	if len(moves) > 0 && moves[0].Phase.Final() && stillTells(moves[0], w, e.now) {
		if moves[0].Phase == migration.RolledBack {
			state += "; its move to " + moves[0].Target + " was rolled back"
		}
		e.add(api.KindMigration, string(moves[0].ID), moves[0].Reasons...)
	}
	if r := w.Recovery.Stands(); r != nil && r.Epoch == w.Epoch {
		state += "; it was recovered from " + r.From
	}
	if w.Group != "" {
		_, err = e.group(ctx, w.Group)
	}
	return state, err
}

func (e *explainer) set(ctx context.Context, name string) (string, error) {
	var set record.Set
	e.node.Read(func(s *record.State) { set = s.SetNamed(name) })
	var states []string
	members := map[string][]string{} // by state
	for _, w := range set.Members {
		state, err := e.workload(ctx, w.Name)
		if err != nil {
			return "", err
		}
		if members[state] == nil {
			states = append(states, state)
		}
		members[state] = append(members[state], w.Name)
	}
	for i, state := range states {
		states[i] = node.Listed(members[state]) + " " + state
	}
	return strings.Join(states, "; "), nil
}

// stillTells reports whether a migration ended within the last day, and left the workload as it is now.
func stillTells(m api.Migration, w api.Workload, now time.Time) bool {
	last := m.Transitions[len(m.Transitions)-1]
	return last.Epoch == w.Epoch && !fleet.Ended(w.Status.State) && now.Sub(last.Time) < 24*time.Hour
}

func (e *explainer) host(_ context.Context, name string) (string, error) {
	recorded, err := e.node.Host(name)
	if err != nil {
		return "", err
	}
	h := e.status.HostShown(recorded, e.now)
	e.add(api.KindHost, name, h.Reasons...)
	e.addMigrations(func(m record.Migration) bool { return m.Source == name || m.Target == name })
	e.outstanding(func(s *record.State, of string) bool { return h.State == "up" && s.Workloads[of].Owner == name },
		func(p api.Plan, item api.PlanResult) {
			e.add(api.KindPlan, p.Spec.Name, p.Reasons...)
			e.add(api.KindWorkload, item.Workload, item.Reasons...)
		})
	for _, of := range e.fleet.Fenced(name) {
		w, err := e.node.Workload(of)
		if err != nil { // the record no longer has it
			continue
		}
		for _, left := range e.fleet.Copies(of, w.Owner) {
			if left.Host == name {
				e.add(api.KindWorkload, of, status.WhyCopyLeft(w, left))
			}
		}
	}
	if h.Cordoned {
		return h.State + ", cordoned", nil
	}
	return h.State, nil
}

func (e *explainer) migration(ctx context.Context, id string) (string, error) {
	m, err := e.status.Migration(ctx, migration.ID(id))
	e.add(api.KindMigration, id, m.Reasons...)
	return fmt.Sprintf("%s, %s from %s to %s", m.Phase, m.Workload, m.Source, m.Target), err
}

func (e *explainer) plan(ctx context.Context, name string) (string, error) {
	p, err := e.plans.Plan(ctx, name)
	e.add(api.KindPlan, name, p.Reasons...)
	e.addMigrations(func(m record.Migration) bool { return m.Plan == name })
	for _, item := range p.Items {
		e.add(api.KindWorkload, item.Workload, item.Reasons...)
	}
	if len(p.Items) == 0 {
		return string(p.State), err
	}
	return fmt.Sprintf("%s, %d of %d done", p.State, PlanRow(p).Done, len(p.Items)), err
}

func (e *explainer) maintenance(ctx context.Context, name string) (string, error) {
	m, err := e.maintenances.Maintenance(ctx, name)
	row := MaintenanceRow(m, e.now)
	e.add(api.KindMaintenance, name, row.Reasons...)
	if m.State != api.PlanDone && m.State != api.PlanCancelled {
		_, _ = e.plan(ctx, m.Plan) // a plan that was removed adds nothing
	}
	for _, h := range m.Hosts {
		e.add(api.KindHost, h.Name, h.Why)
	}
	return fmt.Sprintf("%s, %d of %d hosts done", m.State, row.Done, row.Items), err
}

func (e *explainer) group(ctx context.Context, name string) (string, error) {
	all, err := e.status.Groups(ctx)
	members := 0
	if i := slices.IndexFunc(all, func(g api.WorkloadGroup) bool { return g.Name == name }); i >= 0 {
		members = len(all[i].Members)
		e.add(api.KindGroup, name, all[i].Reasons...)
	}
	return fmt.Sprintf("%d of the services", members), err
}

func (e *explainer) coordinator(ctx context.Context, name string) (string, error) {
	status, err := e.Cluster(ctx)
	state := "silent"
	for _, c := range status.Coordinators {
		if c.Name != name {
			continue
		}
		if e.add(api.KindCoordinator, name, c.Reasons...); c.Leader {
			state = "leader"
		} else if c.Healthy {
			state = "follower"
		}
	}
	return state, err
}

func (e *explainer) cluster(ctx context.Context, _ string) (string, error) {
	status, err := e.Cluster(ctx)
	e.out.Name = status.Name
	e.add(api.KindCluster, status.Name, status.Reasons...)
	return "led by " + status.Leader, err
}
