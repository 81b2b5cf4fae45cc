package programs

import (
	"math/rand/v2"
	"os"
	"slices"
	"testing"
	"time"

	"drover/testenv/cluster"
	"drover/testenv/host/hosttest"
)

// BenchmarkRemovedDropIn measures how long a host that nginx has left could start it after `systemctl revert`: until the
// drop-in is back, and systemd has read it.
func BenchmarkRemovedDropIn(b *testing.B) {
	c, err := cluster.New(b.Context(), hosttest.Bed(b), cluster.Options{
		Drover: program(b, "drover"), Coordinators: []string{"ceres"}, Workers: []string{"alpha", "beta"}, Systemd: true,
	})
	if err != nil {
		b.Fatal(err)
	}
	alpha := c.Workers[0].Host
	hosttest.Run(b, alpha, "sh", "-ec", "echo 20000 > /proc/sys/kernel/ns_last_pid; systemctl -q enable --now nginx")
	hosttest.Run(b, c.Coordinators[0].Host, drover, "adopt", "web", "--unit", "nginx", "--host", "alpha")
	if _, err := c.Migrate(b.Context(), nil, "web", "beta", "--probation", "500ms", "--policy", "must-move", "--downtime", "20s"); err != nil {
		b.Fatal(err)
	}
	var took []time.Duration
	for b.Loop() {
		time.Sleep(rand.N(time.Second)) // else each removal would follow a check at the same distance
		hosttest.Run(b, alpha, "systemctl", "revert", "nginx")
		began := time.Now()
		for _, err := os.Stat(alpha.Path(nginxDropIn)); err != nil; _, err = os.Stat(alpha.Path(nginxDropIn)) {
			if time.Sleep(5 * time.Millisecond); time.Since(began) > hosttest.Patience {
				b.Fatal(err)
			}
		}
		hosttest.Eventually(b, "systemd has read the drop-in", func() bool {
			_, err := alpha.Run(b.Context(), "sh", "-c", nginxIsDisarmed)
			return err == nil
		})
		took = append(took, time.Since(began))
	}
	slices.Sort(took)
	b.ReportMetric(0, "ns/op")
	b.ReportMetric(took[len(took)/2].Seconds(), "s-median")
	b.ReportMetric(took[len(took)-1].Seconds(), "s-longest")
}
