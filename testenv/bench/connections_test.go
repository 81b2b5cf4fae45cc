package bench

import (
	_ "embed"
	"net"
	"os"
	"strconv"
	"testing"
	"time"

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
			crowd.Close()
			c.Do(b, "rm", "--force", "server")
			b.Logf("%s: drover %.0f ms, predicted %.0f ms, longest wait %.0f ms; plain CRIU %.0f ms", s.name, median(ours), median(predicted), median(waits), median(plain))
			b.ReportMetric(median(ours)/median(plain), "×CRIU/"+s.name)
		}
	}
}
