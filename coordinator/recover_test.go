package coordinator

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"drover/coordinator/api"
	"drover/coordinator/fleet"
	"drover/coordinator/node"
	"drover/coordinator/record"
	"drover/internal/errs"
	"drover/internal/model/migration"
	"drover/internal/model/reason"
	"drover/internal/model/workload"
	workerapi "drover/worker/api"
)

// protected runs redis on alpha, with points on beta.
func (c *cluster) protected() (alpha, beta *fakeWorker) {
	c.t.Helper()
	alpha, beta = c.addHost("alpha"), c.addHost("beta")
	c.run("redis", "alpha")
	c.protect(everyMinute())
	return alpha, beta
}

// recover recovers redis.
func (c *cluster) recover(o api.RecoverOptions) (api.Recovered, error) {
	return c.any().Recover(c.t.Context(), "redis", o)
}

// off is the word that alpha is off.
var off = api.RecoverOptions{Off: "alpha", Reason: "its board burnt"}

// cut parts a host from all coordinators, and heal ends that. The host goes on.
func (c *cluster) cut(host string, apart bool) {
	c.t.Helper()
	for name := range c.coordinators {
		if apart {
			c.net.Cut(name, host)
		} else {
			c.net.Heal(name, host)
		}
	}
	c.waitFor(fmt.Sprintf("%s is cut off: %t", host, apart), func() bool {
		return c.leader() != nil && c.leader().lead.Load().fleet.Silent(host, time.Now()) == apart
	})
}

func TestAWorkloadIsRecoveredFromItsNewestPointOnceItsHostIsSaidToBeOff(t *testing.T) {
	inBubble(t, 3, func(t *testing.T, c *cluster) {
		alpha, beta := c.protected()
		_, err := c.recover(off)
		wantKind(t, "while it runs on alpha", err, errs.Conflict)
		time.Sleep(2 * time.Minute) //nolint:forbidigo // for more points, in a bubble's time
		c.burns(alpha)
		_, err = c.recover(api.RecoverOptions{})
		wantKind(t, "without a word", err, errs.Refused)
		if !strings.Contains(errs.NextOf(err), "drover recover redis --off alpha --reason") {
			t.Errorf("it does not say how: %v → %s", err, errs.NextOf(err))
		}
		if _, err = c.recover(api.RecoverOptions{Point: time.Now()}); !strings.Contains(errs.NextOf(err), "repeat the command with --off alpha") {
			t.Errorf("its advice drops --point: %v → %s", err, errs.NextOf(err))
		}
		if why := c.why(reason.HostSilent); !strings.Contains(why.Command, "drover recover redis --off alpha") {
			t.Errorf("of what is silent it says %+v", why)
		}
		why := reason.Find(must(c.any().Cluster(t.Context()))(t).Reasons, reason.HostSilent)
		if !strings.Contains(why.Command, "drover recover --host alpha --off alpha") {
			t.Errorf("of the host it says %+v", why)
		}
		c.has("alpha", 1, "")
		newest := beta.redisPoints()[0]
		r := must(c.recover(off))(t)
		if r.Already || r.Recovery.Point != newest.Time || !r.Recovery.Off || r.Recovery.Reason != off.Reason ||
			!strings.Contains(r.Recovery.By, "ada") || r.Workload.Status.State != workload.Running {
			t.Errorf("it was recovered so: %+v", r)
		}
		if from := beta.trees["redis"].spec.Command[1]; from != newest.Dir {
			t.Errorf("it was restored from %s, the newest is %s", from, newest.Dir)
		}
		c.has("beta", 2, "beta")
		if r := must(c.recover(off))(t); !r.Already || r.Workload.Owner != "beta" {
			t.Errorf("a second time: %+v", r)
		}
		c.has("beta", 2, "beta")
		gamma := c.addHost("gamma")
		c.waitFor("it is protected as before", func() bool { return len(gamma.redisPoints()) > 0 })
	})
}

func TestAHostThatWasRemovedNeedsNoFurtherWord(t *testing.T) {
	inBubble(t, 1, func(t *testing.T, c *cluster) {
		alpha, _ := c.protected()
		c.burns(alpha)
		must(c.off("alpha"))(t)
		if why := c.why(reason.WorkloadLost); !strings.HasPrefix(why.Command, "drover recover redis ") {
			t.Errorf("of what is lost it says %+v", why)
		}
		must(c.recover(api.RecoverOptions{}))(t)
		c.has("beta", 2, "beta")
	})
}

