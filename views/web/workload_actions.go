package web

import (
	"context"
	"io"
	"time"

	"drover/configs"
	"drover/coordinator/api"
	"drover/internal/errs"
	"drover/internal/model/workload"
	workerapi "drover/worker/api"
)

// offers returns the actions that make sense for a workload as it is.
func offers(w api.Workload) (some []action) {
	s := w.Status.State
	lives, gone := s == workload.Running || s == workload.Stopped, s == workload.Exited || s == workload.Lost
	fits := map[string]bool{
		"migrate": lives, "stop": lives, "restart": lives && (w.Spec.Supervised() || w.Spec.Traits().Sandboxed),
		"start": gone, "protect": lives && w.Protection == nil,
		"drill": w.Newest != nil, "recover": w.Newest != nil && (gone || s == workload.Silent),
	}
	for _, a := range actions {
		if fits[a.Name] && w.Migration == "" {
			some = append(some, a)
		}
	}
	return some
}

func start(ctx context.Context, o order) (string, error) {
	_, err := o.StartWorkload(ctx, o.name)
	return "", err
}

// These leave the way of a stop to the service's own settings.
const ownSignal, ownGrace = 0, 0

func restart(ctx context.Context, o order) (string, error) {
	_, err := o.RestartWorkload(ctx, o.name, ownGrace)
	return "", err
}

func restartSet(ctx context.Context, o order, orders orders, notes io.Writer) error {
	return orders.RestartSet(ctx, o.name, ownGrace, notes)
}

func stop(ctx context.Context, o order) (string, error) {
	_, err := o.Stop(ctx, o.name, ownSignal, ownGrace)
	return "", err
}

// protect protects a workload with its set. It refuses a protected one: the form lacks most settings, and would reset them.
func protect(ctx context.Context, o order) (string, error) {
	every, err := configs.ParseDuration(o.field("every"))
	if err != nil {
		return "", errs.New(errs.Invalid, "the time between points: %w", err)
	}
	w, err := o.Workload(ctx, o.name)
	if err != nil {
		return "", err
	}
	if w.Protection != nil {
		return "", errs.New(errs.Conflict, "%s is protected already", o.name).WithNext("drover protect %s --every %s", o.name, every)
	}
	p := api.Protection{Every: every, Copies: 1}
	if set := w.Labels[api.SetLabel]; set != "" {
		all, err := o.Workloads(ctx)
		if err != nil {
			return "", err
		}
		for _, m := range all {
			if s := m.Status.State; m.Labels[api.SetLabel] == set && m.Name != w.Name && s != workload.Exited && s != workload.Lost {
				p.With = append(p.With, m.Name)
			}
		}
	}
	_, err = o.Protect(ctx, o.name, p)
	return "", err
}

// drill returns once the drill has begun. A drill ends with its call, so that goes on after the request.
func drill(ctx context.Context, o order) (string, error) {
	begun := make(chan error, 1)
	tell := func(err error) {
		select {
		case begun <- err:
		default:
		}
	}
	go func() {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), 24*time.Hour)
		defer cancel()
		tell(o.Drill(ctx, api.DrillRequest{Workloads: []string{o.name}}, func(api.DrillProgress) error {
			tell(nil)
			return nil
		}))
	}()
	select {
	case err := <-begun:
		return "drills", err
	case <-ctx.Done():
		return "", ctx.Err()
	}
}

func recoverIt(ctx context.Context, o order) (string, error) {
	_, err := o.Recover(ctx, o.name, api.RecoverOptions{Off: o.field("off"), Reason: o.field("reason")})
	return "", err
}

// recovery is what a recovery would do. Silent is the host that has to be declared off first, or "".
type recovery struct {
	Forecasts []api.RecoverForecast
	Silent    string
}

func dryRunRecovery(ctx context.Context, o order) (*recovery, error) {
	w, err := o.Workload(ctx, o.name)
	if err != nil {
		return nil, err
	}
	r, check := &recovery{}, api.RecoverCheck{Workloads: []string{o.name}}
	if w.Status.State == workload.Silent {
		r.Silent, check.Off = w.Owner, []string{w.Owner}
	}
	r.Forecasts, err = o.CheckRecover(ctx, check)
	return r, err
}

// findings is the doctor's report on a move, or why there is none.
type findings struct {
	api.DoctorReport
	Matter, Passed []workerapi.Finding
	Err            error
}

func examine(ctx context.Context, o order) *findings {
	f := &findings{}
	if m := o.options(); m.Mode == "" && !m.ResetConnections {
		f.DoctorReport, f.Err = o.Doctor(ctx, o.name, o.target())
	} else {
		req := api.ExamineRequest{Workload: o.name, Target: o.target(), Mode: m.Mode, Spec: workload.Spec{ResetConnections: m.ResetConnections}}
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
