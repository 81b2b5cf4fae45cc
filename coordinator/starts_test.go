package coordinator

import (
	"strings"
	"sync"
	"testing"
	"time"

	"drover/coordinator/api"
	"drover/internal/errs"
	"drover/internal/model/migration"
	"drover/internal/model/workload"
	workerapi "drover/worker/api"
)

// images are a checkpoint's.
const images = "/images"

// endedOnBeta runs redis on alpha and beta, where it ends.
func (c *cluster) endedOnBeta() (alpha, beta *fakeWorker) {
	c.t.Helper()
	alpha, beta = c.addHost("alpha"), c.addHost("beta")
	c.run("redis", "beta")
	must(c.any().Stop(c.t.Context(), "redis", 0, 0))(c.t)
	return alpha, beta
}

// restore restores redis on a host.
func (c *cluster) restore(host, dir string) error {
	_, err := c.any().Restore(c.t.Context(), "redis", host, dir, migration.Running)
	return err
}

// stands fails the test unless the record says that redis is in that state on that host, and it runs where it should.
func (c *cluster) stands(state workload.State, owner, runsOn string) {
	c.t.Helper()
	w := must(c.any().Workload(c.t.Context(), "redis"))(c.t)
	if on := c.world.runsOn("redis"); w.Status.State != state || w.Owner != owner || on != runsOn {
		c.t.Errorf("redis is %s on %s and runs on %q; want %s, %s, %q", w.Status.State, w.Owner, on, state, owner, runsOn)
	}
}

func TestADrainedHostWithAStoppedWorkloadSaysHowToRemoveIt(t *testing.T) {
	inBubble(t, 1, func(t *testing.T, c *cluster) {
		c.endedOnBeta()
		c.drained("beta")
		_, err := c.any().RemoveHost(t.Context(), "beta", api.RemoveHostOptions{})
		wantKind(t, "its removal", err, errs.Conflict)
		if next := errs.NextOf(err); !strings.Contains(next, "drover start redis") || !strings.Contains(next, "drover rm redis") {
			t.Errorf("after a drain it advises %q", next)
		}
		if err := c.remove(api.RemoveOptions{}); err != nil {
			t.Fatal(err)
		}
		must(c.any().RemoveHost(t.Context(), "beta", api.RemoveHostOptions{}))(t)
	})
}

func TestARefusedRestoreLeavesTheWorkloadWhoseItWas(t *testing.T) {
	inBubble(t, 1, func(t *testing.T, c *cluster) {
		c.endedOnBeta()
		before := must(c.any().Workload(t.Context(), "redis"))(t)
		for range 2 {
			wantKind(t, "a restore from nothing", c.restore("alpha", noImages), errs.Refused)
		}
		c.stands(workload.Exited, "beta", "")
		if now := must(c.any().Workload(t.Context(), "redis"))(t); now.Status.Exited != before.Status.Exited || now.Spec.Command[0] != before.Spec.Command[0] {
			t.Errorf("it was %+v and is %+v", before, now)
		}
		_, err := c.any().RemoveHost(t.Context(), "beta", api.RemoveHostOptions{})
		wantKind(t, "the removal of a host that it may go back to", err, errs.Conflict)
		if err := c.restore("alpha", images); err != nil {
			t.Error(err)
		}
		c.stands(workload.Running, "alpha", "alpha")
	})
}

func TestTwoRestoresThatOverlapMakeOneTreeAndTheRecordKnowsIt(t *testing.T) {
	inBubble(t, 1, func(t *testing.T, c *cluster) {
		alpha, _ := c.endedOnBeta()
		alpha.readFor = 3 * time.Second
		var both sync.WaitGroup
		errors := make([]error, 2)
		for i := range errors {
			both.Go(func() {
				time.Sleep(time.Duration(i) * 500 * time.Millisecond) //nolint:forbidigo // the second begins within the first, in a bubble's time
				errors[i] = c.restore("alpha", images)
			})
		}
		both.Wait()
		if errors[0] != nil {
			t.Errorf("the first: %v", errors[0])
		}
		wantKind(t, "the second", errors[1], errs.Conflict)
		c.stands(workload.Running, "alpha", "alpha")
		wantKind(t, "a restore elsewhere", c.restore("beta", images), errs.Conflict)
		c.stands(workload.Running, "alpha", "alpha")
	})
}

