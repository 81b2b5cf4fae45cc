package main

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"drover/cmd/drover/internal/render"
	"drover/coordinator/api"
	"drover/internal/errs"
	"drover/internal/model/migration"
	"drover/internal/model/workload"
)

// find looks a name up among all kinds of objects, or only in the kind given before a slash.
func find(ctx context.Context, c api.Coordinator, text string) (render.View, error) {
	kind, name, err := splitKind(text, showable()...)
	if err != nil {
		return nil, err
	}
	var found []render.View
	var kinds []string
	for _, l := range lookups {
		if kind != "" && l.kind != kind || l.last && len(found) > 0 {
			continue
		}
		v, err := l.find(ctx, c, name)
		switch {
		case err == nil:
			found, kinds = append(found, v), append(kinds, l.kind+"/"+name)
		case kind == "" && l.optional && ctx.Err() == nil:
		case errs.KindOf(err) != errs.NotFound && errs.KindOf(err) != errs.Invalid:
			return nil, err
		}
	}
	switch {
	case len(found) == 1:
		return found[0], nil
	case len(found) > 1:
		return nil, errs.New(errs.Conflict, "%d things are called %q", len(found), name).WithNext("say which: %s", strings.Join(kinds, " or "))
	case kind != "":
		return nil, noSuch(kind, name)
	}
	return nil, errs.New(errs.NotFound, "no service, host, move or other object is called %q", name).
		WithNext("drover list shows the services, and drover list --help the other lists")
}

// lookups are the kinds of named objects.
var lookups = []struct {
	kind     string
	find     func(context.Context, api.Coordinator, string) (render.View, error)
	last     bool // it is searched only if no object of an earlier kind has the name
	optional bool // the user's role or the cluster's release may not allow the search
}{
	{kind: "service", find: findWorkload},
	{kind: "host", find: findHost},
	{kind: "move", find: findMigration},
	{kind: "plan", find: findPlan, last: true},
	{kind: "set", find: findSet, last: true},
	{kind: "maintenance", find: findMaintenance, last: true, optional: true},
	{kind: "operation", find: findOperation, last: true, optional: true},
	{kind: "drill", find: findDrill, last: true, optional: true},
	{kind: "group", find: findGroup, last: true, optional: true},
	{kind: "network", find: findNetwork, last: true, optional: true},
	{kind: "coordinator", find: findCoordinator, last: true, optional: true},
	{kind: "operator", find: findOperator, last: true, optional: true},
}

// showable lists the kinds of object that find knows.
func showable() (kinds []string) {
	for _, l := range lookups {
		kinds = append(kinds, l.kind)
	}
	return kinds
}

// byName returns the object of a list that has a name.
func byName[T any](kind, name string, all []T, nameOf func(T) string) (none T, _ error) {
	if i := slices.IndexFunc(all, func(v T) bool { return nameOf(v) == name }); i >= 0 {
		return all[i], nil
	}
	return none, noSuch(kind, name)
}

func findPlan(ctx context.Context, c api.Coordinator, name string) (render.View, error) {
	if err := workload.ValidName("plan", name); err != nil {
		return nil, err
	}
	p, err := c.Plan(ctx, name)
	return render.Plan(p), err
}

func findWorkload(ctx context.Context, c api.Coordinator, name string) (render.View, error) {
	if err := workload.ValidName("service", name); err != nil {
		return nil, err
	}
	w, err := c.Workload(ctx, name)
	return render.Workload(w), err
}

func findMigration(ctx context.Context, c api.Coordinator, name string) (render.View, error) {
	id := migration.ID(name)
	if err := id.Valid(); err != nil {
		return nil, err
	}
	m, err := c.Migration(ctx, id)
	return render.Migration(m), err
}

func findHost(ctx context.Context, c api.Coordinator, name string) (render.View, error) {
	all, err := c.Hosts(ctx)
	v, missing := byName("host", name, all, func(v api.Host) string { return v.Name })
	return render.Host(v), cmp.Or(err, missing)
}

func findMaintenance(ctx context.Context, c api.Coordinator, name string) (render.View, error) {
	all, err := c.Maintenances(ctx)
	v, missing := byName("maintenance", name, all, func(v api.Maintenance) string { return v.Spec.Name })
	return render.Maintenance(v), cmp.Or(err, missing)
}

func findDrill(ctx context.Context, c api.Coordinator, name string) (render.View, error) {
	all, err := c.Drills(ctx, "")
	v, missing := byName("drill", name, all, func(v api.Drill) string { return v.ID })
	return render.Drill(v), cmp.Or(err, missing)
}

func findGroup(ctx context.Context, c api.Coordinator, name string) (render.View, error) {
	all, err := c.Groups(ctx)
	v, missing := byName("group", name, all, func(v api.WorkloadGroup) string { return v.Name })
	return groupView(v), cmp.Or(err, missing)
}

func findNetwork(ctx context.Context, c api.Coordinator, name string) (render.View, error) {
	all, err := c.Networks(ctx)
	v, missing := byName("network", name, all, func(v api.Network) string { return v.Name })
	return networkView(v), cmp.Or(err, missing)
}

func findCoordinator(ctx context.Context, c api.Coordinator, name string) (render.View, error) {
	all, err := c.Cluster(ctx)
	v, missing := byName("coordinator", name, all.Coordinators, func(v api.CoordinatorState) string { return v.Name })
	return render.Coordinator(v), cmp.Or(err, missing)
}

func findOperator(ctx context.Context, c api.Coordinator, name string) (render.View, error) {
	all, err := c.Operators(ctx)
	v, missing := byName("operator", name, all, func(v api.Operator) string { return v.Name })
	return render.Operator(v), cmp.Or(err, missing)
}
