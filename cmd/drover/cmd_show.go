package main

import (
	"context"
	"strings"

	"github.com/spf13/cobra"

	"drover/cmd/drover/internal/render"
	"drover/coordinator/api"
	"drover/internal/errs"
	"drover/internal/model/migration"
	"drover/internal/model/reason"
	"drover/internal/model/workload"
)

var pageShow = page{
	use:   "show WORKLOAD|HOST|MIGRATION|PLAN",
	short: "show the details of a workload, host, migration or plan",
	long: `Shows the details of the named object:

  workload   command, address, state and processes
  set        its host, protection and members
  host       kernel, engine, tracker, memory, missing features and unmanaged services
  migration  phases, rounds, blackout and the doctor's findings
  plan       the state of each move

Anything that is waiting, refused or unhealthy comes with a reason and a next step. See docs/troubleshooting.md.

--yaml prints a workload's definition for drover apply, without the values of its environment.

Plans and sets are searched last. If a name is ambiguous, write workload/NAME, set/NAME, host/NAME, migration/ID or plan/NAME.`,
	example: `drover show web
drover show web --yaml
drover show host/alpha
drover show web-667m5d3m --json | jq .blackout_ns`,
	exits: exits{
		errs.NotFound: "nothing has that name",
		errs.Conflict: "the name is ambiguous",
	},
}

func (a *app) cmdShow() *cobra.Command {
	var yaml yamlFlags
	cmd := a.command(pageShow, a.askOne(func(ctx context.Context, c *cluster, name string) error {
		if yaml.on && !strings.Contains(name, "/") {
			name = "workload/" + name
		}
		v, err := find(ctx, c, name)
		if err != nil {
			return err
		}
		if h, is := v.(render.Host); is && !yaml.on {
			v = withServices(ctx, c, h)
		}
		if !yaml.on {
			return a.Show(v)
		}
		w, is := v.(render.Workload)
		if !is {
			return errs.New(errs.Invalid, "%s is no workload, so it has no definition for --yaml", name)
		}
		return a.showYAML(ctx, c, yaml, []api.Workload{api.Workload(w)})
	}))
	a.addYAML(cmd, &yaml)
	return cmd
}

// find looks name up among all kinds of objects, or only in the kind given before a slash.
func find(ctx context.Context, c api.Coordinator, name string) (render.View, error) {
	kind, rest, given := strings.Cut(name, "/")
	if given {
		name = rest
	}
	var found []render.View
	var kinds []string
	known := false
	for _, l := range lookups {
		known = known || l.kind == kind
		if given && l.kind != kind || l.last && len(found) > 0 {
			continue
		}
		v, err := l.find(ctx, c, name)
		switch {
		case err == nil:
			found, kinds = append(found, v), append(kinds, l.kind+"/"+name)
		case errs.KindOf(err) != errs.NotFound && errs.KindOf(err) != errs.Invalid:
			return nil, err
		}
	}
	switch {
	case len(found) == 1:
		return found[0], nil
	case len(found) > 1:
		return nil, errs.New(errs.Conflict, "%d things are called %q", len(found), name).WithNext("say which: %s", strings.Join(kinds, " or "))
	case given && !known:
		return nil, errs.New(errs.Invalid, "%q is not a known kind of object", kind).WithNext("use workload/, set/, host/, migration/ or plan/")
	case given && kind == "set":
		return nil, errs.New(errs.NotFound, "no set is called %q", name).WithNext("drover workloads lists them")
	case given:
		return nil, errs.New(errs.NotFound, "no %s is called %q", kind, name).WithNext("%s lists them", reason.Listing(kind))
	}
	return nil, errs.New(errs.NotFound, "no workload, host, migration or plan is called %q", name).
		WithNext("drover workloads, drover hosts, drover migrations and drover plans list them")
}

// lookups are the kinds of named objects. A kind marked last is searched only if no other object has the name.
var lookups = []struct {
	kind string
	find func(context.Context, api.Coordinator, string) (render.View, error)
	last bool
}{{"workload", findWorkload, false}, {"host", findHost, false}, {"migration", findMigration, false}, {"plan", findPlan, true}, {"set", findSet, true}}

func findPlan(ctx context.Context, c api.Coordinator, name string) (render.View, error) {
	if err := workload.ValidName("plan", name); err != nil {
		return nil, err
	}
	p, err := c.Plan(ctx, name)
	return render.Plan(p), err
}

func findWorkload(ctx context.Context, c api.Coordinator, name string) (render.View, error) {
	if err := workload.ValidName("workload", name); err != nil {
		return nil, err
	}
	w, err := c.Workload(ctx, name)
	return render.Workload(w), err
}

func findHost(ctx context.Context, c api.Coordinator, name string) (render.View, error) {
	hosts, err := c.Hosts(ctx)
	if err != nil {
		return nil, err
	}
	for _, h := range hosts {
		if h.Name == name {
			return render.Host(h), nil
		}
	}
	return nil, errs.New(errs.NotFound, "no host is called %q", name)
}

func findMigration(ctx context.Context, c api.Coordinator, name string) (render.View, error) {
	id := migration.ID(name)
	if err := id.Valid(); err != nil {
		return nil, err
	}
	m, err := c.Migration(ctx, id)
	return render.Migration(m), err
}
