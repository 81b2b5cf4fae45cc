package moves

import (
	"context"
	"errors"
	"time"

	"drover/coordinator/api"
	"drover/coordinator/node"
	"drover/coordinator/record"
	"drover/internal/errs"
	"drover/internal/model/migration"
	workerapi "drover/worker/api"
)

const (
	// dryRunPoll is the interval for polling the hosts of a dry run. A worker that is not polled for two seconds asks for
	// a verdict itself. The leader that runs the dry run replies that it is in progress. Any other leader does not know
	// it, and the worker rolls back.
	dryRunPoll = 250 * time.Millisecond
	// dryCall bounds one call of a dry run to a worker.
	dryCall = 30 * time.Second
)

// errDryRun returns the error for an operation that conflicts with a workload's ongoing dry run.
func errDryRun(workload string) error {
	return errs.New(errs.Conflict, "a dry run of %s is under way", workload).WithNext("wait until it is over, or interrupt it where it was begun")
}

// DryRun opens both sessions as a driver would, waits for the source's forecast and rolls both back. It records
// nothing; if the leader dies, the workers roll back on their own.
func (mv *Moves) DryRun(ctx context.Context, req api.MigrateRequest, f func(api.DryRun) error) (err error) {
	if err := req.Options.Check(); err != nil {
		return err
	}
	w, err := mv.Movable(req.Workload, req.To)
	if err != nil {
		return err
	}
	end, free := mv.dryRuns.Take(w.Name)
	if !free {
		return errDryRun(w.Name)
	}
	defer end()
	exam, err := mv.Examine(ctx, w, req)
	if err != nil {
		return err
	}
	d := dryRun{Moves: mv, id: newMigrationID(w.Name), workload: w, exam: exam, options: exam.options(req.Options)}
	forget, _ := mv.dryIDs.Take(string(d.id)) // the ID is new: nobody else has it
	defer forget()
	deadline := d.options.Deadline
	if deadline == 0 {
		deadline = migration.DefaultDeadline
	}
	timed, cancel := context.WithTimeout(ctx, deadline)
	defer cancel()
	defer context.AfterFunc(mv.fleet.Lead, cancel)()
	mv.node.Log.Info("dry run", "workload", w.Name, "source", w.Owner, "target", exam.target, "by", node.By(ctx))
	defer mv.fleet.RefreshHosts(ctx, w.Name, w.Owner)
	defer func() { err = errors.Join(err, d.undo(context.WithoutCancel(ctx))) }()
	if err = d.run(timed, f); timed.Err() != nil && ctx.Err() == nil && mv.fleet.Lead.Err() == nil {
		err = errs.New(errs.Timeout, "the dry run of %s was not over in %s", w.Name, deadline).WithNext("give it more time with --deadline")
	}
	return err
}

// dryRun is the state of one running dry run.
type dryRun struct {
	*Moves
	id       migration.ID
	workload record.Workload
	exam     Examination
	options  workerapi.MoveOptions
	opened   []workerapi.Calls // workers that were sent Open, even if the call failed
}

func (d *dryRun) run(ctx context.Context, f func(api.DryRun) error) error {
	src, err := d.node.Host(d.workload.Owner)
	if err != nil {
		return err
	}
	dst, err := d.node.Host(d.exam.target)
	if err != nil {
		return err
	}
	req := workerapi.OpenRequest{
		Migration: d.id, Epoch: d.workload.Epoch, Spec: d.exam.Inventory.Spec, Inventory: d.exam.Inventory, Options: d.options, DryRun: true,
		Source: workerapi.Peer{Host: src.Name, Address: src.Address}, Target: workerapi.Peer{Host: dst.Name, Address: dst.Address},
		HostLimit: &src.Bandwidth,
	}
	d.node.Read(func(s *record.State) {
		if req.Past = pastOf(s, d.workload.Name, src.Name, dst.Name); d.options.IsCold() {
			req.Past = pastCold(s, d.workload.Name)
		}
	})
	source, target := d.fleet.Worker(src), d.fleet.Worker(dst)
	if err := d.open(ctx, target, req, migration.Target); err != nil {
		return err
	}
	if err := d.open(ctx, source, req, migration.Source); err != nil {
		return err
	}
	tick := time.NewTicker(dryRunPoll)
	defer tick.Stop()
	for {
		st, err := d.querySession(ctx, source)
		if err != nil {
			return err
		}
		if _, err := d.querySession(ctx, target); err != nil {
			return err
		}
		now := api.DryRun{
			Workload: d.workload.Name, Source: src.Name, Target: dst.Name, Options: d.options,
			Progress: st.Progress, Forecast: st.Progress.Forecast, Findings: d.exam.notable(),
		}
		if !d.exam.Cold() {
			now.Restarts = d.exam.Restarts()
		}
		if err := f(now); err != nil || now.Forecast != nil {
			return err
		}
		select {
		case <-tick.C:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

func (d *dryRun) open(ctx context.Context, w workerapi.Calls, req workerapi.OpenRequest, role migration.Role) error {
	req.Role = role
	d.opened = append(d.opened, w)
	ctx, cancel := context.WithTimeout(ctx, dryCall)
	defer cancel()
	_, err := w.Open(ctx, req)
	return err
}

// querySession queries a host's session. A session that cannot continue ends the dry run with its reason.
func (d *dryRun) querySession(ctx context.Context, w workerapi.Calls) (workerapi.SessionState, error) {
	ctx, cancel := context.WithTimeout(ctx, dryCall)
	defer cancel()
	st, err := w.Session(ctx, d.id)
	if err == nil && st.Step == workerapi.StepFailed {
		err = errs.New(errs.KindNamed(st.Kind), "%s", st.Error).WithNext("%s", st.Next)
	}
	return st, err
}

// undo ends what was opened. A host that never had it has nothing to undo.
func (d *dryRun) undo(ctx context.Context) error {
	var all []error
	for _, w := range d.opened {
		ctx, cancel := context.WithTimeout(ctx, dryCall)
		_, err := w.Decide(ctx, d.id, migration.Abort, d.workload.Epoch)
		cancel()
		if err != nil && errs.KindOf(err) != errs.NotFound {
			all = append(all, errs.New(errs.KindOf(err), "undo the dry run of %s: %w", d.workload.Name, err).
				WithNext("its hosts undo it by themselves once they can be reached"))
		}
	}
	return errors.Join(all...)
}
