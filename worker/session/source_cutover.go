package session

import (
	"context"
	"errors"
	"time"

	"drover/internal/errs"
	"drover/transfer"
	"drover/worker/tree"
)

// sendsWithin is how long nothing of a frozen tree may arrive at the target before the cut-over is called off.
const sendsWithin = time.Minute

// errLate is why a cut-over is called off that has taken longer than a strict source may.
var errLate = errors.New("the tree has stood still for too long")

// cost is what a part of a frozen tree took.
type cost struct {
	what string
	took time.Duration
}

// spent notes what the costliest part of something that was sent of the frozen tree took.
func (s *source) spent(what string, took time.Duration) {
	if took > s.costly.took {
		s.costly = cost{what, took}
	}
}

// cutOver freezes the tree and sends the rest. It may be called off, by its user's limit or because the target gets nothing any more: then the
// tree goes on here.
func (s *source) cutOver(ctx context.Context) error {
	ctx, s.callOff = context.WithCancelCause(ctx)
	defer s.callOff(nil)
	defer context.AfterFunc(ctx, s.out.cut)()
	go s.watchSending(ctx)
	err := s.freeze(ctx)
	if err == nil {
		err = s.stage(ctx)
	}
	switch why := context.Cause(ctx); {
	case err == nil:
		return nil
	case errors.Is(err, errLate) || errors.Is(why, errLate):
		s.early.end() // which knows what took so long
		return errs.New(errs.Refused, "the cut-over of %s was called off: it would take much longer than the %s allowed; the costliest part was %s, with %s until then",
			s.req.Spec.Name, s.limits.Downtime, s.costly.what, s.costly.took.Round(time.Millisecond)).
			WithNext("allow more with --downtime, leave out --strict, or move it when it writes less")
	case errs.KindOf(why) == errs.Timeout:
		return why
	}
	return err
}

// mustEnd has the cut-over called off if the tree, which stands still from now on, does so for longer than its user allows.
func (s *source) startDeadline() {
	if most := s.limits.Longest(); most > 0 {
		s.late = time.AfterFunc(most, func() { s.callOff(errLate) })
	}
}

// inTime lifts that limit, and says whether it has been kept.
func (s *source) stopDeadline() bool { return s.late == nil || s.late.Stop() }

// watchSending calls the cut-over off if the target has taken nothing for a long time of what there is for it.
func (s *source) watchSending(ctx context.Context) {
	var still tree.Stillness
	within := s.host.stillFor(sendsWithin)
	for {
		select {
		case <-time.After(lookRunning):
		case <-ctx.Done():
			return
		}
		beats := uint64(0)
		// The target says what it has taken every so many bytes, and when it has been told that it has all.
		if now := s.out.Progress(); now.WaitingBytes >= transfer.AckEvery || now.WaitingBytes > 0 && s.finishing.Load() {
			beats = now.AckedBytes + 1
		}
		if still.Look(beats, time.Now()) >= within {
			s.callOff(errs.New(errs.Timeout, "%s has taken nothing of the frozen tree for %s", s.req.Target.Host, within).WithNext("see that the hosts reach each other"))
			return
		}
	}
}
