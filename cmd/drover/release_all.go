package main

import (
	"context"

	"drover/cmd/drover/internal/definition"
	"drover/cmd/drover/internal/render"
	"drover/coordinator/api"
	"drover/internal/errs"
)

// releaseEverything is drover release --all. It checks every workload first, so that a set stays whole, and protected, if one
// of its members cannot be released.
func (a *app) releaseEverything(ctx context.Context, c *cluster, dry bool) error {
	all, err := c.Workloads(ctx)
	if err != nil {
		return err
	}
	v := &render.Leaving{DryRun: dry, Workloads: make([]render.Released, len(all))}
	holdsUp := map[string]string{} // a member that stays, by its set
	note := func(i int, stays api.HandedBack, err error) {
		v.Workloads[i] = render.NewReleased(all[i], stays, err)
		if set := all[i].Labels[api.SetLabel]; err != nil && set != "" && holdsUp[set] == "" {
			holdsUp[set] = all[i].Name
		}
	}
	for i, w := range all {
		if w.Spec.Traits().Sandboxed && definition.Ended(w) && !w.Status.End.Restarts() {
			v.Workloads[i] = render.Released{Name: w.Name, Host: w.Owner, Result: render.HasEnded}
			continue
		}
		stays, err := c.HandBack(ctx, w.Name, api.HandBackRequest{DryRun: true})
		note(i, stays, err)
	}
	for i, w := range all {
		switch other := holdsUp[w.Labels[api.SetLabel]]; {
		case v.Workloads[i].Result != render.IsReleased:
		case other != "":
			note(i, api.HandedBack{}, errs.New(errs.Conflict, "it is in a set with %s, which stays", other))
		case !dry:
			a.Say("releasing %s on %s", w.Name, w.Owner)
			stays, err := c.HandBack(ctx, w.Name, api.HandBackRequest{})
			note(i, stays, err)
		}
	}
	hosts, unknown := c.Hosts(ctx)
	v.AddHosts(hosts)
	if err := a.Show(v); err != nil {
		return err
	}
	switch n := v.Staying(); {
	case ctx.Err() != nil:
		return errs.New(errs.Failed, "interrupted").WithNext("repeat the command to release the rest")
	case n > 0:
		return errs.New(errs.Refused, "%s cannot be released", render.Plural(n, "service")).WithNext("fix what is said above, and repeat the command")
	}
	return unknown
}