func TestWhatBecameOfARestoreIsFoundOutBeforeAnythingIsBelieved(t *testing.T) {
	for _, c := range []struct {
		what  string
		lost  fault
		state workload.State
		owner string
		runs  string
		want  errs.Kind // 0: it succeeds
	}{
		{"its answer is lost", fault{host: "alpha", call: "Restore", after: true}, workload.Running, "alpha", "alpha", 0},
		{"it never arrives", fault{host: "alpha", call: "Restore"}, workload.Exited, "beta", "", errs.Unavailable},
	} {
		inBubble(t, 1, func(t *testing.T, cl *cluster) {
			cl.endedOnBeta()
			cl.world.fail(c.lost)
			if err := cl.restore("alpha", images); (err == nil) != (c.want == 0) || err != nil && errs.KindOf(err) != c.want {
				t.Errorf("%s: %v", c.what, err)
			}
			cl.stands(c.state, c.owner, c.runs)
		})
	}
}

// TestALostAnswerIsAskedForAgainByWhoeverLeads: nobody but the next leader is left who could find out.
func TestALostAnswerIsAskedForAgainByWhoeverLeads(t *testing.T) {
	for _, after := range []bool{true, false} {
		inBubble(t, 3, func(t *testing.T, c *cluster) {
			alpha, _ := c.endedOnBeta()
			c.world.fail(fault{host: "alpha", call: "Restore", after: after, then: func() { c.world.fail(fault{host: "alpha", call: "Withdraw", times: 1}) }})
			err := c.restore("alpha", images)
			wantKind(t, "a restore of which nobody has heard", err, errs.Unavailable)
			if !strings.Contains(err.Error(), "did not say whether it could restore redis") {
				t.Errorf("it says %v", err)
			}
			c.kill(c.leader())
			owner, runs := "beta", ""
			if after {
				owner, runs = "alpha", "alpha"
			}
			c.waitFor("the record knows", func() bool {
				w, err := c.any().Workload(t.Context(), "redis")
				return err == nil && w.Owner == owner && w.Status.State != workload.Starting && w.Status.State != workload.Silent
			})
			c.world.mu.Lock()
			late := alpha.spent["redis"]
			c.world.mu.Unlock()
			if _, err := alpha.Restore(t.Context(), "redis", images, "", 2, nil); !after && (err == nil || late != 3) {
				t.Errorf("the lost order was carried out when it came late: %v", err)
			}
			if on := c.world.runsOn("redis"); on != runs {
				t.Errorf("it runs on %q", on)
			}
		})
	}
}

func TestAStartWhoseAnswerIsLostIsInTheRecordIfItRuns(t *testing.T) {
	for after, want := range map[bool]workload.State{true: workload.Running, false: ""} {
		inBubble(t, 1, func(t *testing.T, c *cluster) {
			c.addHost("alpha")
			c.world.fail(fault{host: "alpha", call: "Start", after: after})
			spec := workload.Spec{Name: "redis", Kind: workload.Run, Command: []string{"redis-server"}}
			_, err := c.any().Run(t.Context(), api.RunRequest{Spec: spec, Host: "alpha"})
			if (err == nil) != after {
				t.Errorf("lost after it was done, %v: %v", after, err)
			}
			if w, _ := c.any().Workload(t.Context(), "redis"); w.Status.State != want {
				t.Errorf("lost after it was done, %v: it is %q", after, w.Status.State)
			}
		})
	}
}

