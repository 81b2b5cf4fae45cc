package services

import (
	"context"
	"time"

	"drover/coordinator/api"
	"drover/coordinator/fleet"
	"drover/coordinator/node"
	"drover/coordinator/record"
	"drover/coordinator/status"
	"drover/internal/crypto/pki"
	"drover/internal/errs"
	"drover/internal/model/workload"
	"drover/transfer/link"
	workerapi "drover/worker/api"
)

// services returns a workload and a client for its owner. It fails if the workload is being migrated. what names
// the operation in errors.
func (l *Services) services(name, what string) (record.Workload, workerapi.Calls, error) {
	w, _, err := l.owner(name, what)
	if err != nil {
		return w, nil, err
	}
	host, err := l.fleet.Awake(w.Owner)
	return w, host, err
}

// StartWorkload starts an ended workload on its owner at a new epoch, which excludes a recovery elsewhere.
func (l *Services) StartWorkload(ctx context.Context, name string) (api.Workload, error) {
	release, err := l.Starting(name)
	if err != nil {
		return api.Workload{}, err
	}
	defer release()
	return l.startAgain(ctx, name)
}

// startAgain is StartAgain for a caller that has claimed the workload.
func (l *Services) startAgain(ctx context.Context, name string) (api.Workload, error) {
	w, host, err := l.services(name, "start")
	if err != nil {
		return api.Workload{}, err
	}
	st, err := l.fleet.StatusOn(ctx, w.Owner, name)
	switch {
	case w.End.IsCarried():
		return api.Workload{}, errs.New(errs.Conflict, "%s did not run when its project moved, so only compose can start it", name).WithNext("%s", status.StartCarried(w))
	case err != nil && errs.KindOf(err) == errs.NotFound:
		return api.Workload{}, errs.New(errs.NotFound, "start %s: %w", name, err).WithNext("%s", status.ForgetOrRenew(name))
	case err != nil:
		return api.Workload{}, err
	case st.State == workload.Stopped, st.State == workload.Fenced:
		return api.Workload{}, errs.New(errs.Conflict, "%s has a %s copy on %s", name, st.State, w.Owner).WithNext("drover continue %s lets it go on", name)
	case !fleet.Ended(st.State):
		return l.Current(ctx, name)
	case !w.Ended(): // record the exit now, without waiting for a heartbeat
		if w, err = l.Give(ctx, name, Ended(w, st)); err != nil {
			return api.Workload{}, err
		}
	}
	if w.FilesUnsure {
		return api.Workload{}, errs.New(errs.Refused, "%s has run elsewhere since, so its files on %s may be older than its restore points", name, w.Owner).
			WithNext("drover recover %s", name)
	}
	if err := l.NoOther(ctx, w, w.Owner); err != nil {
		return api.Workload{}, err
	}
	free, err := l.ClaimAddress(w.Spec)
	if err != nil {
		return api.Workload{}, err
	}
	defer free()
	if w, err = l.Give(ctx, name, record.WorkloadRaise{Name: name, Epoch: w.Epoch, Owner: w.Owner}); err != nil {
		return api.Workload{}, err
	}
	out, err := l.Order(ctx, w, "start", func(workerapi.Calls) (workload.Status, error) { return host.StartAgain(ctx, name, w.Epoch) })
	return out, started(out, st.End, err)
}

// started returns err, or else an error unless an order has brought a workload back. One that has finished with code 0
// has come back. before is how it had ended before the order, or nil.
func started(w api.Workload, before *workload.End, err error) error {
	end, last := w.Status.End, w.Status.Last
	if end == nil && last.Failed() && !last.Same(before) { // its policy has started it once more
		end = last
	}
	switch {
	case err != nil, end == nil:
		return err
	case end.Failed():
		return errs.New(errs.Failed, "%s %s on %s", w.Name, end, w.Owner).WithNext("%s", workload.WhereCauseIs(w.Spec, end, w.Owner))
	case end.Cause == workload.Finished && !(end.Restarting && end.Same(before)):
		return nil
	case end.Restarting:
		return errs.New(errs.Timeout, "%s has not come up on %s yet", w.Name, w.Owner).
			WithNext("drover show %s says when it has; %s", w.Name, w.Spec.WhereOutputIs(w.Owner))
	}
	return errs.New(errs.Failed, "%s does not run on %s: it %s", w.Name, w.Owner, end).WithNext("%s", w.Spec.WhereOutputIs(w.Owner))
}

