package web

import (
	"context"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"drover/coordinator/api"
	"drover/coordinator/maintenances"
	"drover/internal/errs"
	"drover/internal/model/migration"
	workerapi "drover/worker/api"
)

// maintenanceForm is the form of a maintenance, and then its plan. The form is posted also for the plan, because a command
// may hold secrets, which do not belong in the browser's history.
type maintenanceForm struct {
	Spec  api.MaintenanceSpec
	Hosts []string // to choose from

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
		NoReboot: o.form.Has("no-reboot"), Return: o.form.Has("return"), RestartStale: o.form.Has("restart-stale"),
		Options: o.planOptions(), Split: o.form.Has("split"),
	}
	if len(spec.Hosts) == 0 {
		return spec, errs.New(errs.Invalid, "no host is chosen")
	}
	return spec, spec.Check()
}

// fillLike fills a form with an earlier maintenance, for the hosts that it has not done.
func fillLike(form url.Values, m api.Maintenance) {
	for _, h := range m.Hosts {
		if h.Step != api.StepDone {
			form.Add("host", h.Name)
		}
	}
	spec := m.Spec
	form.Set("command", spec.Command)
	form.Set("window", spec.Window)
	form.Set("by", strconv.Itoa(spec.AtOnce))
	for name, isOn := range map[string]bool{
		"no-reboot": spec.NoReboot, "return": spec.Return, "restart-stale": spec.RestartStale, "split": spec.Split,
		"fallback": spec.Options.Mode == migration.Auto, "leave-clients": spec.Options.Clients == workerapi.LeaveClients,
	} {
		if isOn {
			form.Set(name, "on")
		}
	}
}

func findMaintenance(ctx context.Context, c api.Calls, name string) (api.Maintenance, error) {
	all, err := c.Maintenances(ctx)
	if err != nil {
		return api.Maintenance{}, err
	}
	return api.FindMaintenance(all, name)
}

func askMaintain(ctx context.Context, o order, q *question) error {
	q.Back = "hosts"
	isBlank := len(q.Form) == 0
	if like := o.field("like"); like != "" {
		earlier, err := findMaintenance(ctx, o.Calls, like)
		if err != nil {
			return err
		}
		fillLike(q.Form, earlier)
	}
	spec, err := o.maintenance()
	f := &maintenanceForm{Spec: spec, Hosts: slices.Clone(spec.Hosts)}
	q.Maintenance = f
	for _, h := range o.page.Hosts {
		f.Hosts = append(f.Hosts, h.Name)
	}
	slices.Sort(f.Hosts)
	f.Hosts = slices.Compact(f.Hosts)
	if isBlank {
		f.Spec.Hosts = f.Hosts
	}
	if o.field(stepField) != "plan" {
		return nil
	}

	var m api.Maintenance
	if err == nil {
		m, err = o.Maintain(ctx, spec, true)
	}
	q.Err = err
	if err == nil {
		f.Plan = &m
	}
	if m.Forecast != nil {
		f.Ways = setsIn(ctx, o.Calls, o.page).ways(m.Forecast.Moves)
		f.Obstacles = slices.ContainsFunc(m.Forecast.Moves, func(m api.MaintenanceMove) bool { return m.Way == api.WayNone })
	}
	return nil
}

// beginMaintenance starts a maintenance under the name of its plan, so a form that is sent twice runs its command once.
func beginMaintenance(ctx context.Context, o order) (string, error) {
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
		_, err := o.SteerMaintenance(ctx, o.on.Name, how)
		return "", err
	}
}

// resumption has the hosts on which a maintenance has failed, and the ways on from there.
type resumption struct {
	Command string
	Failed  []api.MaintainedHost
	Ways    []wayOn
}

type wayOn struct {
	How  api.Steering
	Text string
}

func askResume(ctx context.Context, o order, q *question) error {
	m, err := findMaintenance(ctx, o.Calls, o.on.Name)
	failed := slices.DeleteFunc(slices.Clone(m.Hosts), func(h api.MaintainedHost) bool { return h.Step != api.StepFailed })
	if len(failed) == 0 {
		return err
	}
	var names []string
	for _, h := range failed {
		names = append(names, h.Name)
	}
	hosts := strings.Join(names, ", ")
	r := &resumption{Command: m.Spec.Command, Failed: failed}
	if _, refused := maintenances.Steer(m, api.SteerResume, o.page.Time); refused == nil {
		r.Ways = append(r.Ways, wayOn{api.SteerResume, "Go on with " + hosts + "; no command runs a second time"})
	}
	if slices.ContainsFunc(failed, func(h api.MaintainedHost) bool { return h.Order != "" }) {
		r.Ways = append(r.Ways, wayOn{api.SteerAgain, "Run the command again on " + hosts})
	}
	r.Ways = append(r.Ways, wayOn{api.SteerSkip, "Skip " + hosts + "; a host that the command may have changed stays cordoned"})
	q.Resume = r
	return nil
}

func resumeMaintenance(ctx context.Context, o order) (string, error) {
	how := api.Steering(o.field("how"))
	if how != api.SteerAgain && how != api.SteerSkip {
		how = api.SteerResume
	}
	return steerMaintenance(how)(ctx, o)
}
