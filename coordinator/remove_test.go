package coordinator

import (
	"context"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/google/go-cmp/cmp"

	"drover/coordinator/api"
	"drover/coordinator/status"
	"drover/internal/errs"
	"drover/internal/model/migration"
	"drover/internal/model/reason"
	"drover/internal/model/workload"
	"drover/internal/wait"
	workerapi "drover/worker/api"
)

// runDB runs redis with a volume.
func (c *cluster) runDB(host string) {
	c.t.Helper()
	spec := workload.Spec{Name: "redis", Kind: workload.Run, Command: []string{"redis-server"}, Volumes: []workload.Volume{{Host: "/srv/db", Inside: "/data"}}}
	must(c.any().Run(c.t.Context(), api.RunRequest{Spec: spec, Host: host}))(c.t)
}

// filesOn lists the hosts that have the files of redis' volume.
func (c *cluster) filesOn() (on []string) {
	c.world.mu.Lock()
	defer c.world.mu.Unlock()
	for name, h := range c.world.hosts {
		if h.files["redis"] {
			on = append(on, name)
		}
	}
	slices.Sort(on)
	return on
}

func TestRemovingAWorkloadLeavesItsFilesWhereATreeHasEnded(t *testing.T) {
	inBubble(t, 1, func(t *testing.T, c *cluster) {
		c.addHost("alpha")
		beta := c.addHost("beta")
		c.runDB("beta")
		must(c.any().Stop(t.Context(), "redis", 0, 0))(t)
		if err := c.restore("alpha", images); err != nil { // from a checkpoint that is older than beta's files
			t.Fatal(err)
		}
		must(c.any().Stop(t.Context(), "redis", 0, 0))(t)
		stays := must(c.any().Remove(t.Context(), "redis", api.RemoveOptions{Force: true}))(t)
		if d := cmp.Diff([]api.Directory{{Host: "beta", Path: "/srv/db", Older: true}}, stays.Files); d != "" {
			t.Error(d)
		}
		if on := c.filesOn(); !slices.Contains(on, "beta") || len(beta.trees) != 0 {
			t.Errorf("files are on %v, and beta lists %d trees", on, len(beta.trees))
		}
	})
}

func TestALastCopysFilesGoOnlyIfItsHostIsNamedByForce(t *testing.T) {
	for _, c := range []struct {
		what  string
		o     api.RemoveOptions
		want  errs.Kind // 0: it is done
		files []string
	}{
		{"all, by force", api.RemoveOptions{Force: true}, 0, []string{"beta"}}, // beta has the newer ones
		{"the copy, with its owner gone", api.RemoveOptions{Host: "alpha"}, errs.Conflict, []string{"alpha", "beta"}},
		{"the copy, by force", api.RemoveOptions{Host: "alpha", Force: true}, 0, []string{"beta"}},
	} {
		inBubble(t, 1, func(t *testing.T, cl *cluster) {
			cl.addHost("alpha")
			beta := cl.addHost("beta")
			cl.runDB("alpha")
			cl.finish(cl.migrate("redis", "beta", workerapi.MoveOptions{SourceFinalState: migration.Stopped}).ID)
			cl.waitFor("the copy is heard of", func() bool { return len(must(cl.any().Workload(t.Context(), "redis"))(t).Copies) == 1 })
			if c.o.Host != "" { // it still is the owner, and lives as far as the record knows
				beta.stop()
				cl.net.Kill("beta")
				cl.waitFor("beta is silent", func() bool { return must(cl.any().Hosts(t.Context()))(t)[1].State == "silent" })
			}
			if err := cl.remove(c.o); (err == nil) != (c.want == 0) || err != nil && errs.KindOf(err) != c.want {
				t.Errorf("%s: %v", c.what, err)
			}
			if d := cmp.Diff(c.files, cl.filesOn()); d != "" {
				t.Errorf("%s: %s", c.what, d)
			}
		})
	}
}

func TestAHostThatCannotBeAskedKeepsWhatItHas(t *testing.T) {
	inBubble(t, 1, func(t *testing.T, c *cluster) {
		alpha, _ := c.leaveCopy()
		alpha.world.mu.Lock()
		alpha.quiet = true
		alpha.world.mu.Unlock()
		c.waitFor("alpha is silent", func() bool { return must(c.any().Hosts(t.Context()))(t)[0].State == "silent" })
		stays := must(c.any().Remove(t.Context(), "redis", api.RemoveOptions{Force: true}))(t)
		if len(stays.Unheard) != 1 || stays.Unheard[0] != "alpha" || len(alpha.trees) != 1 {
			t.Errorf("it stays on %v, and alpha has %d trees", stays.Unheard, len(alpha.trees))
		}
	})
}

