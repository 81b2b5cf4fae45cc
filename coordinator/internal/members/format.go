package members

import (
	"context"
	"time"

	"drover/coordinator/api"
	"drover/coordinator/record"
	"drover/internal/errs"
	"drover/internal/protocol"
	"drover/internal/wait"
)

// formatPoll is how often the leader asks the other coordinators which format of the record they read, until all read the newest.
const formatPoll = 2 * time.Second

// raiseFormat raises the record's format to the newest one that every coordinator reads. It does so as leader, until ctx is done.
func (mb *Members) raiseFormat(ctx context.Context) {
	for ; ctx.Err() == nil && mb.node.Format() < mb.cfg.Reads; wait.Sleep(ctx, formatPoll) {
		if err := mb.raiseFormatOnce(ctx); err != nil {
			mb.node.Log.Info("the record's format could not be raised", "error", err)
		}
	}
}

func (mb *Members) raiseFormatOnce(ctx context.Context) error {
	mb.membership.Lock() // nobody joins between the check and the change
	defer mb.membership.Unlock()
	all, _ := commonFormat(mb.states(ctx))
	if all <= mb.node.Format() {
		return nil
	}
	if _, err := mb.node.Propose(ctx, mb.node.Self(), record.Format{To: all}); err != nil {
		return err
	}
	mb.node.Log.Info("the record's format was raised", "format", all)
	return nil
}

// commonFormat returns the newest format that every coordinator reads, and the coordinators that lag behind another. It
// returns format 0 if one does not answer, because that one may run any release.
func commonFormat(members []api.CoordinatorState) (format int, older []string) {
	newest, all := 1, protocol.Current
	for _, m := range members {
		newest, all = max(newest, m.Reads), min(all, max(m.Reads, 1))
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

// mayRead refuses a coordinator that could not read the record.
func (mb *Members) mayRead(req api.JoinRequest) error {
	if now := mb.node.Format(); max(req.Reads, 1) < now {
		return errs.New(errs.Refused, "%s cannot join: its release of drover reads the record up to format %d, the record has format %d",
			req.Name, max(req.Reads, 1), now).WithNext("install the release that the other coordinators run on %s", req.Name)
	}
	return nil
}

// AwaitOutdated blocks until ctx is done, or returns an error when the Raft node must stop, for example at a command
// that only a newer release knows.
func (mb *Members) AwaitOutdated(ctx context.Context) error {
	select {
	case <-ctx.Done():
		return nil
	case <-mb.node.Stopped():
		return mb.node.Outdated()
	}
}
