package coordinator

import (
	"context"
	"errors"
	"strings"
	"time"

	"drover/coordinator/api"
	"drover/coordinator/protect"
	"drover/coordinator/record"
	"drover/engine"
	"drover/internal/errs"
	"drover/internal/rpc"
	"drover/internal/wait"
	"drover/internal/workload"
	workerapi "drover/worker/api"
)

// Recover gives a lost workload to a host that stores one of its restore points, and restores it there. If the restore
// fails, the previous owner gets it back.
func (c *Coordinator) Recover(ctx context.Context, name string, o api.RecoverOptions) (api.Recovered, error) {
	var out api.Recovered
	if err := o.Check(); err != nil {
		return out, err
	}
	l, err := c.leading()
	if err != nil {
		return out, err
	}
	if err := c.node.Fresh(ctx); err != nil { // what a leader that was deposed knows of the owner may be out of date
		return out, err
	}
	release, err := l.starting(name)
	if err != nil {
		return out, err
	}
	defer release()
	w, err := c.workloadRecord(name)
	if err != nil {
		return out, err
	}
	if l.recovered(w, o) {
		out.Workload, err = c.current(ctx, l, name)
		out.Recovery, out.Already = *w.Recovery, true
		return out, err
	}
	point, vouched, err := c.mayRecover(ctx, l, w, o)
	if err != nil {
		return out, err
	}
	free, err := c.claimAddress(l, w.Spec)
	if err != nil {
		return out, err
	}
	defer free()
	if err := c.cede(ctx, l, w, point.Host); err != nil {
		return out, err
	}
	change := record.WorkloadRecover{Name: name, Epoch: w.Epoch, To: point.Host, Point: point.Time,
		PointEpoch: point.Epoch, Asked: !o.Point.IsZero()}
	if vouched {
		change.Off, change.Reason = o.Off, o.Reason
		c.log.Warn("an operator declared a workload's host off", "workload", name, "host", o.Off, "by",
			by(ctx), "reason", o.Reason)
	}
	if change.Resumed = w.Output.Covers(point); change.Resumed {
		point.Dir = point.Resume
	}
	last := w.Recovery.Stands()
	if w, err = c.give(ctx, name, change); err != nil {
		return out, err
	}
	out.Recovery, out.Without = *w.Recovery, c.notBackAt(point, last)
	out.Workload, err = c.order(ctx, l, w, "recover", func(host workerapi.Worker) (workload.Status, error) {
		return host.Restore(ctx, name, point.Dir, o.Final, w.Epoch, w.PointsKey)
	})
	if holder := workload.AddressHolder(w.Spec, err); vouched && holder != "" && holder != workload.ThisHost {
		err = notOff(w, o.Off, holder)
	}
	return out, err
}

// mayRecover returns the restore point to recover a workload from, or an error if it must not be recovered. vouched is
// true if the only evidence that its host is off is the caller's declaration.
func (c *Coordinator) mayRecover(
	ctx context.Context, l *lead, w record.Workload, o api.RecoverOptions,
) (point api.Point, vouched bool, err error) {
	if vouched, err = c.isGone(ctx, l, w, o); err != nil {
		return point, vouched, err
	}
	if point, err = c.choosePoint(ctx, l, w, o); err != nil {
		return point, vouched, err
	}
	if vouched {
		if err := c.addressSilent(ctx, l, w, point.Host); err != nil {
			return point, vouched, err
		}
	}
	gone := w
	gone.Life, gone.Recovery = record.Lost, nil // the evidence for the loss is already checked
	return point, vouched, c.noOther(ctx, l, gone, point.Host)
}

// cede asks the owner of an ended, adopted workload to stop its service manager from starting it. It runs before the
// workload is restored on another host.
func (c *Coordinator) cede(ctx context.Context, l *lead, w record.Workload, to string) error {
	if !w.Spec.Traits().Restarts || w.Owner == to {
		return nil
	}
	if owner, silent := c.awake(l, w.Owner); silent == nil {
		ctx, cancel := context.WithTimeout(ctx, tellWithin)
		defer cancel()
		err := owner.Cede(ctx, w.Name)
		if err != nil && errs.KindOf(err) != errs.NotFound && !errors.Is(err, rpc.ErrUnknownCall) { // of an earlier release
			return errs.New(errs.KindOf(err), "take %s from host %s: %w", w.Name, w.Owner, err).WithNext("%s", errs.NextOf(err))
		}
	}
	return nil
}

// addressSilent refuses if another machine still answers at a workload's address. The restore checks that too, but by
// then the workload has been taken from its owner, which fences a healthy tree.
func (c *Coordinator) addressSilent(ctx context.Context, l *lead, w record.Workload, from string) error {
	host, err := c.awake(l, from)
	if err != nil || w.Spec.Address == "" {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, askWithin)
	defer cancel()
	holder, err := host.Holder(ctx, w.Name, workerapi.Address{Address: w.Spec.Address, Link: w.Spec.Link})
	switch {
	case errors.Is(err, rpc.ErrUnknownCall), errs.KindOf(err) == errs.Refused: // an earlier release, or a link without ARP
		c.log.Warn("only the operator's word says that nobody has the address", "workload", w.Name, "error", err)
	case err != nil:
		return errs.New(errs.KindOf(err), "ask %s whether %s still answers at its address: %w", from, w.Name, err).
			WithNext("repeat the command, or choose another host with --to")
	case holder != "" && holder != workload.ThisHost:
		return notOff(w, w.Owner, holder)
	}
	return nil
}