func TestARemovalEndsThoughItsCallerHangsUp(t *testing.T) {
	inBubble(t, 1, func(t *testing.T, c *cluster) {
		c.addHost("alpha")
		c.runDB("alpha")
		ctx, hangUp := context.WithCancel(t.Context())
		gone := errs.New(errs.NotFound, "it is gone") // which is as good as success
		c.world.fail(fault{host: "alpha", call: "Remove", after: true, err: gone, then: func() { hangUp(); synctest.Wait() }})
		if _, err := c.api("c1").Remove(ctx, "redis", api.RemoveOptions{Force: true}); err == nil {
			t.Error("the caller has heard the answer")
		}
		c.waitFor("the record has let go of it too", func() bool { return c.shows() == "nothing" })
	})
}

func TestARemovalWhoseAnswerIsLostSaysHowToEndIt(t *testing.T) {
	inBubble(t, 1, func(t *testing.T, c *cluster) {
		c.addHost("alpha")
		c.runDB("alpha")
		c.world.fail(fault{host: "alpha", call: "Remove", after: true})
		if err := c.remove(api.RemoveOptions{Force: true}); !strings.Contains(errs.NextOf(err), "repeat the command") {
			t.Errorf("%v, and next: %s", err, errs.NextOf(err))
		}
		if err := c.remove(api.RemoveOptions{Force: true}); err != nil || c.shows() != "nothing" {
			t.Errorf("repeated, it leaves %s: %v", c.shows(), err)
		}
	})
}

func TestARemovalWhoseLeaderIsDeposedSaysHowToEndIt(t *testing.T) {
	inBubble(t, 3, func(t *testing.T, c *cluster) {
		c.addHost("alpha")
		c.runDB("alpha")
		old, others := c.leader(), c.followers()
		lead, answered := old.lead.Load().fleet.Lead, make(chan struct{})
		c.world.fail(fault{host: "alpha", call: "Remove", after: true, then: func() {
			for _, m := range others {
				c.net.Cut(old.cfg.Name, m.cfg.Name)
			}
			<-answered
		}})
		_, err := c.api(old.cfg.Name).Remove(t.Context(), "redis", api.RemoveOptions{Force: true})
		if close(answered); lead.Err() == nil || errs.KindOf(err) != errs.Unavailable || !strings.Contains(errs.NextOf(err), "repeat the command") {
			t.Errorf("%s: %v, and next: %s", errs.KindOf(err), err, errs.NextOf(err))
		}
		c.waitFor("another one leads, and ends the removal", func() bool {
			_, err := c.api(others[0].cfg.Name).Remove(t.Context(), "redis", api.RemoveOptions{Force: true})
			return err == nil
		})
	})
}

func TestHealthNamesAStoppedServiceThatOnlyItsHostHasRemoved(t *testing.T) {
	inBubble(t, 1, func(t *testing.T, c *cluster) {
		c.addHost("alpha")
		c.runDB("alpha")
		must(c.any().Stop(t.Context(), "redis", 0, 0))(t)
		c.world.fail(fault{host: "alpha", call: "Remove", after: true, then: func() {
			wait.Sleep(t.Context(), 3*status.ReportDelay)
			if why := c.why(reason.WorkloadLost); why.Code != "" {
				t.Errorf("while it is being removed: %s", why.Text)
			}
		}})
		wantKind(t, "a lost reply", c.remove(api.RemoveOptions{}), errs.Unavailable)
		c.awaitHealth("error; " + reason.WorkloadLost + " workload/redis")
		if why := c.why(reason.WorkloadExited); why.Code != "" {
			t.Errorf("its host cannot start it, and the advice is: %s", why.Command)
		}
		if err := c.remove(api.RemoveOptions{}); err != nil {
			t.Fatal(err)
		}
		c.awaitHealth("ok")
	})
}

func TestARemovalDuringARestoreElsewhereKnowsWhereTheNewestFilesAre(t *testing.T) {
	inBubble(t, 1, func(t *testing.T, c *cluster) {
		c.addHost("alpha")
		c.addHost("beta")
		c.runDB("beta")
		spec := must(c.any().Stop(t.Context(), "redis", 0, 0))(t).Spec
		c.world.fail(fault{host: "alpha", call: "Restore", then: func() { c.world.fail(fault{host: "alpha", call: "Withdraw", times: 1}) }})
		wantKind(t, "a restore of which nobody has heard", c.restore("alpha", images), errs.Unavailable)
		c.stands(workload.Starting, "alpha", "")

		stays := must(c.any().Remove(t.Context(), "redis", api.RemoveOptions{Force: true}))(t)
		if want := []api.Directory{{Host: "beta", Path: "/srv/db"}}; !slices.Equal(stays.Files, want) {
			t.Errorf("it says that these stay: %+v", stays.Files)
		}
		if w := must(c.any().Run(t.Context(), api.RunRequest{Spec: spec}))(t); w.Owner != "beta" {
			t.Errorf("it is run anew on %s, without its files", w.Owner)
		}
	})
}
