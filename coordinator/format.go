package coordinator

import (
	"context"
	"time"

	"drover/coordinator/api"
	"drover/coordinator/record"
	"drover/internal/compat"
	"drover/internal/errs"
	"drover/internal/pki"
)

// lookAtReleases is how often the leader asks the other coordinators which format of the record they read, until all read the newest.
const lookAtReleases = 2 * time.Second

// raiseFormat raises the record's format to the newest one that every coordinator reads. It does so as leader, until ctx is done.
func (c *Coordinator) raiseFormat(ctx context.Context, _ *lead) {
	tick := time.NewTicker(lookAtReleases)
	defer tick.Stop()
	for c.format() < c.cfg.Reads {
		if err := c.raiseFormatOnce(ctx); err != nil {
			c.log.Info("the record's format could not be raised", "error", err)
		}
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
	}
}

func (c *Coordinator) raiseFormatOnce(ctx context.Context) error {
	c.membership.Lock() // nobody joins between the look and the change
	defer c.membership.Unlock()
	all, _ := commonFormat(c.members(ctx))
	if all <= c.format() {
		return nil
	}
	if _, err := c.node.Propose(ctx, pki.Coordinator(c.cfg.Name).String(), record.Format{To: all}); err != nil {
		return err
	}
	c.log.Info("the record's format was raised", "format", all)
	return nil
}

// commonFormat returns the newest format that every coordinator reads, and the coordinators that lag behind another. It
// returns format 0 if one does not answer, because that one may run any release.
func commonFormat(members []api.CoordinatorState) (format int, older []string) {
	newest, all := compat.First, compat.Format
	for _, m := range members {
		newest, all = max(newest, m.Reads), min(all, max(m.Reads, compat.First))
	}
	for _, m := range members {
		switch {
		case !m.Healthy:
			all = 0
		case m.Reads < newest:
			older = append(older, m.Name)
		}
	}
	return all, older
}

// format returns the record's format.
func (c *Coordinator) format() (f int) {
	c.node.Read(func(s *record.State) { f = s.FormatNow() })
	return f
}

// mayRead refuses a coordinator that could not read the record.
func (c *Coordinator) mayRead(req api.JoinRequest) error {
	if now := c.format(); max(req.Reads, compat.First) < now {
		return errs.New(errs.Refused, "%s cannot join: its release of drover reads the record up to format %d, the record has format %d",
			req.Name, max(req.Reads, compat.First), now).WithNext("install the release that the other coordinators run on %s", req.Name)
	}
	return nil
}

// awaitOutdated fails once the log has a command that only a newer release knows.
func (c *Coordinator) awaitOutdated(ctx context.Context) error {
	select {
	case <-ctx.Done():
		return nil
	case <-c.node.Stopped():
		return c.node.Outdated()
	}
}
