package bench

import (
	_ "embed"
	"flag"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"drover/coordinator/api"
	"drover/internal/model/migration"
	"drover/testenv/bench/sample"
	"drover/testenv/host"
	"drover/testenv/host/hosttest"
	"drover/testenv/internal/fixture"
	"drover/testenv/pgload"
)

var (
	//go:embed wide.py
	wideSource string
	//go:embed plain.sh
	plainScript string

	only = flag.String("only", "", "wide trees, wide databases and holdings: measure those whose name this regular expression matches")
)

func chosen(name string) bool { return regexp.MustCompile(*only).MatchString(name) }

// wideTrees are idle and have almost no memory. Each prints "ready".
var wideTrees = []struct {
	name    string
	command []string
}{
	{"100-processes", []string{"sh", "-c", "for i in $(seq 100); do sleep 100000 & done; echo ready; wait"}},
	{"100-forks", []string{"python3", "-c", "import os, signal\nif all(os.fork() for _ in range(100)): print('ready', flush=True)\nsignal.pause()"}},
	{"500-threads", []string{"python3", "-c", wideSource, "500", "0"}},
	{"2000-sockets", []string{"python3", "-c", wideSource, "0", "2000"}},
}

// BenchmarkWideTrees compares the pause of each wide tree with plain CRIU's dump and restore of it on one host. The two
// take turns.
func BenchmarkWideTrees(b *testing.B) {
	machine(b)
	c := newHosts(b, "python")
	for b.Loop() {
		for _, tree := range wideTrees {
			if !chosen(tree.name) {
				continue
			}
			startWideTree(b, c, "wide", droverAddress, tree.command)
			var ours, predicted, plain []time.Duration
			for i := range max(3, *repeat) {
				m, err := c.Migrate(b.Context(), nil, "wide", c.Workers[(i+1)%2].Name, "--probation", probation)
				if err != nil {
					b.Fatal(err)
				}
				ours, predicted = append(ours, m.Blackout), append(predicted, m.Downtime.Predicted)
				plain = append(plain, plainCRIU(b, c.Workers[0].Host, tree.command))
				progress("%s: %s after %d rounds, predicted %s; plain CRIU %s; %s", tree.name, m.Blackout.Round(time.Millisecond),
					m.Progress.Round, m.Downtime.Predicted.Round(time.Millisecond), plain[i].Round(time.Millisecond), phases(m))
			}
			c.Do(b, "rm", "--force", "wide")
			sample.Times(tree.name, ours...)
			sample.Times(tree.name+", plain CRIU", plain...)
			sample.Times(tree.name+", predicted", predicted...)
			b.ReportMetric(median(ours)/median(plain), "×CRIU/"+tree.name)
		}
	}
}

func startWideTree(b *testing.B, c *fixture.Cluster, name, address string, command []string) {
	b.Helper()
	c.Do(b, append([]string{"run", name, "--host", "alpha", "--address", address + "/24", "--"}, command...)...)
	fixture.Await(b, c, "it is ready", fixture.LogsOf(name, 0), func(said string) bool { return strings.Contains(said, "ready") })
}

// plainCRIU returns how long CRIU alone takes for a command. load is the program of its clients, if it has any.
func plainCRIU(b *testing.B, on *host.Host, command []string, load ...string) time.Duration {
	b.Helper()
	said := hosttest.Run(b, on, slices.Concat([]string{"unshare", "-npfm", "--mount-proc", "bash", "-c", plainScript, "plain"}, load, []string{"--"}, command)...)
	took, err := strconv.ParseInt(strings.TrimSpace(said), 10, 64)
	if err != nil {
		b.Fatal(err)
	}
	return time.Duration(took)
}

