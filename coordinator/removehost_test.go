package coordinator

import (
	"slices"
	"strings"
	"testing"
	"time"

	"drover/coordinator/api"
	"drover/coordinator/record"
	"drover/internal/crypto/pki"
	"drover/internal/errs"
	"drover/internal/model/migration"
	"drover/internal/model/reason"
	"drover/internal/model/workload"
	"drover/transfer/link"
	workerapi "drover/worker/api"
)

// burns takes a host and its trees away for good.
func (c *cluster) burns(h *fakeWorker) {
	c.t.Helper()
	c.dies(h)
	c.waitLong(h.name+" is silent", func() bool {
		hosts := must(c.any().Hosts(c.t.Context()))(c.t)
		i := slices.IndexFunc(hosts, func(x api.Host) bool { return x.Name == h.name })
		return hosts[i].State == "silent"
	})
}

// off removes a host on the word that it is off.
func (c *cluster) off(host string) (api.HostRemoval, error) {
	return c.any().RemoveHost(c.t.Context(), host, api.RemoveHostOptions{Off: true})
}

func TestAHostThatIsOffIsRemovedAndItsWorkloadsCanBeBroughtBack(t *testing.T) {
	for _, again := range []struct {
		what  string
		do    func(c *cluster) error
		epoch migration.Epoch
	}{
		{"restored", func(c *cluster) error { return c.restore("beta", images) }, 2},
		{"started anew", func(c *cluster) error {
			spec := workload.Spec{Name: "redis", Kind: workload.Run, Command: []string{"redis-server", "--port", "1"}}
			_, err := c.any().Run(c.t.Context(), api.RunRequest{Spec: spec, Host: "beta"})
			return err
		}, 2},
	} {
		inBubble(t, 3, func(t *testing.T, c *cluster) {
			alpha := c.addHost("alpha")
			c.addHost("beta")
			c.run("redis", "alpha")
			_, err := c.off("alpha")
			wantKind(t, "of one that answers", err, errs.Refused)
			c.burns(alpha)
			_, err = c.any().RemoveHost(t.Context(), "alpha", api.RemoveHostOptions{})
			if wantKind(t, "without a word", err, errs.Conflict); !strings.Contains(errs.NextOf(err), "drover rm host/alpha --off") {
				t.Errorf("it does not say how: %v, %q", err, errs.NextOf(err))
			}
			if r := must(c.off("alpha"))(t); !slices.Equal(r.Lost, []string{"redis"}) {
				t.Errorf("lost is %v", r.Lost)
			}
			w := must(c.any().Workload(t.Context(), "redis"))(t)
			if w.Status.State != workload.Lost || w.Owner != "alpha" || len(w.Spec.Command) == 0 || reason.Find(w.Reasons, reason.WorkloadLost).Command == "" {
				t.Errorf("of redis the record keeps %+v", w)
			}
			_, err = c.any().Stop(t.Context(), "redis", 0, 0)
			wantKind(t, "to stop it", err, errs.Conflict)
			if err := again.do(c); err != nil {
				t.Errorf("it is not %s: %v", again.what, err)
			}
			c.has("beta", again.epoch, "beta")
		})
	}
}

func TestNobodyIsAdvisedToStartAServiceOnARemovedHost(t *testing.T) {
	inBubble(t, 1, func(t *testing.T, c *cluster) {
		alpha := c.addHost("alpha")
		c.run("redis", "alpha")
		c.burns(alpha)
		end := &workload.End{Cause: workload.HostDown, Restarting: true}
		must(0, c.leader().node.Record(t.Context(), record.WorkloadExited{Name: "redis", Epoch: 1, Lost: true, End: end}))(t)
		must(c.off("alpha"))(t)
		_, err := c.leader().lead.Load().lifecycle.StartWorkload(t.Context(), "redis")
		wantKind(t, "a start", err, errs.Conflict)
		for _, next := range []string{c.why(reason.WorkloadLost).Command, errs.NextOf(err)} {
			if next == "" || strings.Contains(next, "drover start") {
				t.Errorf("the advice is %q", next)
			}
		}
	})
}

func TestWhatWasLostIsForgottenThoughItsHostIsNoMember(t *testing.T) {
	inBubble(t, 1, func(t *testing.T, c *cluster) {
		alpha := c.addHost("alpha")
		c.run("redis", "alpha")
		c.burns(alpha)
		must(c.off("alpha"))(t)
		if err := c.remove(api.RemoveOptions{}); err != nil {
			t.Error(err)
		}
		if all := must(c.any().Workloads(t.Context()))(t); len(all) > 0 {
			t.Errorf("it is still there: %+v", all)
		}
	})
}

func TestWhatHadCrashedOnARemovedHostIsNotAdvisedToStartThere(t *testing.T) {
	inBubble(t, 1, func(t *testing.T, c *cluster) {
		c.withHosts("beta")
		alpha := c.addHost("alpha")
		c.run("redis", "alpha")
		c.burns(alpha)
		end := workload.End{Cause: workload.Crashed, At: time.Now().UTC()} // the fake workers report no cause
		if err := c.leader().node.Record(t.Context(), record.WorkloadExited{Name: "redis", Epoch: 1, At: end.At, End: &end}); err != nil {
			t.Fatal(err)
		}
		must(c.off("alpha"))(t)
		_, err := c.any().Stop(t.Context(), "redis", 0, 0)
		for _, next := range []string{c.why(reason.WorkloadCrashed).Command, errs.NextOf(err)} {
			if strings.Contains(next, "drover start") || !strings.Contains(next, "drover rm redis") {
				t.Errorf("it advises %q", next)
			}
		}
		if err := c.remove(api.RemoveOptions{}); err != nil {
			t.Error(err)
		}
	})
}

