package main

import (
	"context"
	"net/netip"

	"drover/cmd/drover/internal/definition"
	"drover/cmd/drover/internal/render"
	"drover/coordinator/api"
	"drover/internal/errs"
	"drover/internal/model/workload"
)

// runOnce starts or adopts a workload, unless the request repeats an earlier one. It checks that first, because the
// host in a repeated request may be cordoned, off or removed by now.
func (a *app) runOnce(ctx context.Context, c *cluster, req api.RunRequest, spare netip.Addr) (api.Workload, error) {
	if there, err := c.Workload(ctx, req.Spec.Name); err == nil && there.Status.State != workload.Silent && repeats(req.Spec, there) {
		if err := a.giveHostAddress(ctx, c, there, req.Spec.Address, spare, false); err != nil {
			return there, err
		}
		return a.repeat(ctx, c, req, there)
	}
	w, err := a.runNew(ctx, c, req, spare)
	if errs.KindOf(err) != errs.Conflict {
		return w, err
	}
	if there, getErr := c.Workload(ctx, req.Spec.Name); getErr == nil && repeats(req.Spec, there) {
		return a.repeat(ctx, c, req, there)
	}
	return w, err
}

// runNew starts a workload, or has the leader adopt one.
func (a *app) runNew(ctx context.Context, c *cluster, req api.RunRequest, spare netip.Addr) (api.Workload, error) {
	if req.Spec.Kind != workload.Adopt {
		return c.Run(ctx, req)
	}
	adopt := api.AdoptRequest{Services: []api.Adoptee{{RunRequest: req}}}
	o, err := a.operate(ctx, c, api.OperationRequest{Verb: api.VerbAdopt, Adopt: adopt, Spare: spare}, nil)
	if err != nil {
		return api.Workload{}, err
	}
	return *o.Results()[0].Workload, nil
}

// repeats reports whether asked describes a workload that is there and has not ended. For an adoption the tree decides.
func repeats(asked workload.Spec, there api.Workload) bool {
	switch asked = definition.Aligned(asked, there.Spec); {
	case definition.Ended(there):
		return false
	case asked.Traits().Sandboxed:
		return same(asked, there.Spec)
	}
	return asked.Find == there.Spec.Find
}

// repeat gives a workload what a repeated request adds: its group, its labels, and the settings of an adoption.
func (a *app) repeat(ctx context.Context, c *cluster, req api.RunRequest, there api.Workload) (api.Workload, error) {
	if req.Host != "" && c.HostName(ctx, req.Host) != there.Owner {
		a.Say("note: %s exists already, and is on %s now", there.Name, there.Owner)
	}
	if !req.Spec.Traits().Sandboxed {
		step, err := definition.Update(there, req.Spec)
		if err != nil {
			return there, err
		}
		out, err := step.Take(ctx, c, definition.Options{})
		if err == nil && out.Result == definition.Updated {
			a.Say("%s", render.Text(render.Outcome(out)))
			there, err = c.Workload(ctx, there.Name)
		}
		if err != nil {
			return there, err
		}
	}
	if req.Group != "" && req.Group != there.Group {
		if _, err := c.SetGroup(ctx, api.GroupChange{Name: req.Group, Add: []string{there.Name}}); err != nil {
			return there, err
		}
		there.Group = req.Group
	}
	if len(req.Labels) > 0 {
		there.Labels = there.Labels.With(req.Labels)
		return there, c.Label(ctx, api.LabelRequest{Workloads: []string{there.Name}, Set: req.Labels})
	}
	return there, nil
}

// same reports whether the recorded spec matches the requested one. A workload started by an older release still
// matches, although it has no init, may use io_uring and sees less of its host.
func same(asked, there workload.Spec) bool {
	if there.Tmp == "" && there.Run == "" { // it has a root of its own, was adopted, or is of an older release
		asked.Tmp, asked.Run = "", ""
		if !there.NoIOUring && !there.FindVolumes {
			asked.Init, asked.NoIOUring, asked.FindVolumes = asked.Init && there.Init, false, false
		}
	}
	return asked.Equal(there.WithFound(nil).Unresolved())
}
