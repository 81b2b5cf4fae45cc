package bench

import (
	"bufio"
	_ "embed"
	"errors"
	"fmt"
	"net"
	"os"
	"strconv"
	"strings"
	"testing"
	"time"

	"drover/coordinator/api"
	"drover/testenv/bench/sample"
	"drover/testenv/host"
	"drover/testenv/host/hosttest"
	"drover/testenv/internal/clients"
	"drover/testenv/internal/fixture"
)

//go:embed hold.py
var holdSource string

var (
	nginxCommand = []string{"nginx", "-c", nginxConfig}
	redisCommand = []string{"redis-server", "--save", "", "--protected-mode", "no", "--maxclients", "6000", "--port", "80"}
)

// crowdedServers listen on port 80.
var crowdedServers = []struct {
	name        string
	command     []string
	protocol    clients.Protocol
	all, active int
}{
	{"nginx-quiet", nginxCommand, clients.HTTP, 10_000, 0},
	{"nginx-tenth-active", nginxCommand, clients.HTTP, 10_000, 1_000},
	{"redis-all-active", redisCommand, clients.Redis, 5_000, 5_000},
	{"redis-one-client", redisCommand, clients.Redis, 1, 1},
}

// manyNginx has eight workers, because a process may have no more than 20,000 descriptors on some machines. Each port takes
// the connections of one client program.
const manyNginx = `daemon off; user root; pid /dev/null; error_log stderr; worker_processes 8; worker_rlimit_nofile 19000;
events { worker_connections 18000; }
http { access_log off; keepalive_timeout 1h; keepalive_time 1h; server { %s return 204; } }`

// BenchmarkManyConnections moves an nginx with ever more quiet connections. It reports the pause, the whole move and the
// peak memory of the workers.
func BenchmarkManyConnections(b *testing.B) {
	machine(b)
	const each, most = 12_500, 8
	c, listens := newHosts(b, "python"), ""
	for port := range most {
		listens += fmt.Sprintf("listen %d reuseport backlog=4096; ", 80+port)
	}
	for _, w := range c.Workers {
		fixture.Check(b, os.WriteFile(w.Host.Path(nginxConfig), fmt.Appendf(nil, manyNginx, listens), 0o600))
	}
	c.Do(b, append([]string{"run", "server", "--host", "alpha", "--address", droverAddress + "/24", "--"}, nginxCommand...)...)
	var holders []func()
	for at := 0; b.Loop(); {
		for n := 1; n <= most; n *= 2 {
			for len(holders) < n {
				holders = append(holders, hold(b, c.Client, 80+len(holders), each))
			}
			var pauses, whole []time.Duration
			for range max(3, *repeat) {
				at = 1 - at
				began := time.Now()
				m, err := c.Migrate(b.Context(), nil, "server", c.Workers[at].Name, "--probation", probation, "--policy", "must-move")
				if fixture.Check(b, err); m.Progress.Carried < n*each*99/100 {
					b.Fatalf("%d of %d connections were carried", m.Progress.Carried, n*each)
				}
				pauses, whole = append(pauses, m.Blackout), append(whole, time.Since(began))
				progress("%d connections: %s; %v", n*each, m.Blackout.Round(time.Millisecond), m.Pause)
			}
			for _, ask := range holders {
				ask()
			}
			peak := hosttest.Run(b, c.Workers[0].Host, "sh", "-c", "awk '/^VmHWM/ { print int($2 / 1024) }' /proc/$(pgrep -of 'drover worker')/status")
			mebibytes, err := strconv.Atoi(strings.TrimSpace(peak))
			fixture.Check(b, err)
			name := fmt.Sprint(n*each, " connections")
			sample.Times(name, pauses...)
			sample.Times(name+", whole move", whole...)
			sample.Print(name+", worker's peak", "MiB", mebibytes)
		}
	}
}

