package main

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"drover/coordinator/api"
	"drover/internal/errs"
	"drover/internal/model/workload"
	workerapi "drover/worker/api"
)

// changeWorkload calls change with a workload that is not lost, and keeps the result unless that fails.
func (f *fake) changeWorkload(name string, change func(*api.Workload) error) (api.Workload, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	w, err := f.workload(name)
	if err == nil && w.Migration != "" {
		err = errs.New(errs.Conflict, "%s is being moved", name).WithNext("drover watch %s", name)
	}
	if err == nil {
		err = change(&w)
	}
	if err == nil {
		f.workloads[name] = w
	}
	return w, err
}

func endTree(w *api.Workload, end workload.End) {
	end.At = longAgo
	w.Status.State, w.Status.End = workload.Exited, &end
}

func startTree(w *api.Workload) {
	if w.Status.State == workload.Exited {
		w.Restarts++
		w.Status.State, w.Status.End, w.Status.Last = workload.Running, nil, w.Status.End
	}
}

func (f *fake) StartWorkload(_ context.Context, name string) (api.Workload, error) {
	return f.changeWorkload(name, func(w *api.Workload) error { startTree(w); return nil })
}

func (f *fake) RestartWorkload(_ context.Context, name string, grace time.Duration) (api.Workload, error) {
	return f.changeWorkload(name, func(w *api.Workload) error {
		endTree(w, workload.End{Cause: workload.Restarted, By: "me", Detail: "grace " + grace.String()})
		startTree(w)
		return nil
	})
}

// UpdateWorkload waits for ctrl-C if the new command is hang.
func (f *fake) UpdateWorkload(ctx context.Context, name string, req api.UpdateRequest) (out api.Updated, err error) {
	if slices.Equal(req.Spec.Command, []string{"hang"}) {
		_ = f.sign("updating") // a script waits for it
		<-ctx.Done()
		return out, ctx.Err()
	}
	out.Workload, err = f.changeWorkload(name, func(w *api.Workload) error {
		next, restart, err := w.Spec.Updated(req.Spec)
		out.Changed, out.Restarted = !next.Equal(w.Spec), restart && w.Status.State == workload.Running
		if req.DryRun {
			return err
		}
		if w.Spec = next; out.Restarted {
			endTree(w, workload.End{Cause: workload.Restarted, By: "me"})
			startTree(w)
		}
		return err
	})
	return out, err
}

func (f *fake) Release(_ context.Context, name string) (api.Removal, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	w, err := f.workload(name)
	if err == nil && w.Spec.Kind != workload.Adopt {
		return api.Removal{}, errs.New(errs.Refused, "%s was not adopted", name)
	}
	delete(f.workloads, name)
	return api.Removal{Unit: w.Spec.Find.Unit}, err
}

// handingBack adds HandBack to any fake.
type handingBack struct{ api.Calls }

func (f handingBack) HandBack(ctx context.Context, name string, req api.HandBackRequest) (api.HandedBack, error) {
	w, err := f.Workload(ctx, name)
	if err == nil && w.Spec.Kind != workload.Adopt {
		return api.HandedBack{}, errs.New(errs.Refused, "%s was not adopted", name).WithNext("drover stop %s", name)
	}
	if !req.DryRun {
		_, err = f.Release(ctx, name)
	}
	older := []api.Directory{{Host: "beta", Path: "/var/lib/" + name, Older: true}}
	return api.HandedBack{Removal: api.Removal{Unit: w.Spec.Find.Unit, Files: older}, Former: []string{"beta"}}, err
}

func (f *fake) Rearm(_ context.Context, host string, req workerapi.RearmRequest) (workerapi.Disarmed, error) {
	if _, err := f.host(host); err != nil || host != "alpha" {
		return workerapi.Disarmed{Unit: req.Unit, Rearmed: true}, err
	}
	return workerapi.Disarmed{Unit: req.Unit, Workload: "db", Since: longAgo, Rearmed: req.Confirm,
		Data: []workerapi.DataSeen{{Path: "/var/lib/db", Changed: longAgo.Add(-time.Hour)}, {Path: "/var/log/db"}}}, nil
}

