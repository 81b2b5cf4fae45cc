package move

import (
	"context"

	"drover/worker/capture"
)

// dryRounds is how many rounds a dry run makes: the second is the first to show what the tree writes.
const dryRounds = 2

// drySchedule is the capture.Schedule of a dry run, live or cold. Its rounds are measured like those of a move.
type drySchedule struct {
	begin func(context.Context) (capture.RoundOptions, error)
	end   func(context.Context, capture.Round) error
	made  int
}

func (s *drySchedule) BeforeRound(ctx context.Context) (capture.RoundOptions, error) {
	return s.begin(ctx)
}

func (s *drySchedule) AfterRound(ctx context.Context, r capture.Round) (again bool, _ error) {
	s.made++
	return s.made < dryRounds, s.end(ctx, r)
}