// StartBooted starts the workloads that a rebooted host asks to start again, if MayStart allows it. It does not
// block.
func (l *Services) StartBooted(asking []record.Workload) {
	for _, w := range asking {
		l.starts.Go(w.Name, func() { // ends with the leadership term
			ctx, cancel := context.WithTimeout(link.WithPeer(l.fleet.Lead, pki.Worker(w.Owner)), settleLimit)
			defer cancel()
			now, err := l.node.Workload(w.Name)
			if st, _ := l.fleet.Status(w.Owner, w.Name); err != nil || now.Owner != w.Owner || !MayStart(now, st) {
				return
			}
			if _, err := l.startAgain(ctx, w.Name); err != nil {
				l.node.Log.Warn("a workload could not be started after its host's boot", "workload", w.Name, "host", w.Owner, "error", err)
			}
		})
	}
}

// RestartWorkload replaces a workload's tree by a new one on the same host, or starts one if it has none.
func (l *Services) RestartWorkload(ctx context.Context, name string, grace time.Duration) (api.Workload, error) {
	release, err := l.Starting(name)
	if err != nil {
		return api.Workload{}, err
	}
	defer release()
	w, host, err := l.services(name, "restart")
	if err != nil {
		return api.Workload{}, err
	}
	if state, err := l.fleet.StateOn(ctx, w.Owner, name); err != nil || state != workload.Running {
		return l.startAgain(ctx, name)
	}
	st, err := host.Restart(ctx, name, grace)
	if err != nil {
		return api.Workload{}, failedOn("restart", w, err)
	}
	out, err := l.restarted(ctx, w, st)
	return out, started(out, nil, err)
}

// restarted records who has asked for the restart that has led to st, and returns the workload.
func (l *Services) restarted(ctx context.Context, w record.Workload, st workload.Status) (api.Workload, error) {
	if l.fleet.Note(w.Owner, st); st.State == workload.Running && st.Last != nil {
		last := *st.Last
		if last.Cause == workload.Restarted {
			last.By = node.By(ctx)
		}
		if err := l.node.Observe(ctx, record.WorkloadRestarted{Name: w.Name, Epoch: w.Epoch, Last: last}); err != nil {
			return api.Workload{}, err
		}
	}
	return l.Current(ctx, w.Name)
}

// Update gives a workload another spec, first on its host and then in the record. Until both have it, it cannot move.
func (l *Services) Update(ctx context.Context, name string, req api.UpdateRequest) (out api.Updated, err error) {
	release, err := l.Starting(name)
	if err != nil {
		return out, err
	}
	defer release()
	w, err := l.node.Workload(name)
	if err != nil {
		return out, err
	}
	next, restart, err := w.Spec.Updated(req.Spec)
	if err != nil {
		return out, err
	}
	out.Changed, out.Restarted = !next.Equal(w.Spec), restart && !w.Ended()
	if err := l.mayHave(next); err != nil { // also for a dry run
		return out, err
	}
	if err := l.mayAccept(next); err != nil {
		return out, err
	}
	var notes []string
	if !req.DryRun && (out.Changed || l.updateInterrupted(w)) {
		said, _ := l.fleet.Status(w.Owner, name)
		next.Revision = max(w.Spec.Revision, said.Spec.Revision) + 1
		if notes, err = l.update(context.WithoutCancel(ctx), name, next, req.Grace, out.Restarted); err != nil {
			return out, err
		}
		if w.Protection != nil && !w.Spec.WithSettingsOf(next).Equal(next) {
			notes = append(notes, "a recovery undoes this change until the next restore point is complete")
		}
	}
	out.Workload, err = l.Current(ctx, name)
	out.Workload.Status.Notes = notes
	return out, err
}