// notOff says that a host that is said to be off still answers at its workload's address.
func notOff(w record.Workload, host, holder string) error {
	address, _, _ := strings.Cut(w.Spec.Address, "/")
	return errs.New(errs.Refused, "host %s is not off: %s still answers at %s, the address of %s", host, holder, address,
		w.Name).
		WithNext("switch %s off, or pull its network cables, and repeat the command; if the address has gone to another "+
			"machine, give that one another", host)
}

// recovered reports whether a workload is running after a recovery that matches o.
func (l *lead) recovered(w record.Workload, o api.RecoverOptions) bool {
	r := w.Recovery
	if r == nil || w.Life != record.Started || w.Epoch != r.Epoch || w.Migration != "" ||
		l.presence.silent(w.Owner, time.Now()) {
		return false
	}
	later := o.Point.Sub(r.Point) // of points in the same second
	return (o.To == "" || o.To == r.To) && (o.Off == "" || o.Off == r.From) &&
		(o.Point.IsZero() || later >= 0 && later < time.Second)
}

// isGone returns nil if the workload cannot be running on its owner: the host has reported the tree's end, or the
// caller declares the host off. vouched is true if that declaration is the only evidence.
func (c *Coordinator) isGone(
	ctx context.Context, l *lead, w record.Workload, o api.RecoverOptions,
) (vouched bool, err error) {
	_, unknown := c.hostRecord(w.Owner)
	now := time.Now()
	silent := unknown == nil && l.presence.silent(w.Owner, now)
	switch proof, err := protect.ProofOf(w, silent, o.Off); {
	case err != nil:
		return false, err
	case proof == protect.Ended:
		return false, nil
	case proof == protect.Lives:
		err := c.livesOn(ctx, l, w, o)
		if errs.KindOf(err) == errs.Conflict || o.Off == "" || !l.fallsSilent(ctx, w.Owner) {
			return false, err
		}
		now = time.Now()
	}
	if err := c.isOff(ctx, l, w.Owner); err != nil {
		return true, err
	}
	return true, protect.SendsPoints(w, l.presence.newestPoint(w), l.presence.silentFor(w.Owner, now), now)
}

// fallsSilent waits until a host counts as silent or reports again, because it may have died a moment ago.
func (l *lead) fallsSilent(ctx context.Context, host string) bool {
	for last := l.presence.of(host).At; l.presence.of(host).At.Equal(last); {
		if l.presence.silent(host, time.Now()) {
			return true
		}
		if !wait.Sleep(ctx, knockEvery) {
			return false
		}
	}
	return false
}

// livesOn says why a workload whose owner is heard of cannot be recovered.
func (c *Coordinator) livesOn(ctx context.Context, l *lead, w record.Workload, o api.RecoverOptions) error {
	ctx, cancel := context.WithTimeout(ctx, askWithin)
	defer cancel()
	state, err := c.stateOn(ctx, w.Owner, w.Name)
	switch {
	case err != nil && errs.KindOf(err) != errs.NotFound:
		return errs.New(errs.KindOf(err), "host %s was heard of a moment ago: %w", w.Owner, err).
			WithNext("see that it is off, and try again in %s with --off %s", silence, w.Owner)
	case err != nil && w.Life == record.Started:
		why := missing(w)
		return errs.New(errs.Conflict, "%s", why.Text).
			WithNext("look on %s whether it runs; if not, switch %[1]s off and try again with --off %[1]s", w.Owner)
	case err != nil, ended(state): // the record is about to learn it
		return errs.New(errs.Unavailable, "host %s has only just said what became of %s", w.Owner, w.Name).
			WithNext("try again in %s", silence)
	}
	lives := errs.New(errs.Conflict, "%s is %s on %s: there is nothing to recover", w.Name, state, w.Owner)
	if _, err := c.choosePoint(ctx, l, w, o); err != nil { // nobody must be told to stop what cannot come back
		return lives.WithNext("nor could it go back: %s", err)
	}
	return lives.WithNext("drover drill %s rehearses a recovery; to go back to the restore point: drover stop %[1]s, "+
		"then repeat this command", w.Name)
}

// choosePoint returns the restore point that o asks for, on the host that is best for it.
func (c *Coordinator) choosePoint(
	ctx context.Context, l *lead, w record.Workload, o api.RecoverOptions,
) (api.Point, error) {
	if o.To != "" {
		if _, err := c.awake(l, o.To); err != nil {
			return api.Point{}, err
		}
	}
	all := c.pointsOf(ctx, l, []record.Workload{w})
	if len(all.Points) == 0 {
		return api.Point{}, noPoints(w, all.Unheard)
	}
	owners := l.presence.of(w.Owner).Facts.Engine.Version
	return protect.ChoosePoint(w, c.ofOneInstant(ctx, l, all.Points), o, func(host string) int64 {
		if engine.Older(l.presence.of(host).Facts.Engine.Version, owners) {
			return -1 // the last choice: it restores only points from before the owner's upgrade
		}
		return l.room(c, host)
	})
}

// room returns how much memory a host has for a tree that comes; none if it is to get none.
func (l *lead) room(c *Coordinator, host string) int64 {
	if h, err := c.hostRecord(host); err != nil || h.Cordoned {
		return 0
	}
	return l.presence.of(host).Facts.MemoryFree
}

func noPoints(w record.Workload, unheard []string) error {
	if len(unheard) > 0 {
		return errs.New(errs.Unavailable, "the restore points of %s are on %s, and no host that has one answers",
			w.Name, strings.Join(unheard, ", ")).WithNext(seeWorker)
	}
	return errs.New(errs.NotFound, "no host keeps a restore point of %s", w.Name).
		WithNext("drover explain %s says what else can be done", w.Name)
}