func TestAHostThatHasRebootedNeedsNobodysWord(t *testing.T) {
	inBubble(t, 1, func(t *testing.T, c *cluster) {
		alpha, _ := c.protected()
		c.world.mu.Lock()
		alpha.trees["redis"].state, alpha.boot = workload.Lost, "boot-2-alpha"
		c.world.halt("redis", "alpha")
		c.world.mu.Unlock()
		must(c.recover(api.RecoverOptions{}))(t) // before the next heartbeat has told the record
		c.has("beta", 2, "beta")
		if r := must(c.any().Workload(t.Context(), "redis"))(t).Recovery; r.Off {
			t.Errorf("on a word: %+v", r)
		}
	})
}

func TestAServiceThatItsHostHasLetGoOfStartsNowhereElse(t *testing.T) {
	inBubble(t, 1, func(t *testing.T, c *cluster) {
		alpha, _ := c.protected()
		spec := workload.Spec{Name: "redis", Kind: workload.Adopt}
		spec.Find.Unit = "redis.service"
		must(c.leader().node.Propose(t.Context(), "ada", record.WorkloadUpdate{Epoch: 1, Spec: spec}))(t)
		c.world.mu.Lock()
		alpha.trees["redis"].state, alpha.boot, alpha.points.released = workload.Lost, "boot-2-alpha", true
		c.world.halt("redis", "alpha")
		c.world.mu.Unlock()
		_, err := c.recover(api.RecoverOptions{})
		if wantKind(t, "its recovery on beta", err, errs.Refused); !strings.Contains(fmt.Sprint(err), "may start a second copy") {
			t.Error(err)
		}
	})
}

// TestAHostThatIsOnlyCutOffKeepsItsTree: the three ways to see that it lives, and what becomes of a tree whose host was
// taken for dead on a false word.
func TestAHostThatIsOnlyCutOffKeepsItsTree(t *testing.T) {
	inBubble(t, 1, func(t *testing.T, c *cluster) {
		alpha, beta := c.protected()
		c.cut("alpha", true)
		_, err := c.recover(api.RecoverOptions{})
		wantKind(t, "without a word", err, errs.Refused)
		time.Sleep(time.Minute) //nolint:forbidigo // until another point has come to beta, in a bubble's time
		_, err = c.recover(off)
		wantKind(t, "while it sends points", err, errs.Refused)
		if !strings.Contains(fmt.Sprint(err), "has sent a restore point to beta") {
			t.Error(err)
		}
		c.cut("alpha", false)
		c.world.mu.Lock()
		alpha.quiet = true
		c.world.mu.Unlock()
		c.waitFor("it is silent", func() bool { return must(c.any().Hosts(t.Context()))(t)[0].State == "silent" })
		_, err = c.recover(off)
		wantKind(t, "while it answers", err, errs.Refused)
		c.has("alpha", 1, "alpha")

		c.world.mu.Lock()
		alpha.quiet, alpha.dead = false, true // it reaches beta no more either
		c.world.mu.Unlock()
		c.cut("alpha", true)
		time.Sleep(2 * time.Minute) //nolint:forbidigo // in a bubble's time
		c.world.mu.Lock()
		c.world.running["redis"] = "" // what runs on alpha counts no more: the word that follows is false
		c.world.mu.Unlock()
		must(c.recover(off))(t)
		c.has("beta", 2, "beta")
		c.cut("alpha", false)
		c.waitFor("the tree on alpha is fenced", func() bool {
			c.world.mu.Lock()
			defer c.world.mu.Unlock()
			return alpha.trees["redis"].state == workload.Fenced && beta.trees["redis"].state == workload.Running
		})
		c.has("beta", 2, "beta")
		must(c.any().Unprotect(t.Context(), "redis"))(t) // no host could take its points
		c.awaitHealth("warning; " + reason.CopyLeft + " workload/redis")
		c.awaitCause("alpha", reason.CopyLeft)
		if err := c.remove(api.RemoveOptions{Host: "alpha"}); err != nil {
			t.Fatal(err)
		}
		c.awaitHealth("ok")
	})
}

func TestTwoRecoveriesAtOnceMakeOneTree(t *testing.T) {
	inBubble(t, 3, func(t *testing.T, c *cluster) {
		alpha := c.addHost("alpha")
		hosts := []*fakeWorker{c.addHost("beta"), c.addHost("gamma")}
		c.run("redis", "alpha")
		both := everyMinute()
		both.Copies = 2
		c.protect(both)
		c.burns(alpha)
		var all sync.WaitGroup
		failed := make([]error, 2)
		for i, h := range hosts {
			h.readFor = 3 * time.Second
			all.Go(func() {
				_, failed[i] = c.recover(api.RecoverOptions{To: h.name, Off: off.Off, Reason: off.Reason})
			})
		}
		all.Wait()
		won := slices.Index(failed, nil)
		if won < 0 {
			t.Fatalf("none succeeds: %v", failed)
		}
		wantKind(t, "the other one", failed[1-won], errs.Conflict)
		c.has(hosts[won].name, 2, hosts[won].name)
	})
}

