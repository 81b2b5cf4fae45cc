package vm_test

import (
	"encoding/json"
	"path/filepath"
	"strings"
	"testing"

	"drover/testenv/cluster"
	"drover/testenv/host/hosttest"
	"drover/testenv/internal/fixture"
)

func TestAMigrationMayAskForSoftDirtyWhereWPWorks(t *testing.T) {
	inMachine(t, 2048, []string{"./cmd/drover", "./testenv/victims/dirtier"}, func() {
		c := newCluster(t, cluster.Options{})
		reports := func() int { return strings.Count(c.Do(t, "logs", "memory"), `"written":`) }
		works := func() {
			t.Helper()
			before := reports()
			hosttest.Eventually(t, "the tree says how it goes", func() bool { return reports() > before+1 })
		}
		// With an address, because older kernels have their own ways with links.
		c.Do(t, "run", "memory", "--host", "alpha", "--address", "10.77.0.50/24", "--", "dirtier", "-memory", "32M", "-working-set", "1M", "-rate", "200", "-say", "200ms")
		works()

		m := c.Move(t, "memory", "beta", "--max-rounds", "3", "--downtime", "1ms", "--tracker", "softdirty")
		if m.Progress.Tracker != "softdirty" {
			t.Errorf("its tracker was %q", m.Progress.Tracker)
		}
		rounds := m.Progress.Rounds
		if n := len(rounds); n < 4 || !rounds[n-1].Final { // more while the cut-over was being decided
			t.Fatalf("it made the rounds %+v, want three or more and a final pass", rounds)
		}
		for i, r := range rounds {
			t.Logf("round %d: %d of %d pages emitted, %d sent, %d bytes on the wire, final %v", r.N, r.Track.Emitted, r.Track.Scanned, r.PagesSent, r.WireBytes, r.Final)
			if !r.Final && r.Track.Tracker != "softdirty" {
				t.Errorf("round %d was made by %q", r.N, r.Track.Tracker)
			}
			if i > 0 && r.PagesSent > rounds[0].PagesSent/4 {
				t.Errorf("round %d sent %d pages, the first %d", r.N, r.PagesSent, rounds[0].PagesSent)
			}
		}

		if w := c.Workload(t, "memory"); w.Owner != "beta" {
			t.Fatalf("it belongs to %q, want beta", w.Owner)
		}
		works()
		c.Do(t, "stop", "memory", "--grace", "1m") // it looks at all its memory a last time
		var last struct{ Faults *int }
		if said := c.Do(t, "logs", "memory", "--tail", "1"); json.Unmarshal([]byte(said), &last) != nil || last.Faults == nil || *last.Faults != 0 {
			t.Errorf("its last words on beta are %s", said)
		}
	})
}

// newCluster starts a cluster on test hosts in this machine, with the drover that the machine was given.
func newCluster(t testing.TB, o cluster.Options) *fixture.Cluster {
	t.Helper()
	o.Drover = filepath.Join(programs, "drover")
	return fixture.New(t, o)
}
