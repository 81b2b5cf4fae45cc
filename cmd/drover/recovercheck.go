package main

import (
	"context"
	"fmt"
	"io"
	"slices"
	"time"

	"drover/cmd/drover/internal/render"
	"drover/coordinator/api"
	"drover/coordinator/operation"
	"drover/internal/errs"
)

// checkRecover shows the forecast for recovering a workload, a host or a site.
func (a *app) checkRecover(
	ctx context.Context, c *cluster, args []string, which recovering, site []api.Group, off offHosts, o api.RecoverOptions,
) error {
	names, runsOn := args, map[string]string{}
	var left operation.Choice
	var err error
	switch {
	case site != nil:
		names, runsOn, err = c.toRecover(ctx, site, off, o)
	case len(args) == 0:
		left, err = which.choose(ctx, c)
		names = namesOf(left.Chosen)
	default:
		names[0], err = c.workloadName(ctx, names[0], o.Alone)
		if err == nil && !o.Alone {
			names = append(names, c.downWith(ctx, names[0])...)
		}
	}
	if err != nil {
		return err
	}
	ask := slices.DeleteFunc(slices.Clone(names), func(name string) bool { return runsOn[name] != "" })
	found := map[string]api.RecoverForecast{}
	if len(ask) > 0 {
		all, err := c.CheckRecover(ctx, api.RecoverCheck{Workloads: ask, Off: off.names, Point: o.Point, To: o.To})
		if err != nil {
			return err
		}
		for _, f := range all {
			found[f.Workload] = f
		}
	}
	out := forecastsView{}
	failing := 0
	for _, name := range names {
		f, asked := found[name]
		if !asked {
			f = api.RecoverForecast{Workload: name, From: runsOn[name], To: runsOn[name], Already: true}
		}
		if f.Error != "" {
			failing++
		}
		out = append(out, f)
	}
	if err := a.showRecovery(out, len(out), left); err != nil {
		return err
	}
	if failing > 0 {
		return errs.New(errs.Failed, "%d of %s could not be recovered; nothing was changed", failing, render.Plural(len(out), "service"))
	}
	return nil
}

// toRecover returns the workloads of a site, and the hosts of those that run and need no recovery.
func (c *cluster) toRecover(
	ctx context.Context, site []api.Group, off offHosts, o api.RecoverOptions,
) (names []string, runsOn map[string]string, err error) {
	all, err := c.Workloads(ctx)
	if err != nil {
		return nil, nil, err
	}
	known := map[string]api.Workload{}
	for _, w := range all {
		known[w.Name] = w
	}
	runsOn = map[string]string{}
	for _, g := range site {
		for _, m := range g.Workloads {
			w, is := known[m.Workload]
			if !is {
				return nil, nil, errs.New(errs.NotFound, "group %s: no service is called %q", g.Name, m.Workload).
					WithNext("drover list")
			}
			if off.site(site, o).Leaves(w) {
				runsOn[w.Name] = w.Owner
			}
			names = append(names, w.Name)
		}
	}
	return names, runsOn, nil
}

// forecastsView shows the forecasts of recoveries.
type forecastsView []api.RecoverForecast

func (v forecastsView) WriteText(w io.Writer) {
	if len(v) == 0 {
		render.None(w, "protected services on that host", "drover list shows all")
		return
	}
	var rows [][]string
	for _, f := range v {
		age, result := "-", "can be recovered"
		if !f.Point.IsZero() {
			age = render.Since(f.Point)
		}
		switch {
		case f.Error != "":
			result = render.OneLine(f.Error)
			if f.Next != "" {
				result += " → " + render.OneLine(f.Next)
			}
		case f.Already:
			result = "runs already"
		case !f.Earlier.IsZero():
			result += "; it was started afresh, and --point " + f.Earlier.UTC().Format(time.RFC3339Nano) + " is from before that"
		}
		rows = append(rows, []string{f.Workload, render.OrDash(f.From), render.OrDash(f.To), render.OrDash(render.Clock(f.Point)), age, result})
	}
	render.Table(w, "SERVICE FROM TO POINT AGE RESULT", rows)
	fmt.Fprintln(w, "nothing was changed")
}
