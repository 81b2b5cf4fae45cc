package coordinator

import (
	"context"
	"time"

	"drover/coordinator/api"
	"drover/coordinator/record"
	"drover/internal/errs"
)

// RemoveHost removes a host. If it owns workloads, the caller must declare it permanently off, and they become lost.
func (c *Coordinator) RemoveHost(ctx context.Context, name string, o api.RemoveHostOptions) (api.HostRemoval, error) {
	var out api.HostRemoval
	l, err := c.leading()
	if err != nil {
		return out, err
	}
	if o.Off {
		if err := c.mayBeOff(ctx, l, name); err != nil {
			return out, err
		}
	}
	silent := l.presence.silent(name, time.Now())
	if last := c.lastPointsOn(l, name); last != "" && !o.Off {
		return out, errs.New(errs.Conflict, "host %s has the last restore points of %s, which is lost or may be", name, last).
			WithNext("drover recover %s, or drover rm %s if it is not needed any more", last, last)
	}
	_, err = c.node.Propose(ctx, by(ctx), record.HostRemove{Name: name, Off: o.Off})
	switch {
	case errs.KindOf(err) == errs.Conflict && err != nil && silent && !o.Off:
		return out, errs.New(errs.Conflict, "%w, and is not heard of", err).WithNext("%s", wayOut(name))
	case err != nil:
		return out, err
	}
	if o.Off {
		c.node.Read(func(s *record.State) {
			for _, w := range sorted(s.Workloads) {
				if w.Owner == name && w.Life == record.Lost {
					out.Lost = append(out.Lost, w.Name)
				}
			}
		})
		c.log.Warn("removed a host that an operator declared off", "host", name, "by", by(ctx), "lost", out.Lost)
	}
	l.presence.forget(name)
	return out, nil
}

// mayBeOff is like isOff, and also refuses while the outcome of a start order on the host is pending.
func (c *Coordinator) mayBeOff(ctx context.Context, l *lead, name string) error {
	if err := c.node.Fresh(ctx); err != nil {
		return err
	}
	if err := c.isOff(ctx, l, name); err != nil {
		return err
	}
	var busy string
	c.node.Read(func(s *record.State) {
		for _, has := range s.Owned(name) {
			if l.starts.taken(has) {
				busy = has
			}
		}
	})
	if busy != "" {
		return errs.New(errs.Conflict, "host %s was told to start %s, and is just being asked whether it did", name, busy).WithNext("try again in a minute")
	}
	return nil
}

// isOff refuses to treat a host as switched off if it has reported recently or answers now.
func (c *Coordinator) isOff(ctx context.Context, l *lead, name string) error {
	h, err := c.hostRecord(name)
	if err != nil {
		return err
	}
	alive := errs.New(errs.Refused, "host %s answers: it is not off", name).WithNext("drover drain %s, then drover host rm %s", name, name)
	if l.presence.doubled(name) {
		why := twoMachines(name)
		return errs.New(errs.Refused, "%s", why.Text).WithNext("%s", why.Command)
	}
	if !l.presence.silent(name, time.Now()) {
		if l.presence.of(name).At.IsZero() {
			return errs.New(errs.Unavailable, "it is not known yet whether host %s answers: %s has just begun to lead", name, c.cfg.Name).WithNext("try again in %s", silence)
		}
		return alive
	}
	if c.hostAnswers(ctx, l, h) { // its heartbeats may have ceased, and it lives
		return alive
	}
	return nil
}
