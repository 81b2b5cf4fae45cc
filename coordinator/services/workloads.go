// Package services starts, stops, restores, continues and removes workloads, and follows their logs. It owns the claims
// that keep two orders from starting one workload. Heartbeats call SettleStarts. Start with Services, then starts.go,
// which every start of a tree goes through.
//
// It also prepares hosts for services (prepare*.go), and compares their local files (local*.go).
package services

import (
	"cmp"
	"context"
	"sync"
	"time"

	"drover/coordinator/api"
	"drover/coordinator/fleet"
	"drover/coordinator/node"
	"drover/coordinator/record"
	"drover/coordinator/status"
	"drover/internal/errs"
	"drover/internal/model/migration"
	"drover/internal/model/workload"
	workerapi "drover/worker/api"
)

// Services gives a leader's orders about single workloads.
type Services struct {
	// RefuseOnlyCopies returns an error if something would be lost with a host. Set it before the first call.
	RefuseOnlyCopies func(ctx context.Context, host string) (api.LocalSummary, error)
	// SuggestHost is plans.Plans.SuggestHost. Set it before the first call.
	SuggestHost func(w api.Workload, refused map[string]string) (host, whyNot string)

	node   *node.Node
	fleet  *fleet.Fleet
	status *status.Status

	starts     node.Claims   // see Starting
	admissions node.Claims   // see Admitting
	stops      node.Claims   // see stopping
	revising   node.Claims   // workloads whose hosts are being given newer settings
	placements chan struct{} // see placing

	removingHost chan struct{} // full while a host is checked and removed
}

// New returns the Services for a new leadership term.
func New(n *node.Node, f *fleet.Fleet, v *status.Status) *Services {
	l := &Services{node: n, fleet: f, status: v, placements: make(chan struct{}, 1), removingHost: make(chan struct{}, 1)}
	v.IsBusy = l.starts.Taken
	return l
}

// Start first records the workload, which reserves its name and owner, and then tells the host to start it.
func (l *Services) Start(ctx context.Context, req api.RunRequest) (api.Workload, error) {
	was, err := l.node.Workload(req.Spec.Name)
	req.Spec = req.Spec.Addressed(was.Spec)
	if req.Spec.Revision = was.Spec.Revision; err == nil && !req.Spec.Same(was.Spec) { // it replaces a lost one, whose points stay
		req.Spec.Revision++
	}
	if err := req.Spec.Validate(); err != nil {
		return api.Workload{}, err
	}
	if err == nil && was.Taken() != nil { // report this before any problem with req.Host
		return api.Workload{}, was.Taken()
	}
	if req.Host, err = l.byItsFiles(ctx, req); err != nil {
		return api.Workload{}, err
	}
	if l.lostAsIs(req) {
		return l.StartWorkload(ctx, req.Spec.Name)
	}
	placed := l.placing(req)
	defer placed()
	if req.Host == "" {
		if !req.Spec.Traits().Sandboxed {
			return api.Workload{}, errs.New(errs.Invalid, "service %s is adopted: say on which host it is", req.Spec.Name).WithNext("--host HOST")
		}
		if req.Host, err = l.place(req); err != nil {
			return api.Workload{}, err
		}
	}
	if err := l.mayAccept(req.Spec); err != nil {
		return api.Workload{}, err
	}
	// What is adopted runs there already, and a drain may be waiting for that.
	if err := l.node.RefuseCordoned(req.Host); err != nil && req.Spec.Traits().Sandboxed {
		return api.Workload{}, err
	}
	if _, err := l.fleet.Awake(req.Host); err != nil {
		return api.Workload{}, err
	}
	release, err := l.Starting(req.Spec.Name)
	if err != nil {
		return api.Workload{}, err
	}
	defer release()
	if w, err := l.node.Workload(req.Spec.Name); err == nil && w.Life == record.Lost { // it is started anew
		if err := l.NoOther(ctx, w, req.Host); err != nil {
			return api.Workload{}, err
		}
		if err := l.Relinquish(ctx, w, req.Host, false); err != nil {
			return api.Workload{}, err
		}
	}
	free, err := l.giveAddress(&req.Spec)
	if err != nil {
		return api.Workload{}, err
	}
	defer free()
	w, err := l.Give(ctx, req.Spec.Name, record.WorkloadAdd{Spec: req.Spec, Owner: req.Host, Labels: req.Labels, Group: req.Group, Rank: req.Rank})
	placed()
	if err != nil {
		return api.Workload{}, err
	}
	return l.Order(ctx, w, "start", func(host workerapi.Calls) (workload.Status, error) { return host.Start(ctx, req.Spec, w.Epoch) })
}

// Current is like status.Status.Workload, but first asks the owner for the workload's current status. Use it for the
// reply to an order.
func (l *Services) Current(ctx context.Context, name string) (api.Workload, error) {
	w, err := l.node.Workload(name)
	if err != nil {
		return api.Workload{}, err
	}
	answered := l.fleet.Refresh(ctx, w.Owner, name)
	out := l.status.WorkloadShown(w, l.status.FailedDrills(), time.Now())
	if st, ok := l.fleet.Status(w.Owner, name); answered && ok && st.Epoch == w.Epoch {
		if known := out.Status.Last; st.Last.Same(known) {
			st.Last = known // only the record knows who has ended it
		}
		out.Status = st // with the spec as its host has understood it
	}
	return status.Redacted(ctx, out), nil
}