// TestAStartOfWhatItsHostHasForgottenSaysHowToGoOn: a record from a backup has a workload that was removed since.
func TestAStartOfWhatItsHostHasForgottenSaysHowToGoOn(t *testing.T) {
	inBubble(t, 1, func(t *testing.T, c *cluster) {
		_, beta := c.endedOnBeta()
		c.world.mu.Lock()
		delete(beta.trees, "redis")
		c.world.mu.Unlock()
		_, err := c.leader().lead.Load().lifecycle.StartWorkload(t.Context(), "redis")
		if wantKind(t, "its start", err, errs.NotFound); !strings.Contains(errs.NextOf(err), "drover rm redis") {
			t.Fatal(err, errs.NextOf(err))
		}
		must(c.any().Remove(t.Context(), "redis", api.RemoveOptions{}))(t)
	})
}

// TestATreeThatLivesIsNotExitedWhateverTheRecordWasTold: a copy of a worker's disk that was booted somewhere says that its trees were lost.
func TestATreeThatLivesIsNotExitedWhateverTheRecordWasTold(t *testing.T) {
	inBubble(t, 1, func(t *testing.T, c *cluster) {
		alpha := c.addHost("alpha")
		c.addHost("beta")
		c.run("redis", "alpha")
		say := func(s workload.State) {
			c.world.mu.Lock()
			defer c.world.mu.Unlock()
			alpha.trees["redis"].state = s
		}
		state := func() workload.State { return must(c.any().Workload(t.Context(), "redis"))(t).Status.State }
		say(workload.Lost)
		c.waitFor("the record believes it", func() bool { return state() == workload.Lost })
		say(workload.Running)
		wantKind(t, "a restore elsewhere", c.restore("beta", images), errs.Conflict)
		c.waitFor("the record knows that it lives", func() bool { return state() == workload.Running })
		c.stands(workload.Running, "alpha", "alpha")
	})
}

// TestATreeThatWasLostBeforeItsHostHeardOfItsEpochHasEnded: after RECLAIM the source's host may have lost the tree, and its power, without knowing the verdict.
func TestATreeThatWasLostBeforeItsHostHeardOfItsEpochHasEnded(t *testing.T) {
	for _, quiet := range []bool{false, true} {
		inBubble(t, 1, func(t *testing.T, c *cluster) {
			alpha := c.addHost("alpha")
			c.addHost("beta")
			c.run("redis", "alpha")
			for _, to := range []string{"beta", "alpha"} {
				c.finish(c.migrate("redis", to, workerapi.MoveOptions{}).ID)
			}
			c.world.mu.Lock()
			alpha.trees["redis"].state, alpha.trees["redis"].epoch, alpha.quiet = workload.Lost, 1, quiet
			c.world.halt("redis", "alpha")
			c.world.mu.Unlock()
			if quiet { // no heartbeat tells it
				must(c.any().Stop(t.Context(), "redis", 0, 0))(t)
			}
			c.waitFor("it can be restored", func() bool { return c.restore("beta", images) == nil })
			c.stands(workload.Running, "beta", "beta")
		})
	}
}

func TestAnAddressBelongsToOneWorkload(t *testing.T) {
	inBubble(t, 1, func(t *testing.T, c *cluster) {
		c.addHost("beta")
		start := func(name, address string) error {
			spec := workload.Spec{Name: name, Kind: workload.Run, Command: []string{"redis-server"}, Address: address}
			_, err := c.any().Run(t.Context(), api.RunRequest{Spec: spec, Host: "beta"})
			return err
		}
		if err := start("one", "10.0.0.50/24"); err != nil {
			t.Fatal(err)
		}
		wantKind(t, "the address of another workload", start("two", "10.0.0.50/16"), errs.Conflict)
		must(c.any().Stop(t.Context(), "one", 15, time.Second))(t)
		if err := start("two", "10.0.0.50/16"); err != nil {
			t.Errorf("after the other one ended: %v", err)
		}
		_, err := c.any().Restore(t.Context(), "one", "beta", "/images", "")
		wantKind(t, "a restore to an address that is taken by now", err, errs.Conflict)
	})
}
