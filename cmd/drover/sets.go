package main

import (
	"context"
	"slices"
	"strings"

	"drover/cmd/drover/internal/render"
	"drover/coordinator/api"
	"drover/coordinator/operation"
	"drover/internal/errs"
	"drover/internal/model/workload"
)

// workloadName returns the name to send to the cluster for that of a workload or a set. alone is the flag --alone. A name
// that is unknown stays as it is, so that the command's own call reports it.
func (c *cluster) workloadName(ctx context.Context, name string, alone bool) (string, error) {
	w, err := operation.FindMember(ctx, c, name, alone)
	isMisusedSet := alone && errs.KindOf(err) == errs.Invalid
	if err != nil && !isMisusedSet && !strings.HasPrefix(name, "set/") {
		return name, nil
	}
	return w.Name, err
}

// findSet returns the set with a name.
func findSet(ctx context.Context, c api.Coordinator, name string) (render.View, error) {
	set, err := operation.Find(ctx, c, "set/"+name)
	return render.Set(set), err
}

// namesOf returns the names of workloads.
func namesOf(all []api.Workload) (names []string) {
	for _, w := range all {
		names = append(names, w.Name)
	}
	return names
}

// downWith returns the other members that a recovery of a workload would bring back, for a dry run.
func (c *cluster) downWith(ctx context.Context, name string) []string {
	w, _ := c.Workload(ctx, name) // the forecast reports an unknown workload
	others, _ := operation.Others(ctx, c, w)
	others = slices.DeleteFunc(others, func(m api.Workload) bool { return m.Owner != w.Owner })
	if slices.ContainsFunc(others, func(m api.Workload) bool { return m.HasTree() && m.Status.State != workload.Silent }) {
		return nil
	}
	return namesOf(slices.DeleteFunc(others, func(m api.Workload) bool {
		return m.Protection == nil || m.HasEndedForGood() && !w.HasEndedForGood()
	}))
}

// operateOn runs an operation on a workload or a set, and shows that as it is afterwards. notes, unless it is nil, says more
// of a lone workload.
func (a *app) operateOn(ctx context.Context, c *cluster, req api.OperationRequest, notes func(api.Workload)) error {
	o, err := a.operate(ctx, c, req, nil)
	if err != nil {
		return err
	}
	if o.On.Kind == api.KindSet {
		set, err := findSet(context.WithoutCancel(ctx), c, o.On.Name)
		if err != nil {
			return err
		}
		return a.Show(set)
	}
	w := *o.Results()[0].Workload
	if notes != nil {
		notes(w)
	}
	return a.Show(render.Workload(w))
}
