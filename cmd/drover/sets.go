package main

import (
	"context"
	"slices"
	"strings"

	"drover/cmd/drover/internal/render"
	"drover/coordinator/api"
	"drover/internal/errs"
	"drover/internal/model/workload"
)

// membersOf returns the members of the set with that name.
func membersOf(ctx context.Context, c api.Coordinator, set string) ([]api.Workload, error) {
	if set == "" {
		return nil, nil
	}
	all, err := c.Workloads(ctx)
	return slices.DeleteFunc(all, func(w api.Workload) bool { return w.Labels[api.SetLabel] != set }), err
}

// workloadOrSet returns the workload with that name. If only a set has the name, it returns the member that stands for the
// set: the first that has not ended, preferably one with an address.
func (c *cluster) workloadOrSet(ctx context.Context, name string) (api.Workload, error) {
	w, err := c.Workload(ctx, name)
	if kind := errs.KindOf(err); err == nil || kind != errs.NotFound && kind != errs.Invalid {
		return w, err
	}
	members, _ := membersOf(ctx, c, strings.TrimPrefix(name, "set/")) // without an answer, the first error stands
	if len(members) == 0 {
		return w, err
	}
	if living := slices.DeleteFunc(slices.Clone(members), func(m api.Workload) bool { return hadEnded(m.Status) }); len(living) > 0 {
		members = living
	}
	return members[max(0, slices.IndexFunc(members, func(m api.Workload) bool { return m.Spec.Address != "" }))], nil
}

// workloadName returns the name to send to the cluster for that of a workload or a set. alone is the flag --alone. A name
// that is unknown stays as it is, so that the command's own call reports it.
func (c *cluster) workloadName(ctx context.Context, name string, alone bool) (string, error) {
	w, _ := c.workloadOrSet(ctx, name)
	switch set, isSet := strings.CutPrefix(name, "set/"); {
	case isSet && w.Name == "":
		return "", noSuch("set", set)
	case w.Name == name || w.Labels[api.SetLabel] != set || name == "":
		return name, nil
	case alone:
		return "", errs.New(errs.Invalid, "%s is a set, and --alone is for one of its members", set).WithNext("drover show set/%s", set)
	}
	return w.Name, nil
}

// setOf returns a workload, and the other members of its set.
func (c *cluster) setOf(ctx context.Context, name string) (w api.Workload, others []api.Workload, err error) {
	if w, err = c.Workload(ctx, name); err == nil {
		others, err = membersOf(ctx, c, w.Labels[api.SetLabel])
	}
	return w, slices.DeleteFunc(others, func(m api.Workload) bool { return m.Name == name }), err
}

// namesWhere returns the names of the workloads that pass a test.
func namesWhere(all []api.Workload, test func(api.Workload) bool) (names []string) {
	for _, w := range all {
		if test(w) {
			names = append(names, w.Name)
		}
	}
	return names
}

// hasTree reports whether a workload is neither lost nor has exited.
func hasTree(w api.Workload) bool {
	return w.Status.State != workload.Exited && w.Status.State != workload.Lost
}

func findSet(ctx context.Context, c api.Coordinator, name string) (render.View, error) {
	members, err := membersOf(ctx, c, name)
	if err == nil && len(members) == 0 {
		err = errs.New(errs.NotFound, "no set is called %q", name)
	}
	return render.Set{Name: name, Members: members}, err
}

// downWith returns the other members that a recovery of a workload would bring back, for a dry run.
func (c *cluster) downWith(ctx context.Context, name string) []string {
	w, others, _ := c.setOf(ctx, name) // the forecast reports an unknown workload
	others = slices.DeleteFunc(others, func(m api.Workload) bool { return m.Owner != w.Owner })
	if slices.ContainsFunc(others, func(m api.Workload) bool { return hasTree(m) && m.Status.State != workload.Silent }) {
		return nil
	}
	return namesWhere(others, func(m api.Workload) bool { return m.Protection != nil && (!hadEnded(m.Status) || hadEnded(w.Status)) })
}

// keepAlone adds the caller's --alone to the recoveries that an error advises, which would else take the whole set back.
func keepAlone(err error, name string, alone bool) error {
	command := "drover recover " + name + " --"
	if !alone || !strings.Contains(errs.NextOf(err), command) {
		return err
	}
	return errs.New(errs.KindOf(err), "%w", err).WithNext("%s", strings.ReplaceAll(errs.NextOf(err), command, command+"alone --"))
}
