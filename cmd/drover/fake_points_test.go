package main

import (
	"context"
	"slices"
	"time"

	"drover/coordinator/api"
	"drover/internal/errs"
	"drover/internal/model/reason"
	"drover/internal/model/workload"
	workerapi "drover/worker/api"
)

// takePoint gives a protected workload its first restore point when it is looked at for the second time; slow never
// gets one.
func (f *fake) takePoint(name string) {
	w := f.workloads[name]
	switch {
	case w.Protection == nil || w.Newest != nil:
		return
	case name == "broken":
		w.Reasons = []reason.Reason{{Code: reason.PointsRefused,
			Text: "host alpha takes no restore points of broken: it has a terminal", Command: "start it without one"}}
	case name == "bulky":
		w.Reasons = []reason.Reason{{Code: reason.NoHostForPoints, Text: "no host can keep restore points of bulky", Command: "make room on beta"}}
	case w.Status.Points == nil:
		w.Status.Points = &workload.Points{Every: w.Protection.Every}
	case name == "slow":
		_ = f.sign("waits") // a script waits for it
	default:
		w.Status.Points = &workload.Points{Every: w.Protection.Every, Newest: longAgo} // callers still have the old value
		w.Newest = &api.NewestPoint{Time: longAgo, Epoch: 1, Hosts: []string{"beta"}}
	}
	f.workloads[name] = w
}

func (f *fake) Protect(_ context.Context, name string, p api.Protection) (api.Workload, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	w, err := f.workload(name)
	if err != nil {
		return w, err
	}
	for _, host := range p.To {
		if _, err := f.host(host); err != nil {
			return w, err
		}
		if host == w.Owner {
			return w, errs.New(errs.Refused, "no host can keep restore points of %s", name).
				WithNext("let another host join")
		}
	}
	w.Protection = &p
	f.workloads[name] = w
	return w, nil
}

func (f *fake) Unprotect(_ context.Context, name string) (api.Workload, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	w, err := f.workload(name)
	if w.Protection, w.Newest, w.Status.Points = nil, nil, nil; err == nil {
		f.workloads[name] = w
	}
	return w, err
}

// Points are one of each workload that was lost with delta, and gamma does not answer.
func (f *fake) Points(_ context.Context, name string) (api.PointList, error) {
	list := api.PointList{Points: []api.Point{}}
	if name != "" {
		if _, err := f.workload(name); err != nil {
			return list, err
		}
	}
	if name == "" || name == "lost" {
		list.Points = append(list.Points,
			api.Point{Point: workerapi.Point{Workload: "lost", Epoch: 1, Source: "delta", Time: longAgo, Bytes: 5e8,
				Dir: "/points/1"}, Host: "beta"})
		list.Unheard = []string{"gamma"}
	}
	return list, nil
}

func (f *fake) Recover(_ context.Context, name string, o api.RecoverOptions) (api.Recovered, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	var out api.Recovered
	w, err := f.workload(name)
	switch {
	case err != nil:
		return out, err
	case w.Recovery != nil:
		return api.Recovered{Workload: w, Recovery: *w.Recovery, Already: true}, nil
	case w.Status.State == workload.Running:
		return out, errs.New(errs.Conflict, "%s is running on %s: there is nothing to recover", name, w.Owner).
			WithNext("drover stop %s", name)
	case w.Status.State == workload.Silent && o.Off == "":
		return out, errs.New(errs.Refused, "%s may still run on %s", name, w.Owner).
			WithNext("drover recover %s --off %s --reason TEXT", name, w.Owner)
	case !o.Point.IsZero() && o.Point.Before(longAgo):
		return out, errs.New(errs.NotFound, "%s has no restore point that is as old", name).
			WithNext("drover list points %s", name)
	case o.To == "alpha":
		return out, errs.New(errs.Refused, "host alpha keeps no restore point of %s", name).
			WithNext("choose one that does: beta")
	}
	w.Recovery = &api.Recovery{From: w.Owner, To: "beta", Point: longAgo, Epoch: 2, Time: time.Now(),
		By: "operator:me:admin", Off: o.Off != "", Reason: o.Reason}
	w.Owner, w.Epoch, w.Status.State, w.Reasons = "beta", 2, workload.Running, []reason.Reason{}
	f.workloads[name] = w
	return api.Recovered{Workload: w, Recovery: *w.Recovery}, nil
}

// Probe fails a probe of port 1, and says nothing of slow before the call ends.
func (f *fake) Probe(ctx context.Context, name string, p api.Probing) (r workerapi.ProbeReport, err error) {
	if name == "slow" {
		_ = f.sign("probing") // a script waits for it
		<-ctx.Done()
		return r, ctx.Err()
	}
	for _, one := range p.Probes {
		if one.TCP == "1" {
			r.Error, r.Next = "tcp 1 has not passed within 6s: connection refused", "give it more time"
			r.Probes = append(r.Probes, workerapi.ProbeResult{Probe: one, Said: "connection refused"})
		}
	}
	return r, nil
}

func (f *fake) CheckRecover(_ context.Context, req api.RecoverCheck) ([]api.RecoverForecast, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	var out []api.RecoverForecast
	for _, name := range req.Workloads {
		w, err := f.workload(name)
		if err != nil {
			return nil, err
		}
		r := api.RecoverForecast{Workload: name, From: w.Owner, To: "beta", Point: longAgo, Already: w.Recovery != nil}
		if w.Status.State == workload.Silent && !slices.Contains(req.Off, w.Owner) {
			r.Error, r.Next = name+" may still run on "+w.Owner, "say so: --off "+w.Owner
		}
		out = append(out, r)
	}
	return out, nil
}
