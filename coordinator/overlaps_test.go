package coordinator

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"drover/coordinator/api"
	"drover/internal/errs"
	"drover/internal/model/migration"
	"drover/internal/model/workload"
	"drover/internal/wait"
	workerapi "drover/worker/api"
)

// lateWorker carries out orders at once, and answers later.
type lateWorker struct {
	restarter
	after time.Duration
}

func (l lateWorker) Remove(ctx context.Context, name string, force bool) error {
	defer wait.Sleep(ctx, l.after)
	return l.fakeWorker.Remove(ctx, name, force)
}

func (l lateWorker) Release(ctx context.Context, name string, _ migration.Epoch) error {
	return l.Remove(ctx, name, true)
}

func (l lateWorker) Stop(ctx context.Context, name string, signal int, grace time.Duration) (workload.Status, error) {
	defer wait.Sleep(ctx, l.after)
	return l.fakeWorker.Stop(ctx, name, signal, grace)
}

func (l lateWorker) Checkpoint(ctx context.Context, name, dir string, final migration.FinalState) (workerapi.CheckpointReport, error) {
	defer wait.Sleep(ctx, l.after)
	return l.fakeWorker.Checkpoint(ctx, name, dir, final)
}

func (l lateWorker) Update(ctx context.Context, spec workload.Spec, _ migration.Epoch, _ time.Duration) (workload.Status, error) {
	defer wait.Sleep(ctx, l.after)
	return call(l.fakeWorker, "Update", func() (workload.Status, error) {
		l.trees[spec.Name].spec = spec
		return l.status(spec.Name), nil
	})
}

func TestAMoveYieldsToAnOrderThatCameWhileItWasChecked(t *testing.T) {
	spec := workload.Spec{Name: "db", Kind: workload.Adopt, Find: workload.Find{Unit: "db.service"}}
	next := spec
	next.Volumes = []workload.Volume{{Host: "/srv/db", Inside: "/srv/db"}}
	orders := map[string]func(*testing.T, api.Calls){
		"release":    func(t *testing.T, c api.Calls) { must(c.Release(t.Context(), "db"))(t) },
		"remove":     func(t *testing.T, c api.Calls) { must(c.Remove(t.Context(), "db", api.RemoveOptions{Force: true}))(t) },
		"stop":       func(t *testing.T, c api.Calls) { must(c.Stop(t.Context(), "db", 0, 0))(t) },
		"checkpoint": func(t *testing.T, c api.Calls) { must(c.Checkpoint(t.Context(), "db", images, migration.Dead))(t) },
		"update": func(t *testing.T, c api.Calls) {
			must(c.UpdateWorkload(t.Context(), "db", api.UpdateRequest{Spec: next}))(t)
		},
	}
	const check = time.Second
	for name, order := range orders {
		for when, after := range map[string]time.Duration{"before": 0, "after": check + time.Millisecond} {
			t.Run(name+" ends "+when+" the check", func(t *testing.T) {
				inBubble(t, 1, func(t *testing.T, c *cluster) {
					c.world.serve = func(h *fakeWorker) workerapi.Calls { return lateWorker{restarter{fakeWorker: h}, after} }
					c.addHost("alpha")
					c.addHost("beta").judgeFor = check
					must(c.any().Run(t.Context(), api.RunRequest{Spec: spec, Host: "alpha"}))(t)
					moved := make(chan error, 1)
					go func() {
						_, err := c.any().Migrate(t.Context(), api.MigrateRequest{Workload: "db", To: "beta"})
						moved <- err
					}()
					synctest.Wait()
					order(t, c.any())
					if err := <-moved; errs.KindOf(err) != errs.Conflict && errs.KindOf(err) != errs.NotFound {
						t.Errorf("the move's error is %v", err)
					}
				})
			})
		}
	}
}

func TestAServiceIsNotReleasedWhileItsRestoreElsewhereIsInDoubt(t *testing.T) {
	inBubble(t, 1, func(t *testing.T, c *cluster) {
		c.world.serve = func(h *fakeWorker) workerapi.Calls { return lateWorker{restarter{fakeWorker: h}, 0} }
		c.addHost("alpha")
		c.addHost("beta")
		spec := workload.Spec{Name: "redis", Kind: workload.Adopt, Find: workload.Find{Unit: "redis.service"}}
		must(c.any().Run(t.Context(), api.RunRequest{Spec: spec, Host: "beta"}))(t)
		must(c.any().Stop(t.Context(), "redis", 0, 0))(t)
		c.world.fail(fault{host: "alpha", call: "Restore", then: func() { c.world.fail(fault{host: "alpha", call: "Withdraw", times: 1}) }})
		wantKind(t, "a restore of which nobody has heard", c.restore("alpha", images), errs.Unavailable)
		_, err := c.any().Release(t.Context(), "redis")
		wantKind(t, "its release", err, errs.Conflict)
		c.waitFor("it is back on beta", func() bool { return c.leader().node.View().Workloads["redis"].Owner == "beta" })
		must(c.any().Release(t.Context(), "redis"))(t)
	})
}
