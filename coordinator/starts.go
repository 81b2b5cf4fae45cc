package coordinator

import (
	"context"
	"errors"
	"net/netip"
	"time"

	"drover/coordinator/api"
	"drover/coordinator/life"
	"drover/coordinator/record"
	"drover/internal/errs"
	"drover/internal/rpc"
	"drover/internal/workload"
	workerapi "drover/worker/api"
)

const (
	// settleWithin limits how long a caller waits for the outcome of an order that returned an error.
	settleWithin = 10 * time.Second
	// settleLimit bounds one question in the background: a host may be in the middle of a long restore.
	settleLimit = 90 * time.Second
)

// starting claims a workload for an order to start, restore or continue its tree. Two concurrent orders would mistake
// each other's outcome for their own.
func (l *lead) starting(name string) (release func(), err error) {
	release, free := l.starts.take(name)
	if !free {
		return nil, errs.New(errs.Conflict, "%s is just being started, or its host is being asked whether it was", name).
			WithNext("drover show %s says what comes of it; then try again", name)
	}
	return release, nil
}

// claimAddress claims the address of a workload that is about to start, until release is called. It refuses an address
// that another living workload has. The record does not know the addresses of machines; the workload's host checks
// those on its network.
func (c *Coordinator) claimAddress(l *lead, spec workload.Spec) (release func(), err error) {
	address, err := netip.ParsePrefix(spec.Address)
	if err != nil { // it has none
		return func() {}, nil //nolint:nilerr // the spec is valid
	}
	release, free := l.starts.take("address " + address.Addr().String())
	if !free {
		return nil, errs.New(errs.Conflict, "address %s is just being given to another workload", address.Addr()).WithNext("choose an address that is free")
	}
	taken := ""
	c.node.Read(func(s *record.State) {
		for _, w := range s.Workloads {
			if p, err := netip.ParsePrefix(w.Spec.Address); err == nil && p.Addr() == address.Addr() && w.Name != spec.Name && !w.Ended() {
				taken = "workload " + w.Name
			}
		}
	})
	if taken != "" {
		release()
		return nil, workload.AddressTaken(spec, taken)
	}
	return release, nil
}

// give records a workload's new owner, at an epoch at which no older tree can run, and returns the updated workload.
func (c *Coordinator) give(ctx context.Context, name string, change record.Change) (record.Workload, error) {
	if _, err := c.node.Propose(ctx, by(ctx), change); err != nil {
		return record.Workload{}, err
	}
	w, err := c.workloadRecord(name)
	if _, isNew := change.(record.WorkloadAdd); isNew && w.Before == nil { // a record of the first release does not say so
		w.Before = &record.Tenure{}
	}
	return w, err
}

// order tells a workload's new owner to start, restore or continue its tree, and records the outcome. The caller has
// claimed the workload.
func (c *Coordinator) order(ctx context.Context, l *lead, w record.Workload, what string, do func(workerapi.Worker) (workload.Status, error)) (api.Workload, error) {
	h, err := c.hostRecord(w.Owner)
	if err != nil {
		return api.Workload{}, err
	}
	st, failed := do(c.worker(h))
	if failed == nil {
		l.presence.note(w.Owner, st)
		if err := c.propose(ctx, life.Settled(w, st)); err != nil {
			return api.Workload{}, err
		}
		out, err := c.current(ctx, l, w.Name)
		out.Status.Notes = st.Notes
		return out, err
	}
	again, cancel := context.WithTimeout(context.WithoutCancel(ctx), settleWithin) // the caller may have gone: the record must know all the same
	defer cancel()
	lives, err := c.settle(again, w, !unsure(failed))
	switch {
	case err != nil:
		return api.Workload{}, errs.New(errs.Unavailable, "host %s did not say whether it could %s %s: %w", w.Owner, what, w.Name, failed).
			WithNext("drover show %s says so once the host has answered", w.Name)
	case lives:
		return c.current(ctx, l, w.Name)
	}
	return api.Workload{}, errs.New(errs.KindOf(failed), "%s %s on %s: %w", what, w.Name, w.Owner, failed)
}

