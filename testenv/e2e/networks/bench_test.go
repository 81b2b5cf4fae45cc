package networks

import (
	"io"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"drover/internal/errs"
	"drover/testenv/bench/sample"
	"drover/testenv/cluster"
	"drover/testenv/host"
	"drover/testenv/host/hosttest"
	"drover/testenv/internal/fixture"
)

func median(all []float64) float64 { return slices.Sorted(slices.Values(all))[len(all)/2] }

// gaps moves web back and forth, and reports by how much each client's longest wait exceeds the blackout.
// settled returns when the network has followed a move.
func (s *site) gaps(b *testing.B, at string, settled func(from string)) {
	clients := map[string]*client{"request": s.requests(s.Client, at), "download": s.download(s.Client, at), "connect": s.newConnections(s.Client, at)}
	beyond, lost, hosts := map[string][]float64{}, 0, []string{"alpha", "beta"}
	for b.Loop() {
		missing := s.datagrams(s.Client, at)
		for _, c := range clients {
			c.gap()
		}
		m := s.Move(s.t, "web", hosts[1])
		settled(hosts[0])
		for name, c := range clients {
			s.goOn(c)
			beyond[name] = append(beyond[name], float64((c.gap()-m.Blackout).Microseconds())/1000)
		}
		lost, beyond["blackout"] = lost+missing(), append(beyond["blackout"], float64(m.Blackout.Microseconds())/1000)
		slices.Reverse(hosts)
	}
	way := strings.TrimPrefix(b.Name(), "Benchmark") + ": "
	for name, all := range beyond {
		sample.Print(way+name, "ms", all...)
	}
	sample.Print(way+"datagrams lost", "", lost)
	b.ReportMetric(0, "ns/op")
}

func BenchmarkGapsThroughAPublishedPort(b *testing.B) {
	s := newSite(b, cluster.Options{})
	s.drover("network add inner 10.88.0.0/16")
	s.run("web", "--host alpha --network inner --publish 7000 --publish 7000/udp")
	s.gaps(b, s.door("gamma", 7000), func(string) {})
}

func BenchmarkGapsWhileAProviderSwitches(b *testing.B) {
	p := newProvider(b, cluster.Options{}, 3*time.Second)
	p.gaps(b, p.run("web", "--host alpha --network vpc"), func(from string) { p.eventually("ok-to-stop " + from) })
}

// BenchmarkTunnel compares one connection between two hosts: to a workload through the tunnel, to a program through
// WireGuard alone, to the workload by plain routing, and to a program in the host's own network.
func BenchmarkTunnel(b *testing.B) {
	s := newSite(b, cluster.Options{Workers: []string{"alpha", "beta"}})
	alpha := s.Alpha.Host
	s.drover("network add dc 10.99.0.0/24 --announce table")
	web := s.run("web", "--host alpha --network dc")
	fixture.Sh(s.t, s.Router, "ip route add 10.99.0.1 via "+addressOf(alpha))
	hosttest.Start(b, alpha, "traffic", traffic)
	s.Install(b, "./testenv/victims/wirepeer")
	hosttest.Start(b, alpha, "wirepeer", "wirepeer", "1", addressOf(s.Beta.Host))
	hosttest.Start(b, s.Beta.Host, "wirepeer", "wirepeer", "2", addressOf(alpha))
	ways := []struct {
		name string
		from *host.Host
		at   string
	}{{"tunnel", s.Beta.Host, web}, {"wireguard", s.Beta.Host, "10.200.0.1:7000"}, {"routed", s.Client, web}, {"host", s.Client, s.door("alpha", 7000)}}
	measured := map[string][]float64{}
	for b.Loop() {
		for _, w := range ways {
			s.reach(w.from, w.at)
			measured[w.name+"-Gbit/s"] = append(measured[w.name+"-Gbit/s"], s.throughput(w.from, w.at))
			measured[w.name+"-trip-µs"] = append(measured[w.name+"-trip-µs"], s.roundTrip(w.from, w.at))
		}
	}
	var shares []float64
	for i, alone := range measured["wireguard-Gbit/s"] {
		shares = append(shares, 100*measured["tunnel-Gbit/s"][i]/alone)
	}
	sample.Print("tunnel of wireguard", "%", shares...)
	for _, w := range ways {
		sample.Print(w.name+"-Gbit/s", "Gbit/s", measured[w.name+"-Gbit/s"]...)
		sample.Print(w.name+"-trip-µs", "µs", measured[w.name+"-trip-µs"]...)
	}
	b.ReportMetric(0, "ns/op")
}

func (s *site) throughput(from *host.Host, at string) float64 {
	c, err := ask(s.t.Context(), from, at, "download 0")
	fixture.Check(s.t, err)
	defer c.Close()
	began := time.Now()
	fixture.Check(s.t, c.SetReadDeadline(began.Add(2*time.Second)))
	size, err := io.CopyBuffer(struct{ io.Writer }{io.Discard}, struct{ io.Reader }{c}, make([]byte, 256<<10))
	fixture.Check(s.t, errs.Except(err, os.ErrDeadlineExceeded))
	return float64(size) * 8 / float64(time.Since(began).Nanoseconds())
}

func (s *site) roundTrip(from *host.Host, at string) float64 {
	c, err := ask(s.t.Context(), from, at, "echo")
	fixture.Check(s.t, err)
	defer c.Close()
	var all []float64
	for b := []byte{0}; len(all) < 1000; {
		began := time.Now()
		_, err := c.Write(b)
		fixture.Check(s.t, err)
		_, err = io.ReadFull(c, b)
		fixture.Check(s.t, err)
		all = append(all, float64(time.Since(began).Nanoseconds())/1000)
	}
	return median(all)
}
