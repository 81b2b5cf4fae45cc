package bench

import (
	"bufio"
	cryptorand "crypto/rand"
	"flag"
	"fmt"
	"io"
	"strconv"
	"strings"
	"testing"
	"time"

	"drover/testenv/bench/report"
	"drover/testenv/bench/sample"
	"drover/testenv/host"
	"drover/testenv/host/hosttest"
	"drover/testenv/testseed"
)

var historyValue = flag.Int("history-value", 1000, "older points: bytes in each value of the redis")

// setRandomly has redis-cli set the keys with these numbers to new random bytes, which do not compress.
func setRandomly(b *testing.B, client *host.Host, keys []int) {
	in, out := io.Pipe()
	go func() {
		w, value := bufio.NewWriter(out), make([]byte, *historyValue)
		for _, key := range keys {
			cryptorand.Read(value)
			fmt.Fprintf(w, "*3\r\n$3\r\nSET\r\n$12\r\nkey:%08d\r\n$%d\r\n%s\r\n", key, len(value), value)
		}
		out.CloseWithError(w.Flush())
	}()
	defer in.Close()
	cmd := client.Command(b.Context(), "redis-cli", "-h", droverAddress, "--pipe")
	cmd.Stdin = in
	if said, err := cmd.CombinedOutput(); err != nil {
		b.Fatalf("%v: %s", err, said)
	}
}

// BenchmarkHistory measures what 24 older points of a redis take, when 1 % of its keys, drawn at random, get new values
// from each to the next.
func BenchmarkHistory(b *testing.B) {
	machine(b)
	c := newHosts(b)
	g := &ground{Cluster: c}
	keys := *pointsSize << 20 / (*historyValue + 80) // redis needs about that much more for each
	chance := testseed.Rand(b)
	for b.Loop() {
		startDrover(b, g, "redis", report.Case{Program: "redis"})
		hosttest.Eventually(b, "redis answers", func() bool { return g.pingRedis(b.Context()) == nil })
		setRandomly(b, c.Client, chance.Perm(keys))
		for i := range 25 { // a change of the protection leads to a point at once
			setRandomly(b, c.Client, chance.Perm(keys)[:keys/100])
			changed := time.Now()
			c.Do(b, "protect", "redis", "--every", "1h", "--keep", strconv.Itoa(i+1)+"d", "--to", c.Workers[1].Name)
			hosttest.Eventually(b, "the new point is packed", func() bool {
				packed := hosttest.Run(b, c.Workers[1].Host, "sh", "-c", "ls /var/lib/drover/points/redis/repository/*/points 2>/dev/null | wc -l")
				return strings.TrimSpace(packed) == strconv.Itoa(i+1)
			})
			b.Logf("point %d has taken %s", i+1, time.Since(changed).Round(time.Millisecond))
		}
		list := c.Points(b, "redis")
		said := hosttest.Run(b, c.Workers[1].Host, "sh", "-c", "du -scB1 /var/lib/drover/points/redis/repository /var/lib/drover/points/redis/older-* | tail -1")
		older, err := strconv.ParseFloat(strings.Fields(said)[0], 64)
		one, failed := strconv.ParseFloat(strings.Fields(hosttest.Run(b, c.Workers[1].Host, "du", "-sB1", "/var/lib/drover/points/redis/a"))[0], 64)
		if err != nil || failed != nil {
			b.Fatal(err, failed)
		}
		sample.Print("points", "", len(list.Points))
		sample.Print("older", "MB", older/1e6)
		sample.Print("newest", "MB", one/1e6)
		b.ReportMetric(older/one, "x-one-point")
	}
}
