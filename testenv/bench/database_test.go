package bench

import (
	"cmp"
	"context"
	_ "embed"
	"errors"
	"flag"
	"fmt"
	"strconv"
	"strings"
	"testing"
	"time"

	"drover/coordinator/api"
	"drover/testenv/bench/report"
	"drover/testenv/bench/sample"
	"drover/testenv/host"
	"drover/testenv/host/hosttest"
	"drover/testenv/internal/fixture"
	"drover/testenv/pgload"
)

//go:embed database.sh
var databaseScript string

var buffers = flag.Int("buffers", 1024, "database: MiB of its buffers, and of the redis; the tables are 4 times that")

var (
	tables     = flag.Int("tables", 0, "database: MiB of its tables, if they are not 4 times the buffers")
	onlyDrover = flag.Bool("alone", false, "database: leave out the move by hand")
)

// BenchmarkDatabase moves a PostgreSQL with warm buffers and tables four times as large under eight clients, and in
// the same run and over the same link a redis as large as the buffers, and the same PostgreSQL by hand.
func BenchmarkDatabase(b *testing.B) {
	machine(b)
	c := newHosts(b, "rsync")
	g := &ground{Cluster: c}
	g.joinBySSH(b)
	g.shape(b, host.Shape{Rate: 10 * host.Gbit})
	for b.Loop() {
		redis := g.redisPause(b)
		byDrover, byHand := g.database("db", "10.77.0.52"), g.database("by-hand", "10.77.0.53")
		progress("redis stood still for %s; fill a PostgreSQL", redis)
		if err := byDrover.Start(b.Context(), c.Cluster, c.Workers[0]); err != nil {
			b.Fatal(err)
		}
		own := g.databasePause(b, byDrover, func() (time.Duration, error) {
			m, err := c.Migrate(b.Context(), nil, byDrover.Name, c.Workers[1].Name)
			progress("predicted %s; %s\n%s", m.Downtime.Predicted, phases(m), roundsOf(m))
			return m.Blackout, err
		})
		c.Do(b, "rm", "--force", byDrover.Name)
		g.forget(b, byDrover)
		sample.Times("PostgreSQL", own)
		sample.Times("redis", redis)
		b.ReportMetric(float64(own)/float64(redis), "×redis")
		if *onlyDrover {
			continue
		}
		pid, err := byHand.StartAlone(b.Context(), c.Workers[0].Host)
		if err != nil {
			b.Fatal(err)
		}
		theirs := g.databasePause(b, byHand, func() (time.Duration, error) {
			return g.databaseByHand(b.Context(), byHand, pid)
		})
		sample.Times("by hand", theirs)
		b.ReportMetric(float64(theirs)/float64(own), "×shorter-than-by-hand")
	}
}

func (g *ground) database(name, address string) *pgload.Server {
	return &pgload.Server{
		Name: name, Dir: host.Disk + "/" + name, Address: address, Buffers: fmt.Sprintf("%dMB", *buffers), Scale: cmp.Or(*tables, 4**buffers) / 16,
		Client: g.Client,
	}
}

// forget removes the server's files from both hosts.
func (g *ground) forget(b *testing.B, db *pgload.Server) {
	b.Helper()
	for _, w := range g.Workers {
		hosttest.Run(b, w.Host, "sh", "-c", "rm -rf "+db.Dir+"*")
	}
}

// roundsOf says what each round of a migration sent.
func roundsOf(m api.Migration) string {
	var b strings.Builder
	for _, r := range m.Progress.Rounds {
		fmt.Fprintf(&b, "    round %d: %d of %d pages sent, %d bytes on the wire, %s\n",
			r.N, r.PagesSent, r.Track.Scanned, r.WireBytes, r.Took)
	}
	return b.String()
}

// redisPause moves a redis under 10,000 writes a second, and returns how long it stood still.
func (g *ground) redisPause(b *testing.B) time.Duration {
	b.Helper()
	c := report.Case{Program: "redis", Size: int64(*buffers) * mib, Load: 10_000}
	startDrover(b, g, "redis", c)
	l := loadRedis(b, g, c, droverAddress)
	m, err := g.Migrate(b.Context(), nil, "redis", g.Workers[1].Name)
	fixture.Check(b, errors.Join(err, l.stop()))
	g.Do(b, "rm", "--force", "redis")
	return m.Blackout
}

// databasePause lets eight clients work on the server while it is moved, and compares afterwards what they were told
// with what it has.
func (g *ground) databasePause(b *testing.B, db *pgload.Server, move func() (time.Duration, error)) time.Duration {
	b.Helper()
	if err := db.Warm(b.Context()); err != nil {
		b.Fatal(err)
	}
	work := db.Begin(b.Context(), 8, 0)
	pause, err := move()
	if err != nil {
		b.Fatal(err)
	}
	seen, err := work.End(b.Context())
	if err == nil {
		err = db.Check(b.Context())
	}
	if err != nil {
		b.Errorf("%s: %v", db.Name, err)
	}
	progress("%s stood still for %s; %d transactions, the longest %s", db.Name, pause, seen.Transactions, seen.Longest)
	return pause
}

// databaseByHand moves the server from the first worker's host to the second's.
func (g *ground) databaseByHand(ctx context.Context, db *pgload.Server, pid int) (time.Duration, error) {
	m := &byHand{ground: g, on: g.Workers[0], off: g.Workers[1]}
	target, _, _ := strings.Cut(m.off.Options.Address, "/")
	if err := m.connect(ctx, target); err != nil {
		return 0, fmt.Errorf("ssh to %s: %w", m.off.Name, err)
	}
	// That it is still there is nobody's matter.
	defer m.on.Run(context.WithoutCancel(ctx), "ssh", "-q", "-S", masterSocket, "-O", "exit", "root@"+target)
	cmd := m.on.Command(ctx, "bash", "-c", databaseScript)
	cmd.Env = append(cmd.Env, "PID="+strconv.Itoa(pid), "TARGET="+target, "DIR="+db.Dir, "ADDRESS="+db.Address,
		"LOG=/var/log/"+db.Name+".log")
	var complaint strings.Builder
	cmd.Stderr = &complaint
	out, err := cmd.Output()
	if err != nil {
		return 0, fmt.Errorf("move by hand: %w: %s", err, strings.TrimSpace(complaint.String()))
	}
	at := map[string]int64{}
	for line := range strings.Lines(string(out)) {
		word, number, _ := strings.Cut(strings.TrimSpace(line), " ")
		at[word], _ = strconv.ParseInt(number, 10, 64)
	}
	if at["frozen"] == 0 || at["restored"] == 0 {
		return 0, fmt.Errorf("the move by hand says only %q", out)
	}
	return time.Duration(at["restored"] - at["frozen"]), nil
}