// updateInterrupted reports whether a workload's host has taken a spec that the record lacks.
func (l *Services) updateInterrupted(w record.Workload) bool {
	st, said := l.fleet.Status(w.Owner, w.Name)
	return said && w.Migration == "" && st.Spec.Name == w.Name && !st.Spec.Same(w.Spec)
}

func (l *Services) update(ctx context.Context, name string, next workload.Spec, grace time.Duration, restarts bool) (notes []string, err error) {
	w, host, err := l.services(name, "update")
	if err != nil {
		return nil, err
	}
	if w.Protection != nil && w.Protection.HoldOutput {
		if err := next.MayHoldOutput(); err != nil {
			return nil, err
		}
	}
	free, err := l.giveAddress(&next)
	if err != nil {
		return nil, err
	}
	defer free()
	ctx, cancel := context.WithTimeout(ctx, grace+4*settleLimit) // two stops and two starts, if the new spec fails
	defer cancel()
	st, err := host.Update(ctx, next, w.Epoch, grace)
	if err != nil {
		l.fleet.RefreshHosts(ctx, name, w.Owner)
		return nil, failedOn("update", w, err)
	}
	next.Revision = max(next.Revision, st.Spec.Revision)
	if st.Spec.Unresolved().User == next.Unresolved().User { // only the host can look the names up
		next.User, next.UserName, next.Resolved = st.Spec.User, st.Spec.UserName, st.Spec.Resolved
	}
	if err := l.node.Record(ctx, record.WorkloadUpdate{Epoch: w.Epoch, Spec: next}); err != nil {
		return nil, errs.New(errs.KindOf(err), "host %s has updated %s, and the record has not: %w", w.Owner, name, err).WithNext("repeat the command")
	}
	if restarts {
		_, err = l.restarted(ctx, w, st)
	}
	return st.Notes, err
}

// Release forgets an adopted workload, and leaves its tree running.
func (l *Services) Release(ctx context.Context, name string) (api.Removal, error) {
	return l.release(ctx, name, func(context.Context, record.Workload, workerapi.Calls) *errs.Error { return nil })
}

// releasable returns a workload and its owner, unless something other than its protection prevents its release.
func (l *Services) releasable(name string) (record.Workload, workerapi.Calls, error) {
	w, host, err := l.services(name, "release")
	if err != nil {
		return w, nil, err
	}
	if w.Spec.Traits().Sandboxed {
		return w, nil, errs.New(errs.Refused, "drover has started %s, and it cannot run without its namespaces and its keeper", name).
			WithNext("drover stop %s ends it, and keeps its files", name)
	}
	if err := l.keepsLastPoints(w, true); err != nil {
		return w, nil, errs.New(errs.Conflict, "%w", err).WithNext("drover recover %s brings it back; if it is not wanted: drover rm %[1]s --force", name)
	}
	if w.Life == record.Starting && w.Before != nil && w.Before.Owner != "" && w.Before.Owner != w.Owner { // either may end up with it
		return w, nil, errs.New(errs.Conflict, "whether %s has started on %s is not known yet", name, w.Owner).
			WithNext("repeat the command when drover show %s knows", name)
	}
	for _, left := range l.fleet.Copies(name, w.Owner) {
		if fleet.Ended(left.State) {
			continue
		}
		err := errs.New(errs.Conflict, "host %s still has a copy of %s, %s", left.Host, name, left.State)
		if l.fleet.Silent(left.Host, time.Now()) {
			return w, nil, err.WithNext("start that host; if it is gone for good: drover rm host/%s --off", left.Host)
		}
		return w, nil, err.WithNext("drover rm %s --host %s", name, left.Host)
	}
	st, _ := l.fleet.Status(w.Owner, name)
	return w, host, checkClosedPorts(w, st.Closed)
}