func TestARecoveryThatFailsGivesTheWorkloadBackAndNeedsAWordAgain(t *testing.T) {
	inBubble(t, 1, func(t *testing.T, c *cluster) {
		alpha, _ := c.protected()
		c.burns(alpha)
		c.world.fail(fault{host: "beta", call: "Restore", err: errs.New(errs.Refused, "no memory")})
		_, err := c.recover(off)
		wantKind(t, "refused by beta", err, errs.Refused)
		c.stands(workload.Lost, "alpha", "")
		if r := must(c.any().Workload(t.Context(), "redis"))(t).Recovery; !r.Failed || r.Stands() != nil {
			t.Errorf("of the recovery that failed it says %+v", r)
		}
		if why := c.why(reason.WorkloadLost); !strings.Contains(why.Command, "drover recover redis --off alpha --reason") {
			t.Errorf("of what is lost it says %+v", why)
		}
		_, err = c.recover(api.RecoverOptions{})
		wantKind(t, "without a word, though the record says lost", err, errs.Refused)
		wantKind(t, "from a checkpoint, without a word", c.restore("beta", images), errs.Conflict)
		_, err = c.any().RemoveHost(t.Context(), "beta", api.RemoveHostOptions{})
		wantKind(t, "the removal of the host that has the only points", err, errs.Conflict)
		if r := must(c.recover(off))(t).Recovery; r.Failed {
			t.Errorf("of the one that did not it says %+v", r)
		}
		c.stands(workload.Running, "beta", "beta")
	})
}

func TestAHostIsNotOffWhileItsWorkloadsAddressAnswers(t *testing.T) {
	inBubble(t, 1, func(t *testing.T, c *cluster) {
		alpha, beta := c.addHost("alpha"), c.addHost("beta")
		spec := workload.Spec{Name: "redis", Kind: workload.Run, Command: []string{"redis-server"}, Address: "10.77.0.50/24"}
		must(c.any().Run(t.Context(), api.RunRequest{Spec: spec, Host: "alpha"}))(t)
		c.protect(everyMinute())
		c.burns(alpha)
		const machine = "the machine with the Ethernet address 02:00:00:00:00:01"
		c.world.fail(fault{host: "beta", call: "Restore", err: workload.AddressTaken(spec, machine)})
		_, err := c.recover(off)
		wantKind(t, "a recovery", err, errs.Refused)
		if !strings.Contains(fmt.Sprint(err), "host alpha is not off: "+machine+" still answers at 10.77.0.50") ||
			!strings.HasPrefix(errs.NextOf(err), "switch alpha off") {
			t.Errorf("it says %v → %s", err, errs.NextOf(err))
		}
		must(c.recover(off))(t)
		c.stands(workload.Running, beta.name, beta.name)
	})
}

func TestARecoveryWaitsForTheSilenceOfAHostThatHasJustDied(t *testing.T) {
	inBubble(t, 1, func(t *testing.T, c *cluster) {
		alpha, beta := c.protected()
		c.dies(alpha)
		must(c.recover(off))(t)
		c.stands(workload.Running, beta.name, beta.name)
	})
}

func TestNobodyIsToldToStopAWorkloadThatHasNoPoint(t *testing.T) {
	inBubble(t, 1, func(t *testing.T, c *cluster) {
		c.addHost("alpha")
		c.addHost("beta")
		c.run("redis", "alpha")
		for _, has := range []bool{false, true} {
			if _, err := c.recover(api.RecoverOptions{}); err == nil || strings.Contains(errs.NextOf(err), "drover stop") != has {
				t.Errorf("with a point, %t: %v → %s", has, err, errs.NextOf(err))
			}
			c.protect(everyMinute())
		}
	})
}

func TestAHostThatHasLongBeenSilentIsNotWaitedForLong(t *testing.T) {
	inBubble(t, 1, func(t *testing.T, c *cluster) {
		alpha, _ := c.protected()
		c.burns(alpha)
		time.Sleep(fleet.LongSilent) //nolint:forbidigo // in a bubble's time
		begun := time.Now()
		must(c.recover(off))(t)
		if took := time.Since(begun); took > node.ConnectWithin+100*time.Millisecond {
			t.Errorf("it took %s", took)
		}
	})
}

