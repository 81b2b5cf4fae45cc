package coordinator

import (
	"context"
	"time"

	"drover/coordinator/api"
	"drover/coordinator/record"
	"drover/internal/errs"
	"drover/internal/migration"
	"drover/internal/workload"
	workerapi "drover/worker/api"
)

// run first records the workload, which reserves its name and owner, and then tells the host to start it.
func (c *Coordinator) run(ctx context.Context, req api.RunRequest) (api.Workload, error) {
	l, err := c.leading()
	if err != nil {
		return api.Workload{}, err
	}
	if err := req.Spec.Validate(); err != nil {
		return api.Workload{}, err
	}
	placed := l.placing(req)
	defer placed()
	if req.Host == "" {
		if !req.Spec.Traits().Sandboxed {
			return api.Workload{}, errs.New(errs.Invalid, "workload %s is adopted: say on which host it is", req.Spec.Name).WithNext("--host HOST")
		}
		if req.Host, err = c.place(l, req); err != nil {
			return api.Workload{}, err
		}
	}
	if err := c.refuseCordoned(req.Host); err != nil {
		return api.Workload{}, err
	}
	if _, err := c.awake(l, req.Host); err != nil {
		return api.Workload{}, err
	}
	release, err := l.starting(req.Spec.Name)
	if err != nil {
		return api.Workload{}, err
	}
	defer release()
	if w, err := c.workloadRecord(req.Spec.Name); err == nil && w.Life == record.Lost { // it is started anew
		if err := c.noOther(ctx, l, w, req.Host); err != nil {
			return api.Workload{}, err
		}
	}
	free, err := c.claimAddress(l, req.Spec)
	if err != nil {
		return api.Workload{}, err
	}
	defer free()
	w, err := c.give(ctx, req.Spec.Name, record.WorkloadAdd{Spec: req.Spec, Owner: req.Host, Labels: req.Labels, Group: req.Group})
	placed()
	if err != nil {
		return api.Workload{}, err
	}
	return c.order(ctx, l, w, "start", func(host workerapi.Worker) (workload.Status, error) { return host.Start(ctx, req.Spec, w.Epoch) })
}

// unsure reports whether a failed call may have taken effect.
func unsure(err error) bool {
	k := errs.KindOf(err)
	return k == errs.Unavailable || k == errs.Timeout || k == errs.Aborted
}

// current returns a workload as Workload does, once its host has been asked how it is. Use it for the reply to an order.
func (c *Coordinator) current(ctx context.Context, l *lead, name string) (api.Workload, error) {
	w, err := c.workloadRecord(name)
	if err != nil {
		return api.Workload{}, err
	}
	answered := refresh(ctx, c, l, w.Owner, name)
	out := l.workloadShown(w, c.failedDrills(), time.Now())
	if st, ok := l.presence.status(w.Owner, name); answered && ok && st.Epoch == w.Epoch {
		out.Status = st // with the spec as its host has understood it
	}
	return seenBy(ctx, out), nil
}

// owner returns a workload and its host's worker. It refuses a workload that is being migrated.
func (c *Coordinator) owner(name, what string) (record.Workload, workerapi.Worker, error) {
	if _, err := c.leading(); err != nil {
		return record.Workload{}, nil, err
	}
	w, err := c.workloadRecord(name)
	if err != nil {
		return w, nil, err
	}
	if w.Migration != "" {
		return w, nil, errs.New(errs.Conflict, "cannot %s %s while migration %s moves it", what, name, w.Migration).
			WithNext("wait for it, or drover abort %s", w.Migration)
	}
	h, err := c.hostRecord(w.Owner)
	switch {
	case err != nil && w.Life == record.Lost:
		why := lost(w)
		return w, nil, errs.New(errs.Conflict, "cannot %s %s: %s", what, name, why.Text).WithNext("%s", why.Command)
	case err != nil:
		return w, nil, err
	}
	return w, c.worker(h), nil
}

// Stop ends the tree and records that it has ended.
func (c *Coordinator) Stop(ctx context.Context, name string, signal int, grace time.Duration) (api.Workload, error) {
	w, host, err := c.owner(name, "stop")
	if err != nil {
		return api.Workload{}, err
	}
	st, err := host.Stop(ctx, name, signal, grace)
	if err != nil {
		return api.Workload{}, errs.New(errs.KindOf(err), "stop %s on %s: %w", name, w.Owner, err)
	}
	if l, err := c.leading(); err == nil {
		l.presence.note(w.Owner, st)
	}
	if ended(st.State) && !w.Ended() { // also if the host has lost it, or missed its newest epoch
		exited := record.WorkloadExited{Name: name, Epoch: w.Epoch, Code: st.ExitCode, Signal: st.Signal, At: st.Exited, Lost: st.State == workload.Lost}
		if _, err := c.node.Propose(ctx, by(ctx), exited); err != nil {
			return api.Workload{}, err
		}
	}
	out, err := c.Workload(ctx, name)
	out.Status = st
	return out, err
}

// Checkpoint writes an image on the owner's disk.
func (c *Coordinator) Checkpoint(ctx context.Context, name, dir string, final migration.FinalState) (workerapi.CheckpointReport, error) {
	w, host, err := c.owner(name, "checkpoint")
	if err != nil {
		return workerapi.CheckpointReport{}, err
	}
	if _, err := final.Resolve(migration.OpSnapshotDump); err != nil {
		return workerapi.CheckpointReport{}, err
	}
	report, err := host.Checkpoint(ctx, name, dir, final)
	if l, err := c.leading(); err == nil { // also after a failure: a heartbeat may have seen the tree held
		refreshHosts(ctx, c, l, name, w.Owner)
	}
	if err != nil {
		return report, errs.New(errs.KindOf(err), "checkpoint %s on %s: %w", name, w.Owner, err)
	}
	if report.Final == migration.Dead {
		_, err = c.node.Propose(ctx, by(ctx), record.WorkloadExited{Name: name, Epoch: w.Epoch, At: time.Now().UTC()})
	}
	return report, err
}

// Restore gives the workload to host at a new epoch, so that no older copy may run, and restores it there. If the host
// refuses, the previous owner gets it back.
func (c *Coordinator) Restore(ctx context.Context, name, host, dir string, final migration.FinalState) (api.Workload, error) {
	l, err := c.leading()
	if err != nil {
		return api.Workload{}, err
	}
	if _, err := final.Resolve(migration.OpRestore); err != nil {
		return api.Workload{}, err
	}
	if _, err := c.awake(l, host); err != nil {
		return api.Workload{}, err
	}
	release, err := l.starting(name)
	if err != nil {
		return api.Workload{}, err
	}
	defer release()
	var change record.Change = record.WorkloadAdd{Spec: workload.Spec{Name: name}, Owner: host}
	if w, err := c.workloadRecord(name); err == nil {
		if err := c.noOther(ctx, l, w, host); err != nil {
			return api.Workload{}, err
		}
		if err := c.cede(ctx, l, w, host); err != nil {
			return api.Workload{}, err
		}
		change = record.WorkloadRaise{Name: name, Epoch: w.Epoch, Owner: host}
		free, err := c.claimAddress(l, w.Spec)
		if err != nil {
			return api.Workload{}, err
		}
		defer free()
	}
	w, err := c.give(ctx, name, change)
	if err != nil {
		return api.Workload{}, err
	}
	return c.order(ctx, l, w, "restore", func(host workerapi.Worker) (workload.Status, error) {
		return host.Restore(ctx, name, dir, final, w.Epoch, w.PointsKey)
	})
}
