package controller

import (
	"maps"
	"net/http"
	"slices"
	"sync"
	"time"

	"drover/internal/promtext"
)

// This file counts what one instance of drover-kube does, and serves that to Prometheus. Start with NewMetrics.

// Metrics has the counts since the program's start. It is safe for concurrent use.
type Metrics struct {
	mu                      sync.Mutex
	moved                   float64
	pauses                  *promtext.Histogram
	notMoved, cold, retried byReason
	moving, waiting, leads  float64
}

type byReason map[string]float64

func (counts byReason) write(put promtext.Sample) {
	for _, reason := range slices.Sorted(maps.Keys(counts)) {
		put(counts[reason], "reason", reason)
	}
}

// NewMetrics returns metrics in which each reason has the count 0, so that Prometheus sees its first increase.
func NewMetrics(reasons []string) *Metrics {
	zero := byReason{}
	for _, reason := range reasons {
		zero[reason] = 0
	}
	return &Metrics{
		pauses:   promtext.NewHistogram(.05, .1, .2, .3, .5, .75, 1, 2, 5, 10, 30),
		notMoved: zero, cold: maps.Clone(zero), retried: maps.Clone(zero),
	}
}

// Moved counts a pod that has moved live, with the pause of each hop.
func (m *Metrics) Moved(pauses []time.Duration) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.moved++
	for _, pause := range pauses {
		m.pauses.Observe(pause)
	}
}

// NotMoved counts a move that was given up. evictedCold says that the pod is left to an ordinary eviction.
func (m *Metrics) NotMoved(reason string, evictedCold bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.notMoved[reason]++
	if evictedCold {
		m.cold[reason]++
	}
}

// Retried counts a failed attempt that another one follows.
func (m *Metrics) Retried(reason string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.retried[reason]++
}

// Pods sets how many pods move now, and how many wait to.
func (m *Metrics) Pods(moving, waiting int) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.moving, m.waiting = float64(moving), float64(waiting)
}

// Leads sets whether this instance moves the pods. Only a leader reports pods, so that a sum counts each once.
func (m *Metrics) Leads(leads bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.leads = 0; leads {
		m.leads = 1
	}
}

// Handler serves the metrics at /metrics.
func (m *Metrics) Handler() http.Handler {
	mux := http.NewServeMux()
	mux.HandleFunc("GET /metrics", func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "text/plain; version=0.0.4; charset=utf-8")
		_, _ = w.Write(m.text()) // it fails only if the scraper has gone
	})
	return mux
}

func (m *Metrics) text() []byte {
	m.mu.Lock()
	defer m.mu.Unlock()
	var w promtext.Writer
	w.Counter("kube_moved_total", "Pods that have moved live.")(m.moved)
	w.Histogram("kube_pause_seconds", "The pauses of pods that have moved; a move has up to three.", m.pauses)
	m.notMoved.write(w.Counter("kube_not_moved_total", "Moves that were given up, by reason."))
	m.cold.write(w.Counter("kube_cold_evictions_total", "Pods that could not move and were left to an ordinary eviction, by reason."))
	m.retried.write(w.Counter("kube_retries_total", "Failed attempts that were repeated, by reason."))
	pods := w.Gauge("kube_pods", "Pods that move now, or wait to.")
	pods(m.leads*m.moving, "state", "moving")
	pods(m.leads*m.waiting, "state", "waiting")
	w.Gauge("kube_leader", "1 on the instance that moves the pods.")(m.leads)
	return w.Bytes()
}
