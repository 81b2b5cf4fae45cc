package metrics

import (
	"time"

	"drover/coordinator/api"
	"drover/internal/model/migration"
	"drover/internal/promtext"
	"drover/views"
)

// endedMoves counts the migrations that end while the exporter runs. The record keeps the last 1,000 and no totals.
type endedMoves struct {
	seen views.Seen // nil before the first snapshot

	done, rolledBack, overBudget, copied float64
	pause, duration                      *promtext.Histogram
}

func newEndedMoves() *endedMoves {
	return &endedMoves{
		pause:    promtext.NewHistogram(.025, .05, .075, .1, .15, .2, .3, .5, .75, 1, 2, 5, 10, 30),
		duration: promtext.NewHistogram(1, 2.5, 5, 10, 30, 60, 120, 300, 600, 1800, 3600),
	}
}

// count adds the moves that have ended since the last call. The first call counts none: Prometheus would take them for
// a burst at every restart of the exporter.
func (e *endedMoves) count(moves []api.MoveRow) {
	first, now := e.seen == nil, time.Now()
	if first {
		e.seen = views.Seen{}
	}
	for _, m := range moves {
		if !m.Phase.Final() || !e.seen.Add(string(m.ID), now) || first {
			continue
		}
		e.copied += float64(m.Sent)
		if m.Phase != migration.Done {
			e.rolledBack++
			continue
		}
		e.done++
		e.overBudget += truth(m.Downtime.Missed)
		e.duration.Observe(max(0, m.Ended.Sub(m.Began)))
		if m.Downtime.Measured > 0 {
			e.pause.Observe(m.Downtime.Measured)
		}
	}
	e.seen.Prune(now)
}

func (e *endedMoves) write(w *writer) {
	ended := w.Counter("migrations_ended_total", "Moves that ended, by result.")
	ended(e.done, "result", "done")
	ended(e.rolledBack, "result", "rolled_back")
	w.Counter("migrations_over_budget_total", "Moves whose pause was longer than their --downtime.")(e.overBudget)
	w.Counter("migration_copied_bytes_total", "What ended moves copied, before compression.")(e.copied)
	w.Histogram("migration_blackout_seconds", "How long moved services were paused.", e.pause)
	w.Histogram("migration_duration_seconds", "How long moves took, from admission to their end.", e.duration)
}
