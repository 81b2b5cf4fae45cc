package coordinator

import (
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"drover/internal/model/migration"
	"drover/internal/model/reason"
	workerapi "drover/worker/api"
)

func codes(why []reason.Reason) (all []string) {
	for _, r := range why {
		all = append(all, r.Code)
	}
	return all
}

func TestAMigrationSaysSinceWhenItWaitsThoughTheLeaderDies(t *testing.T) {
	inBubble(t, 3, func(t *testing.T, c *cluster) {
		id := c.waits(migration.Released, "beta", workerapi.MoveOptions{})
		c.aMinuteLater(id, migration.Released)
		waits := func() reason.Reason {
			m := must(c.any().Migration(t.Context(), id))(t)
			return reason.Find(m.Reasons, reason.WaitsForProof)
		}
		first := waits()
		if age := time.Since(first.Since); age < 50*time.Second || age > time.Minute {
			t.Errorf("it waits since %s ago: %+v", age, first)
		}
		c.kill(c.leader())
		c.waitFor("the next leader says so too", func() bool { return waits().Code != "" })
		c.aMinuteLater(id, migration.Released)
		if then := waits(); !then.Since.Equal(first.Since) {
			t.Errorf("it said %+v, and the next leader %+v", first, then)
		}
		w := must(c.any().Workload(t.Context(), "redis"))(t)
		if reason.Find(w.Reasons, reason.WaitsForProof).Code == "" {
			t.Errorf("its workload says %+v", w.Reasons)
		}
	})
}

func TestAnAbortedMigrationSaysThatSomebodyAskedForIt(t *testing.T) {
	inBubble(t, 1, func(t *testing.T, c *cluster) {
		c.addHost("alpha").copyFor = time.Minute
		c.addHost("beta")
		c.run("redis", "alpha")
		id := c.migrate("redis", "beta", workerapi.MoveOptions{}).ID
		must(c.any().AbortMigration(t.Context(), id, "wrong host"))(t)
		m := c.finish(id)
		if diff := cmp.Diff([]string{reason.AskedFor}, codes(m.Reasons)); diff != "" || m.Reasons[0].Text != "wrong host" {
			t.Errorf("it says %+v", m.Reasons)
		}
	})
}
