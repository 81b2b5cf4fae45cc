package coordinator

import (
	"context"
	"time"

	"drover/coordinator/api"
	"drover/coordinator/record"
	"drover/internal/errs"
	"drover/internal/workload"
	workerapi "drover/worker/api"
)

func ended(s workload.State) bool { return s == workload.Exited || s == workload.Lost }

// statusOn asks a host for its current status of a workload. It returns errs.NotFound if the host has none.
func (c *Coordinator) statusOn(ctx context.Context, host, name string) (workload.Status, error) {
	h, err := c.hostRecord(host)
	if err != nil {
		return workload.Status{}, err
	}
	said, err := c.worker(h).Workloads(ctx)
	if err != nil {
		return workload.Status{}, errs.New(errs.KindOf(err), "ask host %s for %s: %w", host, name, err)
	}
	for _, st := range said {
		if st.Name == name {
			return st, nil
		}
	}
	return workload.Status{}, errs.New(errs.NotFound, "host %s has nothing of %s", host, name).WithNext("drover show %s says where it is", name)
}

// stateOn is like statusOn, but returns only the state.
func (c *Coordinator) stateOn(ctx context.Context, host, name string) (workload.State, error) {
	st, err := c.statusOn(ctx, host, name)
	return st.State, err
}

// Continue resumes a stopped tree on its owner, or on another host after making that host the owner.
func (c *Coordinator) Continue(ctx context.Context, name string, o api.ContinueOptions) (api.Workload, error) {
	w, host, err := c.owner(name, "continue")
	if err != nil {
		return api.Workload{}, err
	}
	if o.Host != "" && o.Host != w.Owner {
		if !o.Force {
			return api.Workload{}, errs.New(errs.Refused, "%s is on %s: what %s has is the copy that it left there, and to continue that would make two", w.Name, w.Owner, o.Host).
				WithNext("to go back to the copy as it was left: drover stop %s, then drover continue %s --host %s --force", w.Name, w.Name, o.Host)
		}
		return c.takeBack(ctx, w, o)
	}
	if w.Ended() { // its host was taken for dead, and has fenced the tree; somebody may be just recovering the workload
		if state, err := c.stateOn(ctx, w.Owner, name); err == nil && state == workload.Fenced {
			o.Host = w.Owner
			return c.takeBack(ctx, w, o)
		}
	}
	st, err := host.Continue(ctx, name, w.Epoch)
	if err != nil {
		return api.Workload{}, errs.New(errs.KindOf(err), "continue %s on %s: %w", name, w.Owner, err)
	}
	if l, err := c.leading(); err == nil {
		l.presence.note(w.Owner, st)
	}
	out, err := c.Workload(ctx, name)
	out.Status = st
	return out, err
}

// takeBack gives a workload to a host that has a fenced tree of it, and resumes that tree. The tree was left by a
// migration, or fenced because the host was presumed dead.
//
// The order of the steps keeps one owner at all times. First the current owner's tree must have ended, as reported by
// its host or, if that is permanently silent, as declared by the caller. Then the record moves the workload at a new
// epoch, so the old tree cannot be continued. Only then does the fenced tree run. If the host refuses, the previous
// owner gets the workload back. The record decides between concurrent changes to the workload.
func (c *Coordinator) takeBack(ctx context.Context, w record.Workload, o api.ContinueOptions) (api.Workload, error) {
	l, err := c.leading()
	if err != nil {
		return api.Workload{}, err
	}
	if err := c.node.Fresh(ctx); err != nil {
		return api.Workload{}, err
	}
	if _, err := c.awake(l, o.Host); err != nil {
		return api.Workload{}, err
	}
	release, err := l.starting(w.Name)
	if err != nil {
		return api.Workload{}, err
	}
	defer release()
	switch state, err := c.stateOn(ctx, o.Host, w.Name); {
	case err != nil:
		return api.Workload{}, err
	case state != workload.Fenced:
		return api.Workload{}, errs.New(errs.Conflict, "%s is %s on %s: only a fenced copy can be continued there", w.Name, state, o.Host).WithNext("drover show %s", w.Name)
	}
	if o.Host != w.Owner {
		if err := c.recordOwnerExit(ctx, l, w, o); err != nil {
			return api.Workload{}, err
		}
	}
	w, err = c.give(ctx, w.Name, record.WorkloadRaise{Name: w.Name, Epoch: w.Epoch, Owner: o.Host})
	if err != nil {
		return api.Workload{}, err
	}
	return c.order(ctx, l, w, "continue", func(host workerapi.Worker) (workload.Status, error) { return host.Continue(ctx, w.Name, w.Epoch) })
}

// recordOwnerExit records that a workload's tree has ended on its owner. It refuses if the tree is or may be alive.
func (c *Coordinator) recordOwnerExit(ctx context.Context, l *lead, w record.Workload, o api.ContinueOptions) error {
	_, err := c.awake(l, w.Owner)
	var state workload.State
	if err == nil {
		state, err = c.stateOn(ctx, w.Owner, w.Name)
	}
	switch {
	case err == nil && ended(state), err != nil && w.Ended():
	case err == nil:
		return errs.New(errs.Refused, "%s is %s on %s, its owner: to continue the copy on %s too would make two", w.Name, state, w.Owner, o.Host).
			WithNext("drover stop %s, then try again", w.Name)
	case o.Off != w.Owner:
		return errs.New(errs.Refused, "%s may still run on %s, its owner, to continue the copy on %s could make two: %w", w.Name, w.Owner, o.Host, err).
			WithNext("see that %s is switched off, or cut off for good, and say so: --off %s", w.Owner, w.Owner)
	default:
		c.log.Warn("an operator declared a workload's owner off", "workload", w.Name, "host", w.Owner, "by", by(ctx))
	}
	if w.Ended() {
		return nil
	}
	exited := record.WorkloadExited{Name: w.Name, Epoch: w.Epoch, At: time.Now().UTC()}
	_, err = c.node.Propose(ctx, by(ctx), exited)
	return err
}
