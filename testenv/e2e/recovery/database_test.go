package recovery

import (
	"testing"
	"time"

	"drover/coordinator/api"
	"drover/testenv/pgload"
)

// TestADatabaseIsRecoveredAsItWas kills the host of a PostgreSQL that clients write to. Recovered, it has every
// transaction that they were told of before its newest point, and of those after it none in part.
func TestADatabaseIsRecoveredAsItWas(t *testing.T) {
	f := newField(t)
	db := pgload.Server{Name: "db", Dir: "/srv/db", Address: "10.77.0.51", Buffers: "64MB", Scale: 2, Client: f.Client}
	if err := db.Start(t.Context(), f.Cluster.Cluster, f.Workers[0]); err != nil {
		t.Fatal(err)
	}
	clients, err := db.Count(t.Context(), 4, 5*time.Millisecond)
	if err != nil {
		t.Fatal(err)
	}
	defer clients.Stop()
	f.Do(t, "protect", db.Name, "--every", "2s")
	clients.Mark()
	marked := time.Now()
	f.AwaitWorkload(t, db.Name, "a point is newer than what the clients were told of", func(w api.Workload) bool {
		return w.Newest != nil && w.Newest.Time.After(marked)
	})
	if err := f.Workers[0].Kill(t.Context()); err != nil {
		t.Fatal(err)
	}
	f.AwaitSilent(t, "alpha")
	f.Do(t, "recover", db.Name, "--off", "alpha", "--reason", "killed")
	if err := clients.Verify(t.Context(), true); err != nil {
		t.Error(err)
	}
	if err := db.Check(t.Context()); err != nil {
		t.Error(err)
	}
}
