package services

import (
	"context"
	"slices"
	"time"

	"drover/coordinator/api"
	"drover/coordinator/fleet"
	"drover/coordinator/record"
	"drover/internal/errs"
	"drover/internal/model/workload"
	workerapi "drover/worker/api"
)

const (
	// settleWithin limits how long a caller waits for the outcome of an order that returned an error.
	settleWithin = 10 * time.Second
	// settleLimit bounds one question in the background: a host may be in the middle of a long restore.
	settleLimit = 90 * time.Second
)

// Give records a workload's new owner, at an epoch at which no older tree can run, and returns the updated workload.
func (l *Services) Give(ctx context.Context, name string, change record.Change) (record.Workload, error) {
	if err := l.mayGive(ctx, name); err != nil {
		return record.Workload{}, err
	}
	if err := l.node.Record(ctx, change); err != nil {
		return record.Workload{}, err
	}
	w, err := l.node.Workload(name)
	if _, isNew := change.(record.WorkloadAdd); isNew && w.Before == nil { // the first record format does not store Before
		w.Before = &record.Tenure{}
	}
	return w, err
}

// Order tells a workload's new owner to start, restore or continue its tree, and records the outcome. The caller has
// claimed the workload.
func (l *Services) Order(ctx context.Context, w record.Workload, what string, do func(workerapi.Calls) (workload.Status, error)) (api.Workload, error) {
	h, err := l.node.Host(w.Owner)
	if err != nil {
		return api.Workload{}, err
	}
	st, failed := do(l.fleet.Worker(h))
	if failed == nil {
		l.fleet.Note(w.Owner, st)
		if err := l.node.Observe(ctx, Settled(w, st)); err != nil {
			return api.Workload{}, err
		}
		notes := l.reviseStarted(ctx, w, st)
		out, err := l.Current(ctx, w.Name)
		out.Status.Notes = slices.Concat(st.Notes, notes)
		return out, err
	}
	again, cancel := context.WithTimeout(context.WithoutCancel(ctx), settleWithin) // the caller may have gone: the record must know all the same
	defer cancel()
	lives, err := l.settle(again, w)
	switch {
	case err != nil:
		return api.Workload{}, errs.New(errs.Unavailable, "host %s did not say whether it could %s %s: %w", w.Owner, what, w.Name, failed).
			WithNext("drover show %s says so once the host has answered", w.Name)
	case lives && errs.KindOf(failed) != errs.Conflict: // else the tree is one that the host has restarted meanwhile
		return l.Current(ctx, w.Name)
	}
	return api.Workload{}, failedOn(what, w, failed)
}

// settle finds and records the outcome of the order to start w's tree at its epoch.
func (l *Services) settle(ctx context.Context, w record.Workload) (lives bool, err error) {
	h, err := l.node.Host(w.Owner)
	if err != nil {
		return false, err
	}
	st, err := l.fleet.Worker(h).Withdraw(ctx, w.Name, w.Epoch)
	if err != nil {
		return false, errs.New(errs.KindOf(err), "ask host %s what became of %s: %w", w.Owner, w.Name, err)
	}
	change := Settled(w, st)
	_, lives = change.(record.WorkloadStarted)
	return lives, l.node.Observe(ctx, change)
}

// SettleStarts finds the outcome of start orders whose reply was lost or whose leader is gone. owned are workloads of a
// host that has just reported.
func (l *Services) SettleStarts(owned []record.Workload) {
	for _, w := range owned {
		if w.Life != record.Starting || w.Before == nil { // the first record format leaves this to an operator
			continue
		}
		l.starts.Go(w.Name, func() { // ends with the leadership term
			if now, err := l.node.Workload(w.Name); err != nil || now.Life != record.Starting || now.Epoch != w.Epoch {
				return
			}
			ctx, cancel := context.WithTimeout(l.fleet.Lead, settleLimit)
			defer cancel()
			lives, err := l.settle(ctx, w)
			if err != nil {
				l.node.Log.Debug("what became of a start is not known yet", "workload", w.Name, "host", w.Owner, "error", err)
				return
			}
			l.node.Log.Info("the outcome of a start order is now known", "workload", w.Name, "host", w.Owner, "lives", lives)
		})
	}
}