// settle finds and records the outcome of the order to start w's tree at its epoch. refused is true if the host has
// replied that it did not start the tree.
func (c *Coordinator) settle(ctx context.Context, w record.Workload, refused bool) (lives bool, err error) {
	h, err := c.hostRecord(w.Owner)
	if err != nil {
		return false, err
	}
	st, err := c.worker(h).Withdraw(ctx, w.Name, w.Epoch)
	switch {
	case refused && errors.Is(err, rpc.ErrUnknownCall): // an older release: rely on its refusal
		st = workload.Status{}
	case err != nil:
		return false, errs.New(errs.KindOf(err), "ask host %s what became of %s: %w", w.Owner, w.Name, err)
	}
	change := life.Settled(w, st)
	_, lives = change.(record.WorkloadStarted)
	return lives, c.propose(ctx, change)
}

// propose records an observed change of a workload. A conflict means that another observer has recorded it already.
func (c *Coordinator) propose(ctx context.Context, change record.Change) error {
	_, err := c.node.Propose(ctx, by(ctx), change)
	if errs.KindOf(err) == errs.Conflict {
		return nil
	}
	return err
}

// settleStarts finds the outcome of start orders whose reply was lost or whose leader is gone. owned are workloads of a
// host that has just reported.
func (c *Coordinator) settleStarts(l *lead, owned []record.Workload) {
	for _, w := range owned {
		if w.Life != record.Starting || w.Before == nil { // in a record of the first release it waits for somebody to say
			continue
		}
		release, free := l.starts.take(w.Name)
		if !free {
			continue
		}
		go func() { // ends with the lead
			defer release()
			if now, err := c.workloadRecord(w.Name); err != nil || now.Life != record.Starting || now.Epoch != w.Epoch {
				return
			}
			ctx, cancel := context.WithTimeout(l.ctx, settleLimit)
			defer cancel()
			lives, err := c.settle(ctx, w, false)
			if err != nil {
				c.log.Debug("what became of a start is not known yet", "workload", w.Name, "host", w.Owner, "error", err)
				return
			}
			c.log.Info("the outcome of a start order is now known", "workload", w.Name, "host", w.Owner, "lives", lives)
		}()
	}
}

// noOther refuses to start a workload's tree while another one is alive anywhere. It asks the hosts, because the record
// may be wrong. For hosts that do not answer it relies on the record.
func (c *Coordinator) noOther(ctx context.Context, l *lead, w record.Workload, target string) error {
	_, removed := c.hostRecord(w.Owner)
	silent := l.presence.silent(w.Owner, time.Now())
	if w.Life == record.Started || w.Vouched() && silent && removed == nil { // the record may learn otherwise at any moment, from a heartbeat that is late
		if silent {
			return errs.New(errs.Conflict, "%s may live on %s, which is not heard of", w.Name, w.Owner).WithNext("%s", wayOut(w.Owner))
		}
		return errs.New(errs.Conflict, "%s lives on %s", w.Name, w.Owner).WithNext("drover stop %s", w.Name)
	}
	ask := []string{target, w.Owner}
	for _, left := range l.presence.copies(w.Name, w.Owner) {
		if left.Host != target && !ended(left.State) && left.State != workload.Fenced {
			ask = append(ask, left.Host)
		}
	}
	for i, host := range ask {
		if i > 0 && (host == target || l.presence.silent(host, time.Now())) {
			continue
		}
		state, err := c.stateOn(ctx, host, w.Name)
		switch {
		case errs.KindOf(err) == errs.NotFound && err != nil, err == nil && ended(state):
		case err != nil && host == target:
			return err
		case err != nil, state == workload.Fenced && host != target:
		case state == workload.Fenced:
			return errs.New(errs.Conflict, "%s left a stopped tree on %s when it moved away", w.Name, host).
				WithNext("drover rm %s --host %s, or drover continue %s --host %s --force", w.Name, host, w.Name, host)
		default:
			return errs.New(errs.Conflict, "%s is %s on %s", w.Name, state, host).WithNext("drover show %s", w.Name)
		}
	}
	return nil
}
