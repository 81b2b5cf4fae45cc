package moves

import (
	"testing"
	"time"

	"drover/client"
	"drover/coordinator/api"
	"drover/internal/model/migration"
	"drover/testenv/cluster"
	"drover/testenv/internal/fixture"
)

// ground is a cluster with a client and this package's programs. Its check for leftovers is stricter than the fixture's:
// it also counts the daemons' files and descriptors.
type ground struct {
	*fixture.Cluster
	before footprint // see remember
}

func newGround(t *testing.T, o cluster.Options) *ground {
	t.Helper()
	if *inNetwork { // no router filters sources here, so the witness would hear beats twice
		o.Args = append(o.Args, "--announce-replies", "direct")
	}
	g := &ground{Cluster: fixture.New(t, o)}
	for _, name := range []string{"counter", "echo", "dirtier", "table"} {
		g.Install(t, "./testenv/victims/"+name)
	}
	g.AddClient(t, "10.77.0.99/24")
	if *inNetwork {
		g.Do(t, "network", "add", "site", "10.77.0.48/28", "--announce", "table")
		go cluster.FollowAnnouncements(t.Context(), g.Client, g.Workers)
	}
	return g
}

// remember takes the footprint that nothingLeft compares with. A small tree first visits every host, so that the
// daemons have what they make once and keep: their connections, directories and cgroups.
func (g *ground) remember(t *testing.T) *ground {
	t.Helper()
	// A worker loads its two BPF readers for the first process with so many descriptors, and keeps them.
	g.Do(t, "run", "warm", "--host", g.Workers[0].Name, "--", "bash", "-c", "ulimit -Sn 2048; for _ in {1..1024}; do exec {fd}<&0; done; exec sleep infinity")
	for i := range g.Workers {
		g.Move(t, "warm", g.Workers[(i+1)%len(g.Workers)].Name, "--probation", "50ms")
	}
	g.Do(t, "rm", "--force", "warm")
	g.before = g.footprint(t)
	return g
}

// story is a test that leaves the hosts as it found them, so that it can share them.
type story struct {
	name string
	tell func(*testing.T, *ground)
}

// share runs stories in turn on one cluster. It stops at a failure, after which the hosts may not be whole.
func share(t *testing.T, stories []story) {
	g := newGround(t, cluster.Options{}).remember(t)
	for _, s := range stories {
		if !t.Run(s.name, func(t *testing.T) { s.tell(t, g); g.nothingLeft(t, spare) }) {
			return
		}
	}
}

// other is the worker of two that does not have that name.
func (g *ground) other(t *testing.T, name string) *cluster.Member {
	t.Helper()
	for _, m := range g.Workers {
		if m.Name != name {
			return m
		}
	}
	t.Fatalf("no worker but %q", name)
	return nil
}

// mend starts again the daemons that have died, and returns when everybody is well.
func (g *ground) mend(t *testing.T) {
	t.Helper()
	for _, m := range g.Members() {
		if m.Daemon == nil { // systemd starts it again
			continue
		}
		select {
		case <-m.Daemon.Ended():
			if err := m.Restart(t.Context()); err != nil {
				t.Fatal(err)
			}
		default:
		}
	}
	g.AwaitWell(t, time.Time{})
}

// proved fails the test unless the evidence shows that the migration is over and broke no rule.
func (g *ground) proved(t *testing.T, id migration.ID) {
	t.Helper()
	e := fixture.Await(t, g.Cluster, "a leader gathers the evidence", fixture.Of((*client.Client).Evidence, id), func(api.Evidence) bool { return true })
	if !e.Over || len(e.Wrong) > 0 {
		t.Errorf("the evidence on %s: over %t, wrong %q", id, e.Over, e.Wrong)
	}
	t.Logf("not known: %q", e.Unknown) // a worker that was restarted cannot say when the tree first ran
}
