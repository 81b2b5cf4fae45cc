package session

import (
	"context"
	"time"

	"drover/engine/track"
	"drover/internal/errs"
	workerapi "drover/worker/api"
	"drover/worker/internal/session/cutover"
)

// catchUp sends what the tree wrote while the freeze was granted and CRIU started. CRIU waits for it, so the freeze
// follows the last round at once.
//
// These rounds leave the files alone, because the dump's options already name the tree's tmpfs mounts. They publish
// nothing, because the coordinators and the clients would handle the events during the freeze.
func (s *source) catchUp(ctx context.Context) error {
	if !cutover.CatchesUp(s.rounds) {
		return nil
	}
	tracker := s.tracker
	if exact, ok := track.AsExact(tracker); ok {
		tracker = exact // no fallback now: another tracker may need another kind of dump
	}
	inTime, cancel := context.WithTimeout(ctx, cutover.CatchUpTime)
	defer cancel()
	for first := len(s.caughtUp); inTime.Err() == nil && cutover.CatchesUpAgain(s.caughtUp[first:]); {
		begun := time.Now()
		stats, err := tracker.Round(ctx, s.out.offer) // an interrupted round would make the tracker start over
		if err == nil {
			err = s.out.drop(stats.Gone)
		}
		if err != nil {
			return errs.Wrap(err, "copy the last changes")
		}
		cost, err := s.out.EndRound(inTime)
		if err != nil {
			break // the freeze sends what is still queued, or finds the stream broken
		}
		s.caughtUp = append(s.caughtUp, workerapi.Round{
			Track: stats, PagesSent: cost.PagesSent, PagesFound: cost.PagesFound, WireBytes: cost.WireBytes, Took: time.Since(begun),
		})
	}
	return ctx.Err()
}
