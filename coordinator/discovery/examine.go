package discovery

import (
	"cmp"
	"context"
	"maps"
	"slices"

	"golang.org/x/sync/errgroup"

	"drover/coordinator/api"
	"drover/coordinator/moves"
	"drover/coordinator/node"
	"drover/coordinator/record"
	"drover/coordinator/status"
	"drover/internal/errs"
	"drover/internal/model/workload"
	workerapi "drover/worker/api"
)

// examinedAtOnce is how many hosts Discover has the doctor inspect together, and how many sets of each are checked.
const examinedAtOnce = 4

// Discover is Unmanaged with the doctor's findings for each service.
func (d *Discovery) Discover(ctx context.Context, q api.UnmanagedQuery) ([]api.Unmanaged, error) {
	all, err := d.Unmanaged(ctx, q)
	if err != nil {
		return nil, err
	}
	d.node.Read(func(s *record.State) {
		name(all, func(name, host string) bool {
			_, known := s.Workloads[name]
			return known || q.Project == "" && slices.ContainsFunc(s.Left, func(f record.LeftFiles) bool { return f.Name == name && f.Host != host })
		})
	})
	if d.nameProjects(all); q.Project != "" {
		keepProject(all, q.Project)
		return all, nil
	}
	var inspections errgroup.Group
	inspections.SetLimit(examinedAtOnce)
	for _, u := range all {
		inspections.Go(func() error { d.examine(ctx, u); return ctx.Err() })
	}
	return all, inspections.Wait()
}

// examine fills in the services of one host.
func (d *Discovery) examine(ctx context.Context, u api.Unmanaged) {
	var specs []workload.Spec
	byName, inspected := map[string]*api.Service{}, map[string]workerapi.Inventory{}
	for i := range u.Services {
		switch s := &u.Services[i]; {
		case s.Spec != nil:
			specs, byName[s.Spec.Name] = append(specs, *s.Spec), s
		case s.Kind == workerapi.ServiceTree:
			give(s, api.WayNone, u.Host, "it is a service that this cluster does not know", "drover unknown")
		case !s.Own:
			give(s, api.WayNone, u.Host, "drover moves only the containers of root's docker and podman", "")
		}
	}
	if len(specs) == 0 {
		return
	}
	w, err := d.fleet.Awake(u.Host)
	if err == nil {
		err = w.ExamineAll(ctx, specs, func(e workerapi.Examined) error {
			switch s := byName[e.Name]; {
			case s == nil || s.Spec == nil:
			case e.Refused:
				give(s, api.WayNone, u.Host, e.Error, e.Next)
				s.Spec = nil
			case e.Error != "":
				give(s, api.WayUnknown, u.Host, e.Error, e.Next)
			default:
				inspected[e.Name] = e.Inventory
			}
			return nil
		})
	}
	for name, s := range byName {
		if _, ok := inspected[name]; !ok && s.Moves == "" {
			err := cmp.Or(err, error(errs.New(errs.Failed, "its host has not looked at it")))
			give(s, api.WayUnknown, u.Host, err.Error(), errs.NextOf(err))
		}
	}
	var checks errgroup.Group
	checks.SetLimit(examinedAtOnce)
	for _, names := range tied(inspected, func(name string) bool {
		if s := byName[name]; s != nil {
			return !s.Kept && s.Spec != nil
		}
		w, err := d.node.Workload(name)
		return err == nil && w.Owner == u.Host && !w.Ended()
	}) {
		checks.Go(func() error { d.checkTargets(ctx, u.Host, names, byName, inspected); return nil })
	}
	_ = checks.Wait() // each has its error in its services
}

// give sets the way in which a service can move, with a single finding as the explanation.
func give(s *api.Service, way api.Way, host, why, fix string) {
	s.Moves = way
	s.Why = []workerapi.Finding{{Check: "tree", Host: host, Verdict: workerapi.NoGo, Detail: node.Short(why), Mend: node.Short(fix)}}
}

// tied partitions the inspected trees into sorted groups that must move together. A group also includes the existing
// workloads that its trees are tied to. A tie counts only if both sides can move.
func tied(inspected map[string]workerapi.Inventory, moves func(name string) bool) (parts [][]string) {
	ties := map[string][]string{}
	for name, inv := range inspected {
		for _, f := range inv.Findings {
			if f.With != "" && moves(name) && moves(f.With) {
				ties[name], ties[f.With] = append(ties[name], f.With), append(ties[f.With], name)
			}
		}
	}
	placed := map[string]bool{}
	for _, first := range slices.Sorted(maps.Keys(inspected)) {
		var part []string
		for next := []string{first}; len(next) > 0; next = next[1:] {
			if name := next[0]; !placed[name] {
				placed[name], part, next = true, append(part, name), append(next, ties[name]...)
			}
		}
		if slices.Sort(part); len(part) > 0 {
			parts = append(parts, part)
		}
	}
	return parts
}

// checkTargets asks targets whether they could take these trees and workloads together.
func (d *Discovery) checkTargets(ctx context.Context, host string, names []string, byName map[string]*api.Service, inspected map[string]workerapi.Inventory) {
	var trees []moves.Tree
	var adopted []string
	var set string
	for _, name := range names {
		if inv, ok := inspected[name]; ok {
			trees = append(trees, moves.Tree{Spec: *byName[name].Spec, Inventory: inv})
		} else if w, err := d.node.Workload(name); err == nil {
			adopted, set = append(adopted, name), cmp.Or(set, w.SetName())
		}
	}
	for _, t := range trees { // a compose project gives the set its name
		set = cmp.Or(set, byName[t.Spec.Name].Set)
	}
	inventories := map[string]workerapi.Inventory{}
	for _, t := range trees {
		inventories[t.Spec.Name] = t.Inventory
	}
	ranks := status.SetRanks(inventories)
	prediction, err := d.moves.PredictDrain(ctx, host, trees, adopted)
	for _, t := range trees {
		s := byName[t.Spec.Name]
		if len(names) > 1 {
			s.With, s.Set = slices.DeleteFunc(slices.Clone(names), func(n string) bool { return n == t.Spec.Name }), cmp.Or(set, names[0])
			s.Rank = ranks[t.Spec.Name]
		}
		if s.Moves, s.To, s.Why = prediction.Way, prediction.To, prediction.Why[t.Spec.Name]; err != nil {
			give(s, api.WayUnknown, host, err.Error(), errs.NextOf(err))
		}
	}
}
