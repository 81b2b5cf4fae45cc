package bench

import (
	"context"
	"strings"
	"testing"
	"time"

	"drover/internal/wait"
	"drover/testenv/bench/sample"
	"drover/testenv/host"
	"drover/testenv/pgload"
)

// BenchmarkColdDatabase moves a PostgreSQL cold, and compares how long it does not answer with a restart on one host.
// -tables sets its size.
func BenchmarkColdDatabase(b *testing.B) {
	machine(b)
	c := newHosts(b)
	g := &ground{Cluster: c}
	g.shape(b, host.Shape{Rate: 10 * host.Gbit})
	db := g.database("db", "10.77.0.52")
	if err := db.Start(b.Context(), c.Cluster, c.Workers[0]); err != nil {
		b.Fatal(err)
	}
	for i := 1; b.Loop(); i++ {
		own := outage(b, db, func() error {
			_, err := c.Drover(b.Context(), "restart", db.Name, "--grace", "90s")
			return err
		})
		cold := outage(b, db, func() error {
			m, err := c.Migrate(b.Context(), nil, db.Name, c.Workers[i%2].Name, "--mode", "cold", "--deadline", "1h")
			progress("recorded %s, predicted %s; %s\n%s", m.Blackout, m.Downtime.Predicted, phases(m), roundsOf(m))
			for line := range strings.Lines(c.Workers[(i+1)%2].Daemon.Log()) {
				if strings.Contains(line, string(m.ID)) && strings.Contains(line, " took=") { // the stop, and the last files
					progress("%s", strings.TrimSpace(line))
				}
			}
			return err
		})
		if err := db.Check(b.Context()); err != nil {
			b.Fatal(err)
		}
		sample.Times("restart", own)
		sample.Times("cold move", cold)
	}
}

// outage leaves the server some changes to write at its stop, and returns the longest time without an answer during do.
func outage(b *testing.B, db *pgload.Server, do func() error) (longest time.Duration) {
	b.Helper()
	for _, statement := range []string{"checkpoint", "update pgbench_accounts set abalance = abalance + 1 where aid <= 20000"} {
		if _, err := db.Query(b.Context(), statement); err != nil {
			b.Fatal(err)
		}
	}
	done := make(chan error, 1)
	go func() { done <- do() }()
	for last, over := time.Now(), false; wait.Sleep(b.Context(), 20*time.Millisecond); {
		select {
		case err := <-done:
			if over = true; err != nil {
				b.Fatal(err)
			}
		default:
		}
		once, cancel := context.WithTimeout(b.Context(), 300*time.Millisecond) // a lost SYN would be repeated only after a second
		_, err := db.Query(once, "select 1")
		if cancel(); err != nil {
			continue
		}
		if longest, last = max(longest, time.Since(last)), time.Now(); over {
			break
		}
	}
	return longest
}
