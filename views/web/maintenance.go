package web

import (
	"context"
	"net/url"
	"slices"
	"strconv"
	"time"

	"drover/coordinator/api"
	"drover/internal/errs"
)

// maintenanceForm is the form of a maintenance, and then its plan. The form is posted also for the plan, because a command
// may hold secrets, which do not belong in the browser's history.
type maintenanceForm struct {
	Spec  api.MaintenanceSpec
	Hosts []string   // to choose from
	Form  url.Values // what Plan was made for
	Err   error

	Plan      *api.Maintenance
	Ways      []joined[api.MaintenanceMove]
	Obstacles bool
}

// Has reports whether a host is chosen.
func (f maintenanceForm) Has(host string) bool { return slices.Contains(f.Spec.Hosts, host) }

func (o order) maintenance() (api.MaintenanceSpec, error) {
	by, _ := strconv.Atoi(o.field("by")) // Check refuses 0
	spec := api.MaintenanceSpec{
		Name: o.field("planned"), Hosts: o.form["host"], AtOnce: by, Command: o.field("command"), Window: o.field("window"), Timeout: 30 * time.Minute,
		NoReboot: o.form.Has("no-reboot"), Return: o.form.Has("return"), RestartStale: o.form.Has("restart-stale"), Options: o.moves,
	}
	if len(spec.Hosts) == 0 {
		return spec, errs.New(errs.Invalid, "no host is chosen")
	}
	return spec, spec.Check()
}

func planMaintenance(ctx context.Context, o order, p *page) *maintenanceForm {
	spec, err := o.maintenance()
	f := &maintenanceForm{Spec: spec, Form: o.form, Hosts: slices.Clone(spec.Hosts)}
	for _, h := range p.Hosts {
		f.Hosts = append(f.Hosts, h.Name)
	}
	slices.Sort(f.Hosts)
	f.Hosts = slices.Compact(f.Hosts)
	step := o.field(stepField)
	if f.Form.Del(stepField); step == "" && len(spec.Hosts) == 0 {
		f.Spec.Hosts = f.Hosts
	}
	if step != "plan" {
		return f
	}
	var m api.Maintenance
	if err == nil {
		m, err = o.Maintain(ctx, spec, true)
	}
	if f.Err = err; err != nil {
		return f
	}
	if f.Plan = &m; m.Forecast != nil {
		f.Ways = setsIn(ctx, o.Calls, p).ways(m.Forecast.Moves)
		f.Obstacles = slices.ContainsFunc(m.Forecast.Moves, func(m api.MaintenanceMove) bool { return m.Way == api.WayNone })
	}
	return f
}

// maintain starts a maintenance under the name of its plan, so a form that is sent twice runs its command once.
func maintain(ctx context.Context, o order) (string, error) {
	spec, err := o.maintenance()
	if err != nil {
		return "", err
	}
	if spec.Name == "" {
		return "", errs.New(errs.Invalid, "the maintenance has not been planned")
	}
	_, err = o.Maintain(ctx, spec, false)
	return "maintenance/" + spec.Name, err
}

func steerMaintenance(how api.Steering) func(context.Context, order) (string, error) {
	return func(ctx context.Context, o order) (string, error) {
		_, err := o.SteerMaintenance(ctx, o.name, how)
		return "", err
	}
}
