package main

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"os"
	"sync"
	"time"

	"drover/client"
	"drover/coordinator/api"
	"drover/coordinator/plans"
	"drover/engine"
	"drover/internal/errs"
	"drover/internal/model/migration"
	"drover/internal/model/reason"
	"drover/internal/model/workload"
	"drover/internal/protocol"
	"drover/internal/rpc"
	workerapi "drover/worker/api"
)

// fake is a cluster in memory: hosts alpha, beta, a cordoned gamma and a silent delta; workloads web, broken, slow, late and an ill one on
// alpha, and lost on delta. Moving web succeeds, moving broken is rolled back, slow copies until it is aborted, late is decided before an abort comes.
type fake struct {
	api.Coordinator // refuses the calls that the fake lacks
	signs           string

	mu         sync.Mutex
	workloads  map[string]api.Workload
	hosts      map[string]api.Host
	migrations []api.Migration
	plans      map[string]api.Plan
	operators  []api.Operator
	rules      api.UnmanagedRules
	decisions  workerapi.LocalDecisions // of beta
	drills     []api.Drill              // oldest first
	aborted    chan struct{}
	watched    chan struct{} // closed when whoever watched late has seen its end
	read       int           // looks at the files of large
}

var longAgo = time.Date(2026, 1, 2, 3, 4, 5, 0, time.UTC)

func newFake(signs string) *fake {
	f := &fake{signs: signs, workloads: map[string]api.Workload{}, hosts: map[string]api.Host{}, plans: map[string]api.Plan{}, aborted: make(chan struct{}), watched: make(chan struct{})}
	f.Coordinator = api.NewClient(&http.Client{Transport: rpc.Refusing{Err: errs.New(errs.Unavailable, "the fake lacks this call")}})
	for i, name := range []string{"alpha", "beta", "gamma"} {
		f.hosts[name] = api.Host{
			Name: name, Address: fmt.Sprintf("10.0.0.%d:7202", i+1), State: "up", Cordoned: name == "gamma", Joined: longAgo, LastSeen: time.Now(),
			Facts: workerapi.HostFacts{Name: name, CPUs: 4, CertificateUntil: time.Now().Add(time.Duration(i*i*5-1)*time.Hour + time.Minute/2), // alpha's have expired, gamma's are good
				Tracker: "hash", MemoryTotal: 8e9, MemoryFree: 6e9, Engine: engine.Features{Engine: "criu", Version: "4.2.1", Kernel: "6.12.0", SoftDirty: true}},
		}
	}
	beta := f.hosts["beta"]
	beta.Facts.Tracker, beta.Facts.KernelLacks = "softdirty", []workerapi.KernelFeature{{Name: "tcx", Since: "6.6", Cost: "a filter"}}
	f.hosts["beta"] = beta
	f.explain()
	for _, name := range []string{"web", "broken", "slow", "late", "large"} {
		f.put(workload.Spec{Name: name, Kind: workload.Run, Command: []string{"serve", "a b"}, Address: "10.0.0.50/24"}, "alpha")
	}
	return f
}

// explain adds what is not as it should be, with the reasons.
func (f *fake) explain() {
	since := time.Now().Add(-150 * time.Second)
	gamma := f.hosts["gamma"]
	gamma.Reasons = []reason.Reason{{Code: reason.HostCordoned, Text: "host gamma is cordoned", Since: longAgo, Command: "drover uncordon gamma"}}
	f.hosts["gamma"] = gamma
	silent := reason.Reason{Code: reason.HostSilent, Text: "host delta has not been heard of", Since: since, Command: "see that its worker runs"}
	f.hosts["delta"] = api.Host{Name: "delta", Address: "10.0.0.4:7202", State: "silent", Joined: longAgo, LastSeen: since, Reasons: []reason.Reason{silent}}
	lost := f.put(workload.Spec{Name: "lost", Kind: workload.Run, Command: []string{"serve"}}, "delta")
	lost.Status.State, lost.Reasons = workload.Silent, []reason.Reason{silent}
	f.workloads["lost"] = lost
	burnt := f.put(workload.Spec{Name: "burnt", Kind: workload.Run, Command: []string{"serve"}}, "epsilon")
	burnt.Status.State, burnt.Reasons = workload.Lost, []reason.Reason{{Code: reason.WorkloadLost, Text: "burnt went down with host epsilon", Since: since, Command: "drover rm burnt forgets it"}}
	f.workloads["burnt"] = burnt
	f.plans["drain-delta"] = api.Plan{Spec: api.PlanSpec{Name: "drain-delta", Drain: "delta"}, State: api.PlanFailed, Ended: longAgo, Reasons: []reason.Reason{silent}}
	ill := f.put(workload.Spec{Name: "ill", Kind: workload.Run, Command: []string{"serve"}}, "alpha")
	ill.Status.Trouble = "its keeper does not answer"
	ill.Reasons = []reason.Reason{{Code: reason.WorkloadTrouble, Text: "alpha: its keeper does not answer", Since: since}}
	f.workloads["ill"] = ill
}