// release is Release. It calls then when the owner has let go of the workload, and the record still has it.
func (l *Services) release(ctx context.Context, name string, then func(context.Context, record.Workload, workerapi.Calls) *errs.Error) (stays api.Removal, err error) {
	release, err := l.Starting(name)
	if err != nil {
		return stays, err
	}
	defer release()
	w, host, err := l.releasable(name)
	if err != nil {
		return stays, err
	}
	if w.Protection != nil {
		return stays, errs.New(errs.Conflict, "%s is protected, and its restore points would go", name).WithNext("drover unprotect %s, then repeat the command", name)
	}
	if stays, err = l.removeCopies(ctx, w, workload.Status{}, false); err != nil {
		return stays, err
	}
	if err := l.splitProject(ctx, w); err != nil {
		return stays, err
	}
	leftByRelease(&stays, w)
	err = l.forgetWithAddress(ctx, w, &stays, func(ctx context.Context) *errs.Error {
		if err := host.Release(ctx, name, w.Epoch); err != nil && errs.KindOf(err) != errs.NotFound {
			return failedOn("release", w, err)
		}
		return then(ctx, w, host)
	})
	return stays, err
}

// splitProject notes that the project of a living member which is about to be released is no longer adopted as a whole.
// Otherwise that member would join again.
func (l *Services) splitProject(ctx context.Context, w record.Workload) error {
	req := api.LabelRequest{Workloads: []string{w.Name}, Remove: []string{api.ProjectLabel}}
	if w.Project() == "" || w.Ended() {
		return nil
	}
	l.node.Read(func(s *record.State) {
		for _, m := range s.SetOf(w) {
			if m.Project() == w.Project() {
				req.Workloads = append(req.Workloads, m.Name)
			}
		}
	})
	return l.node.Record(ctx, record.Label{LabelRequest: req})
}

// leftByRelease adds a released workload's files, unit and address to stays.
func leftByRelease(stays *api.Removal, w record.Workload) {
	keep(stays, w.Owner, w.Spec, false)
	stays.Unit = unitLeft(w)
	if w.HasHostAddress() {
		stays.Inherited = []api.Inherited{{Host: w.Owner, Address: w.Spec.Address}}
	} else if w.Spec.Network == "" {
		stays.Address = w.Spec.Address
	}
}

// unitLeft returns the unit of a workload that may have been on other hosts, "" if there is none.
func unitLeft(w record.Workload) string {
	if w.Epoch == w.First {
		return ""
	}
	return w.Spec.Find.Unit
}

// Rearm allows a host to start a systemd unit again that drover disarmed when its workload left. It refuses while that
// workload still exists.
func (l *Services) Rearm(ctx context.Context, name string, req workerapi.RearmRequest) (out workerapi.Disarmed, err error) {
	host, err := l.fleet.Awake(name)
	if err == nil {
		err = l.node.Fresh(ctx)
	}
	if err == nil {
		out, err = host.Rearm(ctx, workerapi.RearmRequest{Unit: req.Unit})
	}
	if err != nil || out.Rearmed {
		return out, err
	}
	for _, member := range append([]string{out.Workload}, out.With...) {
		w, err := l.node.Workload(member)
		if err != nil || !w.Spec.Traits().Restarts {
			continue
		}
		taken := errs.New(errs.Conflict, "%s is service %s, which belongs to %s: a start on %s would be a second one, on older data", out.Unit, w.Name, w.Owner, name)
		if w.Life == record.Lost {
			return out, taken.WithNext("drover show %s says how it comes back with its data; to give those up, run drover rm %[1]s, and repeat this command", w.Name)
		}
		return out, taken.WithNext("drover migrate %s --to %s brings it back with its data", w.Name, name)
	}
	if !req.Confirm {
		return out, nil
	}
	l.node.Log.Warn("an operator has a unit rearmed", "unit", out.Unit, "host", name, "by", node.By(ctx))
	return host.Rearm(ctx, req)
}