func TestAHostThatAnswersIsNotOffThoughItsHeartbeatsHaveCeased(t *testing.T) {
	inBubble(t, 1, func(t *testing.T, c *cluster) {
		alpha := c.addHost("alpha")
		c.run("redis", "alpha")
		c.world.mu.Lock()
		alpha.quiet = true
		c.world.mu.Unlock()
		c.waitFor("alpha is silent", func() bool { return must(c.any().Hosts(t.Context()))(t)[0].State == "silent" })
		_, err := c.off("alpha")
		wantKind(t, "its removal", err, errs.Refused)
		c.has("alpha", 1, "alpha")
	})
}

// TestAnotherMachineTakesTheNameAndTheOldOneIsNobody: the old one's certificates are good for a day.
func TestAnotherMachineTakesTheNameAndTheOldOneIsNobody(t *testing.T) {
	inBubble(t, 3, func(t *testing.T, c *cluster) {
		old, _ := c.enter("alpha", "worker", "alpha:7202")
		pool := link.NewPool(old, link.WithDial(c.net.From("alpha")))
		defer pool.Close()
		way := func() api.Coordinator { return api.NewClient(pool.HTTP("c2:7201", pki.RoleCoordinator)) }
		beat := api.Heartbeat{Facts: workerapi.HostFacts{Name: "alpha", Address: "alpha:7202"}}
		c.waitFor("the first one is heard", func() bool {
			_, err := way().Heartbeat(t.Context(), beat)
			return err == nil
		})
		c.waitFor("it is silent", func() bool { return must(c.any().Hosts(t.Context()))(t)[0].State == "silent" })
		must(c.off("alpha"))(t)
		c.enter("alpha", "worker", "alpha:7202")
		c.waitFor("the old one is shut out", func() bool {
			_, err := way().Heartbeat(t.Context(), beat)
			return errs.KindOf(err) == errs.Forbidden && err != nil
		})
	})
}

func TestAMigrationIsDecidedBeforeItsHostIsRemoved(t *testing.T) {
	inBubble(t, 1, func(t *testing.T, c *cluster) {
		id := c.waits(migration.Released, "beta", workerapi.MoveOptions{})
		c.aMinuteLater(id, migration.Released)
		_, err := c.off("beta")
		if wantKind(t, "the target's removal, while the source holds a whole copy", err, errs.Conflict); !strings.Contains(errs.NextOf(err), "drover resolve "+string(id)) {
			t.Errorf("it says %v → %s", err, errs.NextOf(err))
		}
	})
}

// TestAHostThatWasTakenForDeadStopsWhatLivesElsewhereAndKeepsTheRest: only its network had failed, and it joins again.
func TestAHostThatWasTakenForDeadStopsWhatLivesElsewhereAndKeepsTheRest(t *testing.T) {
	inBubble(t, 1, func(t *testing.T, c *cluster) {
		alpha := c.addHost("alpha")
		c.addHost("beta")
		c.run("redis", "alpha")
		c.run("web", "alpha")
		c.burns(alpha)
		must(c.off("alpha"))(t)
		if err := c.restore("beta", images); err != nil {
			t.Fatal(err)
		}
		id, _ := c.enter("alpha", "worker", "alpha:7202")
		pool := link.NewPool(id, link.WithDial(c.net.From("alpha")))
		defer pool.Close()
		beat := api.Heartbeat{Facts: workerapi.HostFacts{Name: "alpha", Address: "alpha:7202"}}
		for _, name := range []string{"redis", "web"} {
			beat.Workloads = append(beat.Workloads, workload.Status{Name: name, Epoch: 1, State: workload.Running})
		}
		c.waitFor("what was not brought back lives on", func() bool {
			reply := must(api.NewClient(pool.HTTP("c1:7201", pki.RoleCoordinator)).Heartbeat(t.Context(), beat))(t)
			if len(reply.Outdated) != 1 || reply.Outdated["redis"] != 2 {
				t.Errorf("it is told to stop %v", reply.Outdated)
			}
			return must(c.any().Workload(t.Context(), "web"))(t).Status.State == workload.Running
		})
		c.has("beta", 2, "beta")
		beat.Workloads[0].State = workload.Fenced
		c.waitFor("health names the stopped copy", func() bool {
			must(api.NewClient(pool.HTTP("c1:7201", pki.RoleCoordinator)).Heartbeat(t.Context(), beat))(t)
			return slices.ContainsFunc(must(c.any().Health(t.Context()))(t).Checks, func(one api.Check) bool { return one.Code == reason.CopyLeft })
		})
	})
}

// dies ends a host with its trees. Nobody has missed it yet.
func (c *cluster) dies(h *fakeWorker) {
	h.stop()
	c.net.Kill(h.name)
	c.world.mu.Lock()
	h.dead = true
	for name := range h.trees {
		c.world.halt(name, h.name)
	}
	c.world.mu.Unlock()
}