func TestAHostThatWasTriedInVainIsNotWaitedFor(t *testing.T) {
	inBubble(t, 1, func(t *testing.T, c *cluster) {
		alpha, _ := c.protected()
		c.burns(alpha)
		time.Sleep(fleet.LongSilent - fleet.Silence) //nolint:forbidigo // in a bubble's time
		begun := time.Now()
		must(c.recover(off))(t)
		if took := time.Since(begun); took > node.PingEvery {
			t.Errorf("it took %s", took)
		}
	})
}

// TestATreeWhoseHostWasTakenForDeadIsFencedThoughNothingElseRuns: nobody could know that it lives, should its host fall
// silent again.
func TestATreeWhoseHostWasTakenForDeadIsFencedThoughNothingElseRuns(t *testing.T) {
	inBubble(t, 1, func(t *testing.T, c *cluster) {
		alpha, _ := c.protected()
		c.cut("alpha", true)
		c.world.fail(fault{host: "beta", call: "Restore", err: errs.New(errs.Refused, "no memory")})
		_, err := c.recover(off)
		wantKind(t, "refused by beta", err, errs.Refused)
		c.cut("alpha", false)
		c.waitFor("it is fenced, and says so", func() bool {
			return c.world.runsOn("redis") == "" &&
				c.why(reason.WorkloadFenced).Command == "drover continue redis lets it go on"
		})
		must(c.any().Continue(t.Context(), "redis", api.ContinueOptions{}))(t)
		c.waitFor("it goes on", func() bool {
			return must(c.any().Workload(t.Context(), "redis"))(t).Status.State == workload.Running
		})
		c.stands(workload.Running, "alpha", "alpha")
		if alpha.trees["redis"].spec.Command[0] != "redis-server" {
			t.Error("it is another tree")
		}
	})
}

func TestAHostThatReturnsAfterAFailedRecoveryOffersItsFilesFirst(t *testing.T) {
	inBubble(t, 1, func(t *testing.T, c *cluster) {
		alpha, _ := c.protected()
		c.cut("alpha", true)
		c.reboots(alpha)
		c.world.fail(fault{host: "beta", call: "Restore", err: errs.New(errs.Refused, "no memory")})
		_, err := c.recover(off)
		wantKind(t, "refused by beta", err, errs.Refused)
		if why := c.why(reason.WorkloadLost); strings.Contains(why.Command, "drover start") {
			t.Errorf("while its host is silent it says %+v", why)
		}
		c.cut("alpha", false)
		c.waitFor("the advice is to start it", func() bool {
			return strings.HasPrefix(c.why(reason.WorkloadLost).Command, "drover start redis starts it from its files on alpha; drover recover redis")
		})
	})
}

// TestAFencedTreeDoesNotGoOnBesideARecoveredOne: one operator continues it while another recovers the workload.
func TestAFencedTreeDoesNotGoOnBesideARecoveredOne(t *testing.T) {
	inBubble(t, 1, func(t *testing.T, c *cluster) {
		alpha, _ := c.protected()
		c.cut("alpha", true)
		c.world.fail(fault{host: "beta", call: "Restore", err: errs.New(errs.Refused, "no memory")})
		_, err := c.recover(off)
		wantKind(t, "refused by beta", err, errs.Refused)
		c.cut("alpha", false)
		c.waitFor("it is fenced", func() bool {
			c.world.mu.Lock()
			defer c.world.mu.Unlock()
			return alpha.trees["redis"].state == workload.Fenced
		})
		tried := false
		c.world.fail(fault{host: "alpha", call: "Continue", then: func() {
			tried = true
			_, err := c.recover(api.RecoverOptions{})
			wantKind(t, "while its tree is let go on", err, errs.Conflict)
		}})
		_, err = c.any().Continue(t.Context(), "redis", api.ContinueOptions{})
		if wantKind(t, "whose order is lost", err, errs.Unavailable); !tried {
			t.Error("alpha was not told")
		}
		must(c.any().Continue(t.Context(), "redis", api.ContinueOptions{}))(t)
		c.stands(workload.Running, "alpha", "alpha")
	})
}

func TestAWorkloadIsNotRecoveredWhileItIsMigrated(t *testing.T) {
	inBubble(t, 1, func(t *testing.T, c *cluster) {
		alpha, _ := c.protected()
		c.addHost("gamma")
		id := c.migrate("redis", "gamma", workerapi.MoveOptions{}).ID
		c.reaches(id, migration.Committed)
		c.cut("alpha", true)
		_, err := c.recover(off)
		wantKind(t, "a recovery", err, errs.Conflict)
		c.cut("alpha", false)
		if m := c.finish(id); m.Phase != migration.Done {
			t.Errorf("the migration ended %s", m.Phase)
		}
		c.has("gamma", 2, "gamma")
		if alpha.trees["redis"] != nil {
			t.Error("alpha has a tree")
		}
	})
}

