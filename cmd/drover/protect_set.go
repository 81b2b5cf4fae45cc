package main

import (
	"context"
	"slices"
	"strings"

	"drover/coordinator/api"
	"drover/internal/errs"
)

// protecting gives one workload the protection p, completed by the settings that it has. named says which flags count as
// given.
type protecting func(name string, p api.Protection, named func(flag string) bool) (api.Workload, error)

// setProtection is a call of drover protect, which applies to the workload's whole set.
type setProtection struct {
	asked        api.Protection
	named        func(flag string) bool
	alone, reset bool
	protect      protecting
}

// apply protects a workload with its set, and returns it and the names of the others that are protected with it. The
// cluster may find further members when it examines these, so that is repeated until the set stays the same.
func (s setProtection) apply(ctx context.Context, c *cluster, name string) (w api.Workload, with []string, err error) {
	for known := -1; ; {
		now, others, unread := c.setOf(ctx, name)
		switch {
		case known >= 0 && (s.alone || len(others) <= known):
			return w, with, err
		case unread != nil:
			return w, nil, unread
		}
		known = len(others)
		if w, with, err = s.applyTo(now, others); err == nil && w.Labels[api.SetLabel] == "" {
			return w, with, nil
		}
	}
}

// applyTo is one attempt of apply.
func (s setProtection) applyTo(now api.Workload, others []api.Workload) (w api.Workload, with []string, err error) {
	p := s.asked
	if len(others) == 0 {
		w, err = s.protect(now.Name, p, s.named)
		return w, p.With, err
	}
	holds := p.HoldOutput
	if old := now.Protection; old != nil && !s.reset {
		if holds = holds || old.HoldOutput && !s.named("hold-output"); !s.named("with") {
			p.With = slices.DeleteFunc(slices.Clone(old.With), func(name string) bool {
				return slices.ContainsFunc(others, func(m api.Workload) bool { return m.Name == name })
			})
		}
	}
	var apart []string // members whose points cannot share their instants
	for _, m := range others {
		switch {
		case s.alone || !hasTree(m):
		case holds || len(others) > api.MaxWith || m.Protection != nil && m.Protection.HoldOutput:
			apart = append(apart, m.Name)
		default:
			p.With = union(p.With, []string{m.Name})
		}
	}
	if w, err = s.protect(now.Name, p, func(flag string) bool { return flag == "with" || s.named(flag) }); err != nil {
		return w, nil, err
	}
	for _, name := range apart {
		same := *w.Protection
		same.With, same.Probing = nil, api.Probing{}
		had := slices.ContainsFunc(others, func(m api.Workload) bool { return m.Name == name && m.Protection != nil })
		named := func(flag string) bool {
			return !had || flag == "auto" && same.Lease > 0 || flag != "with" && s.named(flag)
		}
		if _, err := s.protect(name, same, named); err != nil {
			return w, nil, errs.Wrap(err, "protect %s, of the set of %s", name, now.Name)
		}
	}
	return w, slices.Concat(p.With, apart), nil
}

// unprotectOthers returns the workload that drover unprotect is for. If the user has typed set/NAME, it first ends the
// protection of the other members. A bare name never does, because that deletes their points.
func (a *app) unprotectOthers(ctx context.Context, c *cluster, typed string) (name string, err error) {
	w, _ := c.workloadOrSet(ctx, typed) // the command's own call reports an unknown name
	set, isSet := strings.CutPrefix(typed, "set/")
	if !isSet {
		if set = w.Labels[api.SetLabel]; set == typed && w.Name != typed {
			return "", onlyASet(typed)
		}
	}
	members, err := membersOf(ctx, c, set)
	switch name = typed; {
	case err != nil:
		return "", err
	case isSet && len(members) == 0:
		return "", errs.New(errs.NotFound, "no set is called %q", set).WithNext("drover list")
	case isSet:
		name = members[0].Name
	}
	protected := namesWhere(members, func(m api.Workload) bool { return m.Name != name && m.Protection != nil })
	if !isSet && len(protected) > 0 {
		a.Say("note: the rest of its set stays protected; drover unprotect set/%s ends that", set)
		return name, nil
	}
	for _, other := range protected {
		if _, err := c.Unprotect(ctx, other); err != nil {
			return "", err
		}
		a.Say("%s of the set is no longer protected", other)
	}
	return name, nil
}
