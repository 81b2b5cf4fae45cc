package move_test

import (
	"testing"
	"testing/synctest"
	"time"

	"drover/internal/model/migration"
	workerapi "drover/worker/api"
)

func TestAQuietMemberRestsUntilItsSetIsCopied(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newPair(t)
		open := func(workload string, own, other migration.ID) {
			target, source := p.request(migration.Target), p.request(migration.Source)
			for _, r := range []*workerapi.OpenRequest{&target, &source} {
				r.Migration, r.With, r.Spec.Name = own, []migration.ID{other}, workload
				r.Inventory.Workload, r.Inventory.Spec = workload, r.Spec
			}
			if _, err := p.target.Open(t.Context(), target); err != nil {
				t.Fatal(err)
			}
			if _, err := p.source.Open(t.Context(), source); err != nil {
				t.Fatal(err)
			}
		}
		open(name, id, "m-2")
		p.await(p.source, workerapi.StepReady)
		time.Sleep(5 * time.Second) //nolint:forbidigo // a bubble's time
		waited := p.state(p.source).Progress.Round
		if waited > 6 {
			t.Errorf("%d rounds in 5 s", waited)
		}
		p.alpha.Run("db", at)
		open("db", "m-2", id)
		p.id = "m-2"
		p.await(p.source, workerapi.StepReady)
		time.Sleep(200 * time.Millisecond) //nolint:forbidigo // a bubble's time
		if p.id = id; p.state(p.source).Progress.Round == waited {
			t.Error("it still rests, though all are ready")
		}
	})
}