// Examine refuses a tree without volumes.
func (f *fake) Examine(_ context.Context, req api.ExamineRequest) (api.DoctorReport, error) {
	r := api.DoctorReport{Workload: req.Spec.Name, Source: req.Host, Target: req.Target, Verdict: workerapi.Go}
	if req.Set != nil {
		r.Findings = []workerapi.Finding{{Check: "set", Verdict: workerapi.Go, Detail: fmt.Sprintf("%s: %+v", req.Workload, *req.Set)}}
	} else if len(req.Spec.Volumes) == 0 {
		r.Verdict = workerapi.NoGo
		r.Findings = []workerapi.Finding{{Check: "files", Verdict: workerapi.NoGo, Detail: "it writes", Mend: req.Spec.AgainWith([]string{"/data"})}}
	}
	_, err := f.host(req.Target)
	return r, err
}

// keeping is a fake that starts without workloads, and keeps all that it is told about workloads and groups.
type keeping struct {
	*fake
	rules map[string]api.GroupRules
}

func newKeeping(signs string) keeping {
	k := keeping{newFake(signs), map[string]api.GroupRules{}}
	clear(k.workloads)
	return k
}

func (k keeping) Workloads(context.Context) ([]api.Workload, error) {
	k.mu.Lock()
	defer k.mu.Unlock()
	return slices.SortedFunc(maps.Values(k.workloads), func(a, b api.Workload) int { return strings.Compare(a.Name, b.Name) }), nil
}

// Run refuses cordoned hosts, and the name left without Fresh.
func (k keeping) Run(ctx context.Context, req api.RunRequest) (api.Workload, error) {
	k.mu.Lock()
	defer k.mu.Unlock()
	switch {
	case k.hosts[req.Host].Cordoned:
		return api.Workload{}, errs.New(errs.Refused, "host %s is cordoned", req.Host)
	case req.Spec.Name == "left" && !req.Fresh:
		return api.Workload{}, errs.New(errs.Refused, "the files of left are on beta").WithNext("--host beta")
	}
	w, err := k.fake.Run(ctx, req)
	if err == nil {
		w.Labels, w.Group = req.Labels, req.Group
		k.workloads[w.Name] = w
	}
	return w, err
}

func (k keeping) Stop(_ context.Context, name string, _ int, _ time.Duration) (api.Workload, error) {
	return k.changeWorkload(name, func(w *api.Workload) error {
		endTree(w, workload.End{Cause: workload.StoppedBy, By: "operator:me:admin"})
		return nil
	})
}

func (k keeping) Groups(context.Context) (all []api.WorkloadGroup, _ error) {
	k.mu.Lock()
	defer k.mu.Unlock()
	for _, name := range slices.Sorted(maps.Keys(k.rules)) {
		all = append(all, api.WorkloadGroup{Name: name, GroupRules: k.rules[name]})
	}
	return all, nil
}

func (k keeping) SetGroup(ctx context.Context, c api.GroupChange) (api.WorkloadGroup, error) {
	k.mu.Lock()
	defer k.mu.Unlock()
	g, _ := k.fake.SetGroup(ctx, c)
	if c.Apart != nil || c.Moving != nil {
		k.rules[c.Name] = g.GroupRules
	}
	for _, name := range slices.Concat(c.Remove, c.Add) {
		w := k.workloads[name]
		if w.Group != "" && w.Group != c.Name {
			return g, errs.New(errs.Conflict, "%s is in group %s", name, w.Group)
		}
		if w.Group = ""; slices.Contains(c.Add, name) {
			w.Group = c.Name
		}
		k.workloads[name] = w
	}
	return g, nil
}

// CheckSpare takes no address for a host's own, unless a spare is given.
func (handingBack) CheckSpare(_ context.Context, _ string, req workerapi.SpareRequest) (workerapi.SpareReport, error) {
	return workerapi.SpareReport{Own: req.Spare.IsValid()}, nil
}

func (handingBack) TakeSpare(context.Context, string, workerapi.SpareRequest) error   { return nil }
func (handingBack) ReturnSpare(context.Context, string, workerapi.SpareRequest) error { return nil }