// NoOther refuses to start a workload's tree while another one is alive anywhere. It asks the hosts, because the record
// may be wrong. For hosts that do not answer it relies on the record.
func (l *Services) NoOther(ctx context.Context, w record.Workload, target string) error {
	_, removed := l.node.Host(w.Owner)
	silent := l.fleet.Silent(w.Owner, time.Now())
	if w.Life == record.Started || (w.Vouched() || w.MayRestart()) && silent && removed == nil { // the record may learn otherwise at any moment, from a heartbeat that is late
		if silent {
			return errs.New(errs.Conflict, "%s may live on %s, which is not heard of", w.Name, w.Owner).WithNext("%s", fleet.WayOut(w.Owner))
		}
		status, _ := l.fleet.Status(w.Owner, w.Name) // it only chooses the advice
		return errs.New(errs.Conflict, "%s lives on %s", w.Name, w.Owner).WithNext("%s", status.State.HowToStop(w.Name))
	}
	ask := []string{target, w.Owner}
	for _, left := range l.fleet.Copies(w.Name, w.Owner) {
		if left.Host != target && !fleet.Ended(left.State) && left.State != workload.Fenced {
			ask = append(ask, left.Host)
		}
	}
	for i, host := range ask {
		if i > 0 && (host == target || l.fleet.Silent(host, time.Now())) {
			continue
		}
		state, err := l.fleet.StateOn(ctx, host, w.Name)
		switch {
		case errs.KindOf(err) == errs.NotFound && err != nil, err == nil && fleet.Ended(state):
		case err != nil && host == target:
			return err
		case err != nil, state == workload.Fenced && host != target:
		case state == workload.Fenced:
			return errs.New(errs.Conflict, "%s left a stopped copy on %s when it moved away", w.Name, host).
				WithNext("drover rm %s --host %s, or drover continue %s --host %s --force", w.Name, host, w.Name, host)
		default:
			return errs.New(errs.Conflict, "%s is %s on %s", w.Name, state, host).WithNext("drover show %s", w.Name)
		}
	}
	return nil
}

// relinquishWithin bounds how long Relinquish waits for the host.
const relinquishWithin = 30 * time.Second

// Relinquish asks the owner of an ended workload not to start it again. It runs before the workload is given to another
// host. An owner that might restart the workload must answer, unless the caller has declared the host off (vouched).
func (l *Services) Relinquish(ctx context.Context, w record.Workload, to string, vouched bool) error {
	host, removed := l.node.Host(w.Owner)
	if removed != nil || w.Owner == to || !w.Spec.Traits().Restarts && !w.MayRestart() && !w.End.Restarts() {
		return nil // a host that was removed is off
	}
	owner, err := l.fleet.Awake(w.Owner)
	if err != nil && (vouched || !w.MayRestart()) {
		return nil
	}
	if err == nil {
		ctx, cancel := context.WithTimeout(ctx, relinquishWithin)
		defer cancel()
		err = owner.Cede(ctx, w.Name)
	}
	// NotFound means that the host has released the workload without the record learning of it. This does not apply to a
	// host that joined after the workload's last change, which is a new installation.
	if errs.KindOf(err) == errs.NotFound && w.Spec.Supervised() && !host.Joined.After(w.Since) {
		return errs.New(errs.Refused, "host %s manages %s no longer, so its systemd or container manager may start a second copy", w.Owner, w.Name).
			WithNext("drover recover %s --to %s, and move it from there; or drover rm %[1]s, and adopt it anew", w.Name, w.Owner)
	}
	if err != nil && errs.KindOf(err) != errs.NotFound {
		return errs.New(errs.KindOf(err), "take %s from host %s: %w", w.Name, w.Owner, err).WithNext("%s", errs.NextOf(err))
	}
	return nil
}
