// Package metrics exports a whole fleet to Prometheus in one scrape, and holds the alert rules and the Grafana
// dashboard that read it.
//
// Start with Exporter; fleet.go names the metrics.
package metrics

import (
	"context"
	_ "embed" // for the rules and the dashboard
	"log/slog"
	"net/http"
	"sync"
	"time"

	"drover/views"
)

// Rules is a rule file for Prometheus.
//
//go:embed rules.yaml
var Rules string

// Dashboard is a dashboard for Grafana.
//
//go:embed dashboard.json
var Dashboard string

// reuseFor is how long scrapes share one snapshot. Scrapers need no key, and must not be able to load the coordinators.
const reuseFor = time.Second

// Exporter turns snapshots into Prometheus' text format. It is safe for concurrent use.
type Exporter struct {
	snapshot func(context.Context) (views.Snapshot, error)
	log      *slog.Logger

	mu     sync.Mutex
	ended  *endedMoves
	text   []byte
	err    error
	readAt time.Time
}

// New returns an exporter. Its counters begin with its first snapshot.
func New(snapshot func(context.Context) (views.Snapshot, error), log *slog.Logger) *Exporter {
	return &Exporter{snapshot: snapshot, log: log, ended: newEndedMoves()}
}

// Scrape returns the metrics. They are valid even with an error: then drover_up is 0, and no gauge of the fleet is
// there.
func (e *Exporter) Scrape(ctx context.Context) ([]byte, error) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if time.Since(e.readAt) < reuseFor {
		return e.text, e.err
	}
	s, err := e.snapshot(ctx)
	var w writer
	w.Gauge("up", "Whether a coordinator answered the exporter.")(truth(err == nil))
	if err == nil {
		writeCluster(&w, s.Cluster)
		writeHealth(&w, s.Health)
	} else if e.err == nil {
		e.log.Warn("cannot read the cluster", "error", err)
	}
	if err == nil && s.Cluster.Leader != "" {
		writeFleet(&w, s)
		e.ended.count(s.Moves)
	}
	e.ended.write(&w)
	e.text, e.err, e.readAt = w.Bytes(), err, time.Now()
	return e.text, e.err
}

// Handler serves GET /metrics.
func (e *Exporter) Handler() http.Handler {
	mux := http.NewServeMux()
	mux.Handle("GET /{$}", http.RedirectHandler("/metrics", http.StatusFound))
	mux.HandleFunc("GET /metrics", func(w http.ResponseWriter, r *http.Request) {
		// A scraper that hangs up must not spoil the snapshot for the others. drover_up reports an error.
		text, _ := e.Scrape(context.WithoutCancel(r.Context()))
		w.Header().Set("Content-Type", "text/plain; version=0.0.4; charset=utf-8")
		_, _ = w.Write(text)
	})
	return mux
}
