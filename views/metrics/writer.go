package metrics

import (
	"time"

	"drover/internal/promtext"
)

type writer = promtext.Writer

func truth(b bool) float64 {
	if b {
		return 1
	}
	return 0
}

func timestamp(t time.Time) float64 { return float64(t.UnixMilli()) / 1000 }

// table writes gauges that have one sample for each row.
type table[R any] struct {
	w      *writer
	rows   []R
	labels func(R) []string
}

func (t table[R]) gauge(name, help string, value func(R) float64) {
	put := t.w.Gauge(name, help)
	for _, r := range t.rows {
		put(value(r), t.labels(r)...)
	}
}

// where returns the table with only some of its rows.
func (t table[R]) where(keep func(R) bool) table[R] {
	kept := table[R]{w: t.w, labels: t.labels}
	for _, r := range t.rows {
		if keep(r) {
			kept.rows = append(kept.rows, r)
		}
	}
	return kept
}
