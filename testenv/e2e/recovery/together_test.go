package recovery

import (
	"encoding/json"
	"strings"
	"testing"
	"time"

	"drover/coordinator/api"
	"drover/testenv/host/hosttest"
	"drover/testenv/internal/fixture"
)

// TestWorkloadsAreRecoveredAsTheyWereTogether kills the host of two workloads that tell each other how far they have
// counted. Recovered, neither has heard of what the other has not done.
func TestWorkloadsAreRecoveredAsTheyWereTogether(t *testing.T) {
	f := newField(t)
	f.Install(t, "./testenv/victims/gossip")
	names, at := []string{"db", "web"}, []string{"10.77.0.61", "10.77.0.62"}
	for i, name := range names {
		f.Do(t, "run", name, "--host", "alpha", "--address", at[i]+"/24", "--",
			"gossip", "-name", name, "-listen", at[i]+":7000", "-to", at[1-i]+":7000")
	}
	f.Do(t, "protect", "web", "--every", "1s", "--with", "db")
	begun := time.Now()
	hosttest.Eventually(t, "they have points of one instant", func() bool {
		db, web := f.Workload(t, "db"), f.Workload(t, "web")
		return db.Newest != nil && web.Newest != nil && db.Newest.Time.Equal(web.Newest.Time) &&
			web.Newest.Time.After(begun.Add(2*time.Second))
	})
	if err := f.Workers[0].Kill(t.Context()); err != nil {
		t.Fatal(err)
	}
	f.AwaitHost(t, "alpha", "their host is silent", func(h api.Host) bool {
		return h.State == "silent" && time.Since(h.LastSeen) > 10*time.Second
	})
	f.Do(t, "recover", "--host", "alpha", "--off", "alpha", "--reason", "killed")
	type report struct {
		Host  string
		Count uint64
		Heard map[string]uint64
	}
	said := map[string]report{}
	for _, name := range names {
		fixture.Await(t, f.Cluster, name+" says what it knew", fixture.LogsOf(name, 0), func(logs string) bool {
			lines := strings.Split(strings.TrimSpace(logs), "\n")
			var r report
			if json.Unmarshal([]byte(lines[len(lines)-1]), &r) != nil || r.Host == "alpha" {
				return false
			}
			said[name] = r
			return true
		})
	}
	db, web := said["db"], said["web"]
	t.Logf("db had counted to %d, and web had heard of %d; web to %d, and db had heard of %d", db.Count, web.Heard["db"],
		web.Count, db.Heard["web"])
	if heard := web.Heard["db"]; heard == 0 || heard > db.Count {
		t.Errorf("web has heard that db had counted to %d, and it has counted to %d", heard, db.Count)
	}
	if heard := db.Heard["web"]; heard == 0 || heard > web.Count {
		t.Errorf("db has heard that web had counted to %d, and it has counted to %d", heard, web.Count)
	}
	if web, db := f.Workload(t, "web").Recovery, f.Workload(t, "db").Recovery; !web.Point.Equal(db.Point) {
		t.Errorf("web went back to %+v, db to %+v", web, db)
	}
}
