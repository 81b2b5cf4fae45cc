package session

import (
	"context"

	workerapi "drover/worker/api"
	"drover/worker/session/cutover"
)

// dryRounds is how many rounds a dry run makes: the second is the first to show what the tree writes.
const dryRounds = 2

// rehearse is work for a dry run: it makes real rounds and tells what they forecast. The tree is never frozen; the
// session waits to be undone.
func (s *source) dryRun(ctx context.Context) error {
	if err := s.mayThrottle(); err != nil {
		return err
	}
	for range dryRounds {
		if err := s.round(ctx); err != nil {
			return err
		}
	}
	f := cutover.Forecast(s.limits, s.rounds, s.progress().PagesTotal, s.costs())
	s.publish("dry run", func(st *workerapi.SessionState) { st.Step, st.Progress.Forecast = workerapi.StepReady, &f })
	return nil
}