// owner returns a workload and its host's worker. It refuses a workload that is being migrated.
func (l *Services) owner(name, what string) (record.Workload, workerapi.Calls, error) {
	w, err := l.node.Workload(name)
	if err != nil {
		return w, nil, err
	}
	if w.Migration != "" {
		return w, nil, errs.New(errs.Conflict, "cannot %s %s while migration %s moves it", what, name, w.Migration).
			WithNext("wait for it, or drover abort %s", w.Migration)
	}
	h, err := l.node.Host(w.Owner)
	switch {
	case err != nil && w.Life == record.Lost && w.End == nil:
		why := status.Lost(w)
		return w, nil, errs.New(errs.Conflict, "cannot %s %s: %s", what, name, why.Text).WithNext("%s", why.Command)
	case err != nil && w.Ended():
		return w, nil, errs.New(errs.Conflict, "cannot %s %s: its host %s was removed from the cluster", what, name, w.Owner).
			WithNext("%s", l.status.WithoutFiles(w))
	case err != nil:
		return w, nil, err
	}
	return w, l.fleet.Worker(h), nil
}

// Stop ends the tree and records that it has ended.
func (l *Services) Stop(ctx context.Context, name string, signal int, grace time.Duration) (api.Workload, error) {
	release, err := l.stopping(name)
	if err != nil {
		return api.Workload{}, err
	}
	defer release()
	w, host, err := l.owner(name, "stop")
	if err != nil {
		return api.Workload{}, err
	}
	st, err := host.Stop(ctx, name, signal, grace)
	if err != nil {
		return api.Workload{}, failedOn("stop", w, err).WithNext("%s", cmp.Or(errs.NextOf(err), fleet.SeeWorker))
	}
	l.fleet.Note(w.Owner, st)
	if st.End != nil && st.End.Cause == workload.StoppedBy && st.End.By == "" && !(st.End.Same(w.End) && w.End.By != "") {
		end := *st.End
		end.By, st.End = node.By(ctx), &end
	}
	if fleet.Ended(st.State) && (!w.Ended() || st.End != nil) { // also if the host has lost it, or missed its newest epoch
		if err := l.node.Record(ctx, Ended(w, st)); err != nil {
			return api.Workload{}, err
		}
	}
	out, err := l.status.Workload(ctx, name)
	out.Status = st
	return out, err
}

// Checkpoint writes an image on the owner's disk.
func (l *Services) Checkpoint(ctx context.Context, name, dir string, final migration.FinalState) (workerapi.CheckpointReport, error) {
	if resolved, _ := final.Resolve(migration.OpSnapshotDump); resolved == migration.Dead {
		release, err := l.stopping(name)
		if err != nil {
			return workerapi.CheckpointReport{}, err
		}
		defer release()
	}
	w, host, err := l.owner(name, "checkpoint")
	if err != nil {
		return workerapi.CheckpointReport{}, err
	}
	if _, err := final.Resolve(migration.OpSnapshotDump); err != nil {
		return workerapi.CheckpointReport{}, err
	}
	report, err := host.Checkpoint(ctx, name, dir, final)
	l.fleet.RefreshHosts(ctx, name, w.Owner) // also after a failure: a heartbeat may have seen the tree held
	if err != nil {
		return report, failedOn("checkpoint", w, err)
	}
	if report.Final == migration.Dead {
		end := workload.End{Cause: workload.StoppedBy, At: time.Now().UTC(), By: node.By(ctx), Detail: "after a checkpoint"}
		err = l.node.Record(ctx, record.WorkloadExited{Name: name, Epoch: w.Epoch, At: end.At, End: &end})
	}
	return report, err
}

// Restore gives the workload to host at a new epoch, so that no older copy may run, and restores it there. If the host
// refuses, the previous owner gets it back.
func (l *Services) Restore(ctx context.Context, name, host, dir string, final migration.FinalState) (api.Workload, error) {
	if _, err := final.Resolve(migration.OpRestore); err != nil {
		return api.Workload{}, err
	}
	if _, err := l.fleet.Awake(host); err != nil {
		return api.Workload{}, err
	}
	release, err := l.Starting(name)
	if err != nil {
		return api.Workload{}, err
	}
	defer release()
	var change record.Change = record.WorkloadAdd{Spec: workload.Spec{Name: name}, Owner: host}
	if w, err := l.node.Workload(name); err == nil {
		if err := l.NoOther(ctx, w, host); err != nil {
			return api.Workload{}, err
		}
		if err := l.Relinquish(ctx, w, host, false); err != nil {
			return api.Workload{}, err
		}
		change = record.WorkloadRaise{Name: name, Epoch: w.Epoch, Owner: host}
		free, err := l.ClaimAddress(w.Spec)
		if err != nil {
			return api.Workload{}, err
		}
		defer free()
	}
	w, err := l.Give(ctx, name, change)
	if err != nil {
		return api.Workload{}, err
	}
	return l.Order(ctx, w, "restore", func(host workerapi.Calls) (workload.Status, error) {
		return host.Restore(ctx, name, dir, final, w.Epoch, w.PointsKey)
	})
}

// place returns the host for a workload that is to be started.
func (l *Services) place(req api.RunRequest) (string, error) {
	host, not := l.SuggestHost(api.Workload{Name: req.Spec.Name, Group: req.Group}, nil)
	if host == "" {
		return "", errs.New(errs.Refused, "no host can take %s: %s", req.Spec.Name, not).WithNext("name one with --host")
	}
	return host, nil
}

// placing serializes the placement of group members, so that each decision sees the previous one. The caller calls done
// when the workload is recorded; further calls have no effect.
func (l *Services) placing(req api.RunRequest) (done func()) {
	if req.Group == "" || req.Host != "" {
		return func() {}
	}
	l.placements <- struct{}{}
	return sync.OnceFunc(func() { <-l.placements })
}
