package web

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"drover/coordinator/api"
	"drover/internal/model/migration"
	"drover/internal/model/workload"
	workerapi "drover/worker/api"
)

// This file moves a service, and drains and returns those of a host.

const (
	anywhere   = "anywhere"
	coldEffect = "The service's files are copied while it runs. Then it is stopped, and starts anew on the target: its memory and connections are lost."
)

var moveFields = []string{"to", "mode", "leave-clients"}

// moveOptions returns the configured options of a move, with what the form has chosen.
func (o order) moveOptions() workerapi.MoveOptions {
	m := o.moves
	m.Mode = cmp.Or(migration.Mode(o.field("mode")), m.Mode)
	if m.Mode == migration.Live {
		m.Mode = "" // the default, as the command line sends it
	}
	if o.form.Has("leave-clients") {
		m.Clients = workerapi.LeaveClients
	}
	return m
}

// findings is the doctor's report on a move, or why there is none.
type findings struct {
	api.DoctorReport
	Matter, Passed []workerapi.Finding
	Err            error
}

// Strands reports whether clients would lose the service.
func (f *findings) Strands() bool {
	return slices.ContainsFunc(f.Matter, func(one workerapi.Finding) bool { return one.Strands })
}

// allows reports whether a move with these options would begin. The doctor does not know that it may leave clients behind.
func (f *findings) allows(o workerapi.MoveOptions) bool {
	refuses := func(one workerapi.Finding) bool {
		return one.Verdict == workerapi.NoGo && (!one.Strands || o.Clients != workerapi.LeaveClients)
	}
	return f.Err == nil && !slices.ContainsFunc(f.Findings, refuses)
}

func askMove(ctx context.Context, o order, q *question) error {
	q.Form.Set("mode", string(cmp.Or(o.moveOptions().Mode, migration.Live)))
	q.Move = examine(ctx, o)
	how := ""
	switch {
	case q.Move.Cold:
		q.Effect, how = coldEffect, ", cold"
	case len(q.Move.Restarts) > 0:
		how = ", and restart " + strings.Join(q.Move.Restarts, ", ")
	}
	_, err := q.takesSet(ctx, o)
	if !q.Move.Cold && len(q.Move.Restarts) > 0 {
		q.Effect += " But these start anew, and lose their memory and connections: " + strings.Join(q.Move.Restarts, ", ") + "."
	}
	q.Confirm = q.Title + " to " + q.Move.Target + how
	if !q.Move.allows(o.moveOptions()) {
		q.Confirm = ""
	}
	return err
}

func examine(ctx context.Context, o order) *findings {
	f := &findings{}
	to := cmp.Or(o.field("to"), anywhere)
	if m := o.moveOptions(); m.Mode == "" && !m.ResetConnections {
		f.DoctorReport, f.Err = o.Doctor(ctx, o.on.Name, to)
	} else {
		req := api.ExamineRequest{Workload: o.on.Name, Target: to, Mode: m.Mode, Spec: workload.Spec{ResetConnections: m.ResetConnections}}
		f.DoctorReport, f.Err = o.Examine(ctx, req)
		f.Cold = f.Cold || m.IsCold() // also after an error
	}
	for _, one := range f.WorstFirst() {
		if one.Shown() == workerapi.Go {
			f.Passed = append(f.Passed, one)
		} else {
			f.Matter = append(f.Matter, one)
		}
	}
	return f
}

// migrate moves to the host that the doctor has examined. That is the one in the form's field, unless that says anywhere.
func migrate(ctx context.Context, o order) (string, error) {
	to := cmp.Or(o.field("examined"), o.field("to"), anywhere)
	m, err := o.Migrate(ctx, api.MigrateRequest{Workload: o.on.Name, To: to, Options: o.moveOptions()})
	return "migration/" + string(m.ID), err
}

// planFields are the ways past what would stop a drain, a return or a maintenance.
var planFields = []string{"fallback", "leave-clients", "split"}

// planOptions returns the options of a plan's moves.
func (o order) planOptions() workerapi.MoveOptions {
	m := o.moveOptions()
	if o.form.Has("fallback") {
		m.Mode = migration.Auto
	}
	return m
}

func (o order) drainRequest(dryRun bool) api.DrainRequest {
	return api.DrainRequest{Host: o.on.Name, Options: o.planOptions(), Split: o.form.Has("split"), DryRun: dryRun}
}

func (o order) returnRequest(dryRun bool) api.ReturnRequest {
	return api.ReturnRequest{Hosts: []string{o.on.Name}, Options: o.planOptions(), Split: o.form.Has("split"), DryRun: dryRun}
}

// preview is the dry run of a drain or a return.
type preview struct {
	api.DrainReport
	Rows []joined[api.PlanResult]
	// Stay counts the workloads that would not move. IsRefused says that unmanaged services forbid the drain.
	Stay      int
	IsRefused bool
}

func askDrain(ctx context.Context, o order, q *question) error {
	report, err := o.Drain(ctx, o.drainRequest(true))
	q.preview(ctx, o, report)
	return err
}

func askReturn(ctx context.Context, o order, q *question) error {
	report, err := o.Return(ctx, o.returnRequest(true))
	q.preview(ctx, o, report)
	return err
}

func (q *question) preview(ctx context.Context, o order, report api.DrainReport) {
	v := &preview{DrainReport: report, Rows: setsIn(ctx, o.Calls, o.page).items(report.Items)}
	v.IsRefused = slices.ContainsFunc(report.Unmanaged, func(u api.Unmanaged) bool { return u.Refuses && u.Unknown == "" })
	for _, item := range report.Items {
		if item.State != "waiting" {
			v.Stay++
		}
	}
	switch {
	case v.IsRefused, v.Stay > 0 && v.Stay == len(report.Items):
		q.Confirm = ""
	case v.Stay > 0:
		q.Confirm += ", without " + plural(v.Stay, "service")
	}
	q.Preview = v
}

func drain(ctx context.Context, o order) (string, error) {
	return planPage(o.Drain(ctx, o.drainRequest(false)))
}

func bringBack(ctx context.Context, o order) (string, error) {
	return planPage(o.Return(ctx, o.returnRequest(false)))
}

func planPage(r api.DrainReport, err error) (string, error) {
	if r.Plan == "" {
		return "", err
	}
	return "plan/" + r.Plan, err
}
