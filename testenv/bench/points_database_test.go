package bench

import (
	"context"
	"flag"
	"os"
	"regexp"
	"runtime"
	"strconv"
	"strings"
	"testing"
	"time"

	"drover/testenv/bench/sample"
	"drover/testenv/cluster"
	"drover/testenv/host"
	"drover/testenv/host/hosttest"
	"drover/testenv/pgload"
)

var (
	databaseRate = flag.Int("rate", 0, "restore points of a database: transactions a second that its clients ask for; 0: as many as go")
	databaseFor  = flag.Duration("for", time.Minute, "restore points of a database: how long its clients work without points, and with them")
	databaseDies = flag.Bool("recover", true, "restore points of a database: also measure its recovery")
)

const databaseEvery = "5s"

// BenchmarkPointsOfADatabase takes a restore point every five seconds of a PostgreSQL that eight clients work on, and compares how much they get done
// with how much they do without points. Then it kills the host, looks at what is recovered, and compares the time of that
// with copying the files.
func BenchmarkPointsOfADatabase(b *testing.B) {
	machine(b)
	c := newHosts(b)
	g := &ground{Cluster: c}
	for b.Loop() {
		db := g.database("db", "10.77.0.52")
		if err := db.Start(b.Context(), c.Cluster, c.Workers[0]); err != nil {
			b.Fatal(err)
		}
		if err := db.Warm(b.Context()); err != nil {
			b.Fatal(err)
		}
		work := db.Begin(b.Context(), 8, *databaseRate)
		alone := g.transactions(b, db, func() {})
		c.Do(b, "protect", db.Name, "--every", databaseEvery)
		g.settle(b, c.Workers[1])
		progress("%.0f transactions a second without points; the first point is kept", alone)
		var points pointsSeen
		takes, keeps := processorShare(b, c.Workers[0]), processorShare(b, c.Workers[1])
		protected := g.transactions(b, db, func() { points.add(g.Workload(b, db.Name)) })
		sample.Print("without points", "transactions/s", alone)
		sample.Print("with points", "transactions/s", protected)
		sample.Print("lost", "%", 100*(1-protected/alone))
		sample.Times("interval", points.apart...)
		sample.Times("pause", points.pauses...)
		sample.Print("CPUs for taking", "%", takes())
		sample.Print("CPUs for storing", "%", keeps())
		if !*databaseDies {
			continue
		}
		back := g.dies(b, db.Name, func() { flush(b, g.Workers[1], "/var/lib/drover/points") }, func(ctx context.Context) error {
			ctx, cancel := context.WithTimeout(ctx, time.Second)
			defer cancel()
			_, err := db.Query(ctx, "select 1")
			return err
		})
		told, err := work.WentBack(b.Context(), g.Workload(b, db.Name).Recovery.Point)
		if err != nil {
			b.Fatal(err)
		}
		sample.Times("recovery", back)
		sample.Print("transactions found whole", "", told)
		sample.Times("cp", g.copies(b, db)...)
		size, err := strconv.Atoi(strings.Fields(hosttest.Run(b, c.Workers[1].Host, "du", "-sm", db.Dir))[0])
		if err != nil {
			b.Fatal(err)
		}
		sample.Print("files", "MiB", size)
	}
}

// flush lets a timed copy of a directory begin with a disk that has nothing left to write, and with none of the
// directory's files in the page cache.
func flush(b *testing.B, m *cluster.Member, dir string) {
	b.Helper()
	hosttest.Run(b, m.Host, "sync", "-f", dir, host.Disk)
	// A file may vanish meanwhile.
	hosttest.Run(b, m.Host, "sh", "-c", "find "+dir+" -type f -size +64k -exec dd if={} iflag=nocache count=0 status=none ';' || true")
}

// copies stops a recovered server, and times three copies of its files on its host. Like a recovery, cp does not wait
// for the disk to have them.
func (g *ground) copies(b *testing.B, db *pgload.Server) (took []time.Duration) {
	b.Helper()
	g.Do(b, "stop", db.Name)
	on := g.Workers[1]
	for range 3 {
		flush(b, on, db.Dir)
		begun := time.Now()
		hosttest.Run(b, on.Host, "cp", "-a", "--reflink=never", db.Dir, db.Dir+"-copy")
		took = append(took, time.Since(begun).Round(time.Millisecond))
		hosttest.Run(b, on.Host, "rm", "-r", db.Dir+"-copy")
	}
	return took
}

// processorShare returns a function that says what a host's worker has used since, in per cent of all processors.
func processorShare(b *testing.B, m *cluster.Member) func() float64 {
	b.Helper()
	used := func() (ticks int) { // of 10 ms, with those of children that have ended
		for _, pid := range m.Processes(regexp.MustCompile(`drover worker`)) {
			stat, err := os.ReadFile("/proc/" + strconv.Itoa(pid) + "/stat")
			if err != nil {
				b.Fatal(err)
			}
			for _, field := range strings.Fields(string(stat))[13:17] {
				n, _ := strconv.Atoi(field) // digits
				ticks += n
			}
		}
		return ticks
	}
	begun, before := time.Now(), used()
	return func() float64 {
		return float64(used()-before) / time.Since(begun).Seconds() / float64(runtime.NumCPU())
	}
}

// transactions returns how many transactions a second a server commits. also is called each second.
func (g *ground) transactions(b *testing.B, db *pgload.Server, also func()) float64 {
	b.Helper()
	committed := func() float64 {
		said, err := db.Query(b.Context(), "select pg_stat_force_next_flush(); select sum(xact_commit) from pg_stat_database")
		if err != nil {
			b.Fatal(err)
		}
		n, err := strconv.ParseFloat(strings.TrimSpace(said), 64)
		if err != nil {
			b.Fatal(err)
		}
		return n
	}
	begun, before := time.Now(), committed()
	for time.Since(begun) < *databaseFor {
		also()
		<-time.After(time.Second)
	}
	return (committed() - before) / time.Since(begun).Seconds()
}
