package races

import (
	"context"
	"errors"
	"io"
	"net/http"
	"sync"
	"testing"
	"time"

	"drover/coordinator/api"
	"drover/testenv/internal/fixture"
)

// metricsAt is where `drover metrics` listens on the first coordinator's host.
const metricsAt = "127.0.0.1:7290"

func (s site) readMetrics(ctx context.Context) (string, error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+metricsAt+"/metrics", nil)
	if err != nil {
		return "", err
	}
	resp, err := (&http.Transport{DialContext: s.Coordinators[0].Dial, DisableKeepAlives: true}).RoundTrip(req)
	if err != nil {
		return "", err
	}
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	return string(text), err
}

func (s site) scrape(t *testing.T) string {
	t.Helper()
	ctx, cancel := fixture.Context(t)
	defer cancel()
	text, err := s.readMetrics(ctx)
	fixture.Check(t, err)
	return text
}

// keepAsking reads the cluster's state every second, as dashboards do, until stop is called. Single rounds fail while
// a leader or a host is missing, but one at least must get all its answers.
func (s site) keepAsking(t *testing.T) (stop func()) {
	ctx, cancel := context.WithCancel(t.Context())
	var asking sync.WaitGroup
	asking.Go(func() {
		var last error
		answered := false
		for tick := time.Tick(time.Second); ; {
			select {
			case <-tick:
				last = s.askAll(ctx)
				answered = answered || last == nil
			case <-ctx.Done():
				if !answered && !t.Failed() {
					t.Errorf("no round of questions was answered: %v", last)
				}
				return
			}
		}
	})
	stop = func() { cancel(); asking.Wait() }
	t.Cleanup(stop)
	return stop
}

func (s site) askAll(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	c, err := s.Connect(ctx)
	if err != nil {
		return err
	}
	return errors.Join(
		errorOf(s.readMetrics(ctx)), errorOf(c.Overview(ctx, api.OverviewQuery{})), errorOf(c.Health(ctx)),
		errorOf(c.Explain(ctx, "busy")), errorOf(c.Explain(ctx, "alpha")), errorOf(c.Points(ctx, "")), errorOf(c.Networks(ctx)),
		errorOf(c.Migrations(ctx, "")), errorOf(c.Plans(ctx)),
	)
}

func errorOf[T any](_ T, err error) error { return err }
