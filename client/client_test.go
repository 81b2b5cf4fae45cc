package client_test

import (
	"errors"
	"testing"

	"drover/client"
	"drover/coordinator/api"
	"drover/internal/errs"
)

func dial(t *testing.T) (*fakeCluster, *client.Client, api.Migration) {
	t.Helper()
	cluster := startCluster()
	t.Cleanup(cluster.close)
	c := must(client.Dial(t.Context(), cluster.config))
	t.Cleanup(func() { c.Close() })
	return cluster, c, must(c.Migrate(t.Context(), api.MigrateRequest{Workload: "web", To: "beta"}))
}

func TestAWatchSurvivesAnElection(t *testing.T) {
	cluster, c, m := dial(t)
	cluster.stallWatch.Store(true)
	losses := 0
	c.OnLost = func() { losses++ }
	err := c.WatchMigration(t.Context(), m.ID, func(now api.Migration) error {
		if m = now; losses == 0 { // the only configured coordinator dies, and at first the other knows no leader
			cluster.electing.Store(2)
			cluster.stop[0]()
		}
		return nil
	})
	if err != nil || m.Phase != client.Done || losses != 1 || cluster.electing.Load() >= 0 {
		t.Fatalf("it ended with %v in %s after %d losses", err, m.Phase, losses)
	}
	if _, err := c.Cluster(t.Context()); !client.Transient(err) {
		t.Errorf("a call to the dead coordinator: %v", err)
	}
	check(c.Reconnect(t.Context()))
	must(c.Cluster(t.Context()))
}

func TestAWatchEndsWithTheCallersErrorWhateverItsKind(t *testing.T) {
	_, c, m := dial(t)
	mine := errs.New(errs.Unavailable, "another call failed")
	if err := c.WatchMigration(t.Context(), m.ID, func(api.Migration) error { return mine }); !errors.Is(err, mine) {
		t.Errorf("got %v", err)
	}
}

func TestDialSaysWhatIsMissing(t *testing.T) {
	cluster, _, _ := dial(t)
	cluster.electing.Store(1)
	var alone *client.NoLeaderError
	if _, err := client.Dial(t.Context(), cluster.config); !errors.As(err, &alone) || len(alone.Status.Coordinators) != 2 || !client.Transient(err) {
		t.Errorf("without a leader: %v", err)
	}
	for _, cfg := range []client.Config{{}, {Coordinators: cluster.config.Coordinators}, {Coordinators: cluster.config.Coordinators, Authority: "x"}} {
		if _, err := client.Dial(t.Context(), cfg); client.KindOf(err) != client.Invalid {
			t.Errorf("with %+v: %v", cfg, err)
		}
	}
}
