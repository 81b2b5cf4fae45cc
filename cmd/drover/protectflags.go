package main

import (
	"cmp"
	"context"
	"slices"
	"time"

	"drover/coordinator/api"
	"drover/internal/errs"
)

// keepUnnamed fills the settings that no flag names from the workload's current protection, and from those of the
// workloads that join it by --with.
func keepUnnamed(ctx context.Context, c *cluster, name string, p *api.Protection, named func(flag string) bool) error {
	w, err := c.Workload(ctx, name)
	if err != nil {
		return err
	}
	old, joining := w.Protection, slices.Clone(p.With)
	for _, other := range joining {
		member, err := c.Workload(ctx, other)
		if err != nil {
			return err
		}
		if theirs := member.Protection; theirs != nil && !slices.Contains(theirs.With, name) {
			old, p.With = merged(old, *theirs), union(p.With, theirs.With)
		}
	}
	if old != nil {
		inherit(p, old, named)
	}
	return nil
}

// inherit copies from old the settings that no flag names.
func inherit(p, old *api.Protection, named func(flag string) bool) {
	for flag, keep := range map[string]func(){
		"every":       func() { p.Every = old.Every },
		"keep":        func() { p.Keep = old.Keep },
		"to":          func() { p.To = old.To },
		"copies":      func() { p.Copies = old.Copies },
		"with":        func() { p.With = old.With },
		"hold-output": func() { p.HoldOutput = old.HoldOutput },
		"within":      func() { p.Within = old.Within },
	} {
		if !named(flag) {
			keep()
		}
	}
	p.Offsite = old.Offsite
	keepLease(p, old, named)
	if len(p.Probes) == 0 {
		p.Probes = old.Probes
	}
}

// merged returns own, which may be nil, with whatever more another workload's protection gives. Probes are not shared.
func merged(own *api.Protection, other api.Protection) *api.Protection {
	if own == nil {
		other.Probing, other.HoldOutput = api.Probing{}, false
		return &other
	}
	p := *own
	p.Every, p.Copies, p.Lease = min(p.Every, other.Every), max(p.Copies, other.Copies), cmp.Or(p.Lease, other.Lease)
	if p.Offsite = cmp.Or(p.Offsite, other.Offsite); other.Offsite != nil && p.Offsite.Target == other.Offsite.Target {
		both := *p.Offsite
		if both.Every = min(both.Every, other.Offsite.Every); !both.Keep.Covers(other.Offsite.Keep) {
			both.Keep = union(both.Keep, other.Offsite.Keep)
		}
		p.Offsite = &both
	}
	if !p.Keep.Covers(other.Keep) {
		p.Keep = union(p.Keep, other.Keep)
	}
	if len(p.To) == 0 {
		p.To = other.To
	}
	return &p
}

// union returns a, followed by what only b has.
func union[S ~[]E, E comparable](a, b S) S {
	return append(slices.Clip(a), slices.DeleteFunc(slices.Clone(b), func(e E) bool { return slices.Contains(a, e) })...)
}

// mindHistory says how many restore points a new protection will delete. It refuses if nobody has asked for that.
func (a *app) mindHistory(ctx context.Context, c *cluster, name string, p api.Protection, asked bool) error {
	w, err := c.Workload(ctx, name)
	if err != nil || w.Protection == nil || p.Keep.Covers(w.Protection.Keep) {
		return err
	}
	list, err := c.Points(ctx, name)
	if err != nil {
		return err
	}
	var times []time.Time
	for _, point := range list.Points { // the newest first
		times = append(times, point.Time)
	}
	times = slices.CompactFunc(times, time.Time.Equal)
	switch gone := len(times) - len(p.Keep.Keeps(times, time.Now())); {
	case gone == 0:
	case asked:
		a.Say("the new --keep deletes %d of the %d restore points of %s", gone, len(times), name)
	default:
		return errs.New(errs.Conflict, "--reset would delete %d older restore points of %s", gone, name).
			WithNext("add --keep %s to keep them, or --force", w.Protection.Keep)
	}
	return nil
}
