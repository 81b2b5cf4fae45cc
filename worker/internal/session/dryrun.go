package session

import (
	"context"

	workerapi "drover/worker/api"
	"drover/worker/internal/session/cutover"
)

// dryRounds is how many rounds a dry run makes: the second is the first to show what the tree writes.
const dryRounds = 2

// dryRun makes real rounds and publishes a forecast from them. The tree is never frozen, and the session then waits to
// be aborted.
func (s *source) dryRun(ctx context.Context) error {
	if s.cold() {
		return s.forecastCold(ctx)
	}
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