// BenchmarkWideDatabase moves a PostgreSQL with 512 MB of buffers and 400 MB of tables, under a light load from many
// connections and under one that saturates the CPUs.
func BenchmarkWideDatabase(b *testing.B) {
	machine(b)
	c := newHosts(b)
	if chosen("plain") {
		sample.Times("light, plain CRIU", plainDatabase(b, c.Workers[0].Host))
	}
	db, at := startWideDatabase(b, c), 0
	for b.Loop() {
		for _, load := range []struct {
			name          string
			clients, rate int
		}{{"light", lightClients, lightRate}, {"saturated", 8, 0}} {
			for _, policy := range []migration.Policy{migration.MustMove, migration.Fast} {
				if name := fmt.Sprint(load.name, "-", policy); chosen(name) {
					from, to := c.Workers[at], c.Workers[1-at]
					moveDatabase(b, name, db, db.Begin(b.Context(), load.clients, load.rate), func() (api.Migration, error) {
						return c.Migrate(b.Context(), nil, db.Name, to.Name, "--policy", string(policy), "--probation", probation)
					})
					hosttest.Run(b, from.Host, "sh", "-c", "rm -rf "+db.Dir+"*") // the next move finds no files either
					at = 1 - at
				}
			}
		}
	}
}

// plainDatabase returns how long CRIU alone takes for that database under the light load.
func plainDatabase(b *testing.B, on *host.Host) time.Duration {
	b.Helper()
	const (
		dir    = host.Disk + "/plain"
		tools  = "PATH=$PATH:$(echo /usr/lib/postgresql/*/bin); export PGHOST=127.0.0.1 PGUSER=postgres; "
		asUser = "setpriv --reuid=postgres --regid=postgres --init-groups "
	)
	hosttest.Run(b, on, "sh", "-c", tools+"install -d -o postgres -m 700 "+dir+" && "+asUser+"initdb -A trust --no-sync "+dir)
	defer hosttest.Run(b, on, "sh", "-c", "rm -rf "+dir+" /dev/shm/PostgreSQL.*")
	server := tools + "cd " + dir + "; exec unshare --ipc " + asUser + "postgres -D . -k '' -c shared_buffers=512MB -c max_connections=200 -c log_min_messages=panic"
	load := fmt.Sprintf("%suntil pg_isready -q; do sleep 0.1; done; pgbench -qis 25 2>&1; pgbench -c %d -R %d -T 60 >/dev/null 2>&1 & sleep 8; echo ready; wait", tools, lightClients, lightRate)
	return plainCRIU(b, on, []string{"sh", "-c", server}, "sh", "-c", load)
}

// The light load, in connections and transactions a second.
const lightClients, lightRate = 100, 300

func startWideDatabase(b *testing.B, c *fixture.Cluster) *pgload.Server {
	b.Helper()
	db := &pgload.Server{
		Name: "db", Dir: host.Disk + "/db", Address: "10.77.0.52", Buffers: "512MB", Scale: 25, Connections: 200, Client: c.Client,
	}
	if err := db.Start(b.Context(), c.Cluster, c.Workers[0]); err != nil {
		b.Fatal(err)
	}
	return db
}

// moveDatabase reports a move's pause and length, and how many of their transactions the clients keep while it copies.
func moveDatabase(b *testing.B, name string, db *pgload.Server, work *pgload.Work, move func() (api.Migration, error)) {
	b.Helper()
	const settles, usual = 3 * time.Second, 5 * time.Second
	time.Sleep(settles + usual)
	began := time.Now()
	m, err := move()
	if err != nil {
		b.Fatal(err)
	}
	seen, err := work.End(b.Context())
	if err != nil {
		b.Fatalf("%s: %v", db.Name, err)
	}
	run := runOf(m, began)
	frozen := began.Add(time.Duration(float64(run.Phases[string(migration.Frozen)]) * float64(time.Millisecond)))
	keeps := 100 * work.Rate(began, frozen) / work.Rate(began.Add(-usual), began)
	progress("%s: predicted %s; %s\n%s", name, m.Downtime.Predicted, phases(m), roundsOf(m))
	sample.Times(name, m.Blackout)
	sample.Times(name+", predicted", m.Downtime.Predicted)
	sample.Times(name+", longest transaction", seen.Longest)
	sample.Times(name+", whole move", run.Total.Duration())
	sample.Print(name+", kept while copied", "%", keeps)
}