// hold opens n connections from a program on a host, and returns a function that asks over each.
func hold(b *testing.B, from *host.Host, port, n int) (ask func()) {
	b.Helper()
	cmd := from.Command(b.Context(), "python3", "-c", holdSource, droverAddress, strconv.Itoa(port), strconv.Itoa(n), clients.HTTP.Request)
	in, err := cmd.StdinPipe()
	fixture.Check(b, err)
	out, err := cmd.StdoutPipe()
	fixture.Check(b, errors.Join(err, cmd.Start()))
	b.Cleanup(func() { _ = cmd.Wait() }) // the end of the benchmark has killed it
	answers := bufio.NewScanner(out)
	ready := func() {
		if !answers.Scan() {
			b.Fatalf("a connection to port %d has failed", port)
		}
	}
	ready()
	return func() {
		fmt.Fprintln(in)
		ready()
	}
}

// pointPauses protects a workload, and returns the pauses of its next restore points.
func pointPauses(b *testing.B, c *fixture.Cluster, name string) []time.Duration {
	b.Helper()
	c.Do(b, "protect", name, "--every", "2s")
	var pauses []time.Duration
	for last := (time.Time{}); len(pauses) < 3; {
		w := c.AwaitWorkload(b, name, "it has another point", func(w api.Workload) bool { return w.Status.Points.Newest.After(last) })
		last, pauses = w.Status.Points.Newest, append(pauses, w.Status.Points.Pause)
	}
	return pauses
}

// askEvery is how often an active client asks.
const askEvery = 200 * time.Millisecond

// BenchmarkConnections compares the pause of servers that have many clients with plain CRIU's dump and restore on one host.
// The two take turns. Plain CRIU has as many clients, but all are quiet.
func BenchmarkConnections(b *testing.B) {
	machine(b)
	c := newHosts(b, "python")
	for _, w := range c.Workers {
		fixture.Check(b, os.WriteFile(w.Host.Path(nginxConfig), nginxSource, 0o600))
	}
	for b.Loop() {
		for _, s := range crowdedServers {
			if !chosen(s.name) {
				continue
			}
			c.Do(b, append([]string{"run", "server", "--host", "alpha", "--address", droverAddress + "/24", "--"}, s.command...)...)
			address := net.JoinHostPort(droverAddress, "80")
			fixture.Dial(b, c.Client, address).Close()
			crowd, err := clients.Connect(b.Context(), c.Client, address, s.protocol, s.all)
			fixture.Check(b, err)
			var ours, predicted, waits, plain []time.Duration
			for i := range max(3, *repeat) {
				crowd.Activate(s.active, askEvery)
				m, err := c.Migrate(b.Context(), nil, "server", c.Workers[(i+1)%2].Name, "--probation", probation)
				fixture.Check(b, err)
				longest, err := crowd.Check()
				fixture.Check(b, err)
				ours, predicted, waits = append(ours, m.Blackout), append(predicted, m.Downtime.Predicted), append(waits, longest)
				load := []string{"python3", "-c", holdSource, "127.0.0.1", "80", strconv.Itoa(s.all), s.protocol.Request}
				plain = append(plain, plainCRIU(b, c.Workers[0].Host, s.command, load...))
				progress("%s: %s, predicted %s, longest wait %s; plain CRIU %s; %s; %v", s.name, m.Blackout.Round(time.Millisecond),
					m.Downtime.Predicted.Round(time.Millisecond), longest.Round(time.Millisecond), plain[i].Round(time.Millisecond), phases(m), m.Pause)
			}
			points := pointPauses(b, c, "server")
			crowd.Close()
			c.Do(b, "rm", "--force", "server")
			sample.Times(s.name, ours...)
			sample.Times(s.name+", plain CRIU", plain...)
			sample.Times(s.name+", predicted", predicted...)
			sample.Times(s.name+", longest wait", waits...)
			sample.Times(s.name+", restore point", points...)
			b.ReportMetric(median(ours)/median(plain), "×CRIU/"+s.name)
		}
	}
}