func TestALeaderThatDiesInTheMiddleOfARecoveryLeavesOneTree(t *testing.T) {
	for _, call := range []string{"", "Restore", "Points"} {
		for _, after := range []bool{false, true} {
			inBubble(t, 3, func(t *testing.T, c *cluster) {
				alpha, beta := c.protected()
				beta.readFor = time.Second
				c.burns(alpha)
				first := c.leader()
				now, said := make(chan struct{}), make(chan error, 1)
				if call == "" {
					time.AfterFunc(500*time.Millisecond, func() { close(now) }) // beta reads the images
				} else {
					c.world.fail(fault{host: "beta", call: call, after: after, then: func() { close(now) }})
				}
				go func() {
					_, err := first.API().Recover(t.Context(), "redis", off)
					said <- err
				}()
				<-now
				c.kill(first)
				err := <-said
				c.waitFor("another one leads", func() bool { return c.leader() != nil && c.leader() != first })
				c.waitFor("what became of it is known",
					func() bool { return c.leader().node.View().Workloads["redis"].Life != record.Starting })
				c.waitFor("it is recovered", func() bool { _, err := c.recover(off); return err == nil })
				if c.stands(workload.Running, "beta", "beta"); t.Failed() {
					t.Logf("the leader died at %q, after %t; the first call said %v", call, after, err)
				}
			})
		}
	}
}

func TestWhichPointAndWhichHost(t *testing.T) {
	inBubble(t, 1, func(t *testing.T, c *cluster) {
		alpha, beta := c.protected()
		gamma := c.addHost("gamma")
		time.Sleep(3 * time.Minute) //nolint:forbidigo // for four points, in a bubble's time
		points := must(c.any().Points(t.Context(), "redis"))(t).Points
		if len(points) != 4 || !points[0].Time.After(points[3].Time) || points[0].Host != "beta" ||
			points[0].Source != "alpha" {
			t.Fatalf("there are %+v", points)
		}
		c.burns(alpha)
		for want, o := range map[errs.Kind]api.RecoverOptions{
			errs.NotFound: {Point: points[3].Time.Add(-time.Second)},
			errs.Invalid:  {Off: "gamma", Reason: "r"},
		} {
			if o.Off == "" {
				o.Off, o.Reason = off.Off, off.Reason
			}
			_, err := c.recover(o)
			wantKind(t, fmt.Sprintf("%+v", o), err, want)
		}
		c.has("alpha", 1, "")
		then := off
		then.Point = points[1].Time.Add(-time.Second)
		if r := must(c.recover(then))(t); r.Recovery.Point != points[2].Time {
			t.Errorf("a second before %s it was restored from %s", points[1].Time, r.Recovery.Point)
		}
		// What came after the point was given up: the next recovery does not choose it by itself.
		c.world.mu.Lock()
		beta.trees["redis"].state, beta.points.taking = workload.Lost, map[string]*fakeTaking{}
		c.world.halt("redis", "beta")
		c.world.mu.Unlock()
		if len(gamma.redisPoints()) > 0 {
			t.Fatal("gamma has a point already")
		}
		c.waitFor("it is recovered again", func() bool { _, err := c.recover(api.RecoverOptions{}); return err == nil })
		if r := must(c.any().Workload(t.Context(), "redis"))(t).Recovery; r.Point != points[2].Time {
			t.Errorf("it went on to %s, which was given up", r.Point)
		}
	})
}

func TestWithoutAPointThereIsNothingToRecover(t *testing.T) {
	inBubble(t, 1, func(t *testing.T, c *cluster) {
		alpha, beta := c.protected()
		gamma := c.addHost("gamma")
		c.run("web", "alpha")
		c.burns(alpha)
		_, err := c.any().Recover(t.Context(), "web", off)
		wantKind(t, "what was never protected", err, errs.NotFound)
		c.burns(beta)
		_, err = c.recover(off)
		wantKind(t, "while the host with its points is silent", err, errs.Unavailable)
		if list := must(c.any().Points(t.Context(), ""))(t); len(list.Points) > 0 ||
			!slices.Equal(list.Unheard, []string{"beta"}) || len(gamma.redisPoints()) > 0 {
			t.Errorf("listed are %+v", list)
		}
		c.stands(workload.Silent, "alpha", "")
	})
}
