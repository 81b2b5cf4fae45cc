package controller

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"
)

func TestSeriesStartAtZeroAndCount(t *testing.T) {
	m := NewMetrics([]string{"owner", "volume"})
	shows := func(lines ...string) {
		t.Helper()
		got := httptest.NewRecorder()
		m.Handler().ServeHTTP(got, httptest.NewRequest(http.MethodGet, "/metrics", nil))
		for _, line := range lines {
			if !strings.Contains(got.Body.String(), "\ndrover_kube_"+line+"\n") {
				t.Fatalf("%s is missing from:\n%s", line, got.Body)
			}
		}
	}
	shows(`moved_total 0`, `not_moved_total{reason="owner"} 0`, `cold_evictions_total{reason="volume"} 0`, `retries_total{reason="owner"} 0`)
	m.Leads(true)
	m.Moved([]time.Duration{time.Second / 2, 2 * time.Second})
	m.NotMoved("volume", true)
	m.NotMoved("volume", false)
	m.Retried("unlisted")
	m.Pods(2, 3)
	shows(`moved_total 1`, `pause_seconds_bucket{le="1"} 1`, `pause_seconds_sum 2.5`, `not_moved_total{reason="volume"} 2`,
		`cold_evictions_total{reason="volume"} 1`, `retries_total{reason="unlisted"} 1`, `pods{state="waiting"} 3`, `leader 1`)
	m.Leads(false)
	shows(`moved_total 1`, `pods{state="moving"} 0`, `leader 0`)
}
