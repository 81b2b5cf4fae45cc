package move

import (
	"context"
	"time"

	"drover/engine/track"
	"drover/internal/errs"
	workerapi "drover/worker/api"
	"drover/worker/capture"
)

// catchUp sends what the tree has written while the freeze was granted and CRIU started. CRIU waits for it, so the freeze
// follows the last round at once.
//
// These rounds leave the files alone, because the dump's options already name the tree's tmpfs mounts. They publish
// nothing, because the coordinators and the clients would handle the events during the freeze.
func (c *precopy) catchUp(ctx context.Context) error {
	if !catchesUp(c.rounds) {
		return nil
	}
	inTime, cancel := context.WithTimeout(ctx, catchUpTime)
	defer cancel()
	s := &catchingUp{precopy: c, inTime: inTime, first: len(c.caughtUp)}
	if err := c.capture.Rounds(ctx, s); err != nil { // not inTime: an interrupted round would make the tracker start over
		return errs.Wrap(err, "copy the last changes")
	}
	return ctx.Err()
}

// catchingUp is the capture.Schedule of catchUp.
type catchingUp struct {
	precopy *precopy
	inTime  context.Context
	first   int // the index in precopy.caughtUp of its first round
}

func (s *catchingUp) BeforeRound(context.Context) (capture.RoundOptions, error) {
	options := capture.RoundOptions{Files: capture.NoFiles}
	if exact, ok := track.AsExact(s.precopy.capture.Tracker); ok {
		options.Tracker = exact // no fallback now: another tracker may need another kind of dump
	}
	return options, nil
}

func (s *catchingUp) AfterRound(_ context.Context, r capture.Round) (again bool, _ error) {
	c, copied := s.precopy, time.Now()
	sent, err := c.out.EndRound(s.inTime)
	if err != nil {
		return false, nil //nolint:nilerr // the freeze sends what is still queued, or finds the stream broken
	}
	c.caughtUp = append(c.caughtUp, workerapi.Round{
		Track: r.Memory.RoundReport, PagesSent: sent.PagesSent, PagesFound: sent.PagesFound, WireBytes: sent.WireBytes,
		Took: r.Took + time.Since(copied),
	})
	return s.inTime.Err() == nil && catchesUpAgain(c.caughtUp[s.first:]), nil
}