func (f *fake) put(spec workload.Spec, host string) api.Workload {
	w := api.Workload{
		Name: spec.Name, Spec: spec, Owner: host, Epoch: 1, Created: longAgo,
		Status: workload.Status{Name: spec.Name, Spec: spec, Epoch: 1, State: workload.Running, Pid: 4711, Processes: 2, Threads: 5, RSS: 123456789, Started: longAgo},
	}
	f.workloads[spec.Name] = w
	return w
}

// sign lets a script wait until something has happened.
func (f *fake) sign(name string) error { return os.WriteFile(f.signs+"/"+name, nil, 0o600) }

// held waits until a script has removed a file. It returns at once if there is none.
func (f *fake) held(ctx context.Context, name string) error {
	poll := time.NewTicker(5 * time.Millisecond)
	defer poll.Stop()
	for {
		if _, err := os.Stat(f.signs + "/" + name); os.IsNotExist(err) {
			return nil
		}
		select {
		case <-poll.C:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

func (f *fake) workload(name string) (api.Workload, error) {
	w, ok := f.workloads[name]
	if !ok {
		return w, errs.New(errs.NotFound, "no service is called %q", name).WithNext("drover list")
	}
	return w, nil
}

func (f *fake) host(name string) (api.Host, error) {
	h, ok := f.hosts[name]
	if !ok {
		return h, errs.New(errs.NotFound, "no host is called %q", name).WithCode(errs.NoSuchHost).WithNext("drover list hosts")
	}
	return h, nil
}

func (f *fake) Cluster(context.Context) (api.ClusterStatus, error) {
	return api.ClusterStatus{Name: "test", Leader: "c1", Term: 3, Index: 42, Coordinators: []api.CoordinatorState{
		{Name: "c1", Address: "10.0.0.1:7201", Leader: true, Healthy: true, Reads: protocol.Current},
		{Name: "c2", Address: "10.0.0.2:7201", Reads: protocol.Previous, CertificateUntil: time.Now().Add(3*time.Hour + time.Minute/2)},
	}, Reasons: []reason.Reason{{Code: reason.OlderRelease, Text: "c2: an older release than the others'"}, {Code: reason.HostSilent, Text: "host delta has not been heard of"}}}, nil
}

func (f *fake) RotateKeys(ctx context.Context, step string, force bool) (api.ClusterStatus, error) {
	status, err := f.Cluster(ctx)
	status.Keys = []api.ClusterKey{
		{Key: "ssh-ed25519 OLD", Fingerprint: "SHA256:old", Signs: step == api.KeyBegin},
		{Key: "ssh-ed25519 NEW", Fingerprint: "SHA256:new", Signs: step != api.KeyBegin},
	}
	if step == api.KeyRetire && !force {
		return status, errs.New(errs.Conflict, "not every member is ready: host gamma").WithNext("wait for them")
	}
	if step == api.KeySwitch {
		status.Keys[0].Waiting = []string{"host gamma"}
	}
	return status, err
}

func (f *fake) RemoveCoordinator(ctx context.Context, name string) (api.ClusterStatus, error) {
	st, err := f.Cluster(ctx)
	switch name {
	case "c2":
		st.Coordinators, st.Reasons = st.Coordinators[:1], nil
	case "c1":
		err = errs.New(errs.Conflict, "without c1 there are 1 coordinators, and only 0 of them answer").WithNext("drover status")
	default:
		err = errs.New(errs.NotFound, "no coordinator is called %q", name).WithNext("drover status lists them")
	}
	return st, err
}

func (f *fake) Hosts(context.Context) ([]api.Host, error) {
	return []api.Host{f.hosts["alpha"], f.hosts["beta"], f.hosts["gamma"], f.hosts["delta"]}, nil
}

func (f *fake) Workloads(context.Context) ([]api.Workload, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	return []api.Workload{f.workloads["broken"], f.workloads["burnt"], f.workloads["large"], f.workloads["late"], f.workloads["lost"], f.workloads["slow"], f.workloads["web"]}, nil
}

func (f *fake) Workload(_ context.Context, name string) (api.Workload, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.takePoint(name)
	return f.workload(name)
}

func (f *fake) Run(_ context.Context, req api.RunRequest) (api.Workload, error) {
	if req.Host == "" {
		req.Host = "alpha"
	}
	if _, err := f.host(req.Host); err != nil {
		return api.Workload{}, err
	}
	if w, err := f.workload(req.Spec.Name); err == nil {
		return w, errs.New(errs.Conflict, "a service called %s exists already, on %s", w.Name, w.Owner)
	}
	return f.put(req.Spec, req.Host), nil
}

func (f *fake) Stop(_ context.Context, name string, signal int, grace time.Duration) (api.Workload, error) {
	w, err := f.workload(name)
	w.Status.State, w.Status.Signal = workload.Exited, signal
	return w, err
}

func (f *fake) Remove(_ context.Context, name string, o api.RemoveOptions) (api.Removal, error) {
	var stays api.Removal
	if _, err := f.workload(name); err != nil {
		return stays, err
	}
	if o.Host != "" {
		_, err := f.host(o.Host)
		return stays, err
	}
	if !o.Force {
		return stays, errs.New(errs.Conflict, "%s still runs on alpha", name).WithNext("drover stop %s, or --force", name)
	}
	stays.Files = []api.Directory{{Host: "beta", Path: "/srv/web"}, {Host: "alpha", Path: "/srv/web"}}
	stays.Unheard = []string{"gamma"}
	return stays, nil
}

func (f *fake) Continue(_ context.Context, name string, o api.ContinueOptions) (api.Workload, error) {
	w, err := f.workload(name)
	switch {
	case err != nil:
		return w, err
	case o.Host != "" && o.Host != w.Owner && !o.Force:
		return w, errs.New(errs.Refused, "%s is on %s", name, w.Owner).WithNext("drover stop %s", name)
	case o.Host != "" && o.Host != w.Owner && o.Off != w.Owner:
		return w, errs.New(errs.Refused, "%s may still run on %s", name, w.Owner).WithNext("--off %s", w.Owner)
	case o.Host != "":
		w.Owner, w.Copies = o.Host, []api.Copy{{Host: w.Owner, State: workload.Fenced, Epoch: 1}}
	}
	return w, nil
}

func (f *fake) Logs(_ context.Context, name string, opts workerapi.LogOptions, w io.Writer) error {
	if _, err := f.workload(name); err != nil {
		return err
	}
	_, err := io.WriteString(w, "first line\nsecond line\n")
	return err
}

func (f *fake) Checkpoint(_ context.Context, name, dir string, final migration.FinalState) (workerapi.CheckpointReport, error) {
	_, err := f.workload(name)
	return workerapi.CheckpointReport{Dir: dir, Bytes: 1 << 20, Final: final, Digest: "abcd"}, err
}

func (f *fake) Doctor(_ context.Context, name, target string) (api.DoctorReport, error) {
	w, err := f.workload(name)
	if err != nil {
		return api.DoctorReport{}, err
	}
	if _, err := f.host(target); err != nil {
		return api.DoctorReport{}, err
	}
	r := api.DoctorReport{Workload: name, Source: w.Owner, Target: target, Verdict: workerapi.Go, Findings: []workerapi.Finding{
		{Check: "cpu", Host: target, Verdict: workerapi.Go, Detail: "has every feature"},
		{Check: workerapi.CheckPause, Host: w.Owner, Verdict: workerapi.Go, Detail: "tracker hash: slow"},
	}}
	if f.mustRead(name) {
		r.Verdict = workerapi.NoGo
		r.Findings = append(r.Findings, workerapi.Finding{Check: "files", Host: target, Verdict: workerapi.NoGo, Grade: workerapi.Unfinished, Detail: "20 GiB are to be read"})
	}
	if name == "broken" {
		r.Verdict = workerapi.NoGo
		r.Findings = append(r.Findings, workerapi.Finding{Check: "ports", Host: target, Verdict: workerapi.NoGo, Detail: "port 6379 is taken", Mend: "stop who has it"})
	}
	return r, nil
}

// mustRead says whether a workload's files are not read yet: those of large are after two looks.
func (f *fake) mustRead(name string) bool {
	if name == "large" {
		f.read++
	}
	return name == "large" && f.read <= 2
}

func (f *fake) Apply(_ context.Context, spec api.PlanSpec) (api.Plan, error) {
	p := api.Plan{Spec: spec, State: api.PlanDone, Created: longAgo, Started: longAgo, Ended: longAgo}
	for _, item := range spec.Migrations {
		w, err := f.workload(item.Workload)
		if err != nil {
			return p, err
		}
		r := api.PlanResult{PlanItem: item, From: w.Owner, State: "moved", Migration: migration.ID("m1-" + w.Name)}
		if w.Name == "broken" {
			r.State, r.Reason, p.State = "failed", "port 6379 is taken on beta", api.PlanFailed
			r.Reasons = []reason.Reason{{Code: reason.DoctorRefuses, Text: r.Reason}}
		}
		p.Items = append(p.Items, r)
	}
	if spec.DryRun {
		return p, plans.Validate(spec)
	}
	begins := api.Plan{Spec: spec, State: api.PlanScheduled, Created: longAgo, NextRun: longAgo}
	if spec.StartAt.After(time.Now()) {
		begins.NextRun = spec.StartAt
		p = begins
	}
	f.plans[spec.Name] = p
	return begins, nil
}

func (f *fake) Plan(_ context.Context, name string) (api.Plan, error) {
	if p := busy(); name == p.Spec.Name {
		return p, nil
	}
	p, ok := f.plans[name]
	if !ok {
		return p, errs.New(errs.NotFound, "no plan is called %q", name).WithNext("drover list plans")
	}
	return p, nil
}

func (f *fake) WatchPlan(ctx context.Context, name string, tell func(api.Plan) error) error {
	p, err := f.Plan(ctx, name)
	if err != nil {
		return err
	}
	return tell(p)
}

func (f *fake) RemoveHost(_ context.Context, name string, o api.RemoveHostOptions) (api.HostRemoval, error) {
	switch h, err := f.host(name); {
	case err != nil:
		return api.HostRemoval{}, err
	case !o.Off && name != "gamma":
		return api.HostRemoval{}, errs.New(errs.Conflict, "host %s still has 1 services", name).WithNext("drover rm host/%s --off", name)
	case o.Off && h.State == "up":
		return api.HostRemoval{}, errs.New(errs.Refused, "host %s answers: it is not off", name)
	case o.Off:
		return api.HostRemoval{Lost: []string{"lost"}}, nil
	}
	return api.HostRemoval{Local: &api.LocalSummary{Host: name, Left: api.LocalAmount{Items: 2, Bytes: 3e6}}}, nil
}

func (f *fake) Cordon(_ context.Context, name string, on bool) (api.Host, error) {
	h, err := f.host(name)
	h.Cordoned = on
	return h, err
}

func (f *fake) Drain(_ context.Context, req api.DrainRequest) (api.DrainReport, error) {
	if _, err := f.host(req.Host); err != nil {
		return api.DrainReport{}, err
	}
	if req.Host == "delta" {
		return api.DrainReport{Host: req.Host, Plan: "drain-delta", Reasons: f.hosts["delta"].Reasons}, nil
	}
	return api.DrainReport{Host: req.Host, Plan: "drain-" + req.Host, Items: []api.PlanResult{
		{PlanItem: api.PlanItem{Workload: "web", To: "beta"}, From: req.Host, State: "waiting"},
		{PlanItem: api.PlanItem{Workload: "broken"}, From: req.Host, State: "skipped", Reason: "port 6379 is taken everywhere"},
	}}, nil
}

func (f *fake) NewToken(_ context.Context, role string, ttl time.Duration) (api.Token, error) {
	return api.Token{Token: "drover1.TEST", Role: role, Expires: time.Now().Add(ttl)}, nil
}

func (f *fake) SetOperator(_ context.Context, op api.Operator) error {
	f.operators = append(f.operators, op)
	return nil
}

func (f *fake) Operators(context.Context) ([]api.Operator, error) { return f.operators, nil }

// clusterOf returns a connection to first, whose search for another coordinator finds next.
func clusterOf(first, next api.Coordinator) *cluster {
	finder := client.NewFinder([]string{"ceres"}, func(string) api.Coordinator { return next })
	return &cluster{Client: &client.Client{Coordinator: first, Finder: finder}}
}
