package coordinator

import (
	"cmp"
	"strings"
	"testing"
	"time"

	"drover/coordinator/api"
	"drover/coordinator/record"
	"drover/internal/crypto/pki"
	"drover/internal/errs"
	"drover/internal/model/lease"
	"drover/internal/model/migration"
	"drover/internal/model/reason"
	"drover/internal/model/workload"
	"drover/internal/wait"
	"drover/transfer/link"
	workerapi "drover/worker/api"
)

// auto protects redis on alpha with a lease. The fake workers claim none: the tests do that for them.
func (c *cluster) auto() (alpha, beta *fakeWorker) {
	c.t.Helper()
	alpha, beta = c.protected()
	p := everyMinute()
	p.Lease = lease.Default
	c.protect(p)
	return alpha, beta
}

func (c *cluster) claimAt(m *member, host string, holds uint64) (lease.Answer, error) {
	req := lease.Request{Claims: []lease.Claim{{Workload: "redis", Epoch: 1, Holds: holds}}}
	reply, err := m.API().Leases(link.WithPeer(c.t.Context(), pki.Worker(host)), req)
	return reply["redis"], err
}

// confirmLease returns a time before alpha's last claim.
func (c *cluster) confirmLease() time.Time {
	c.t.Helper()
	var sent time.Time
	var holds uint64
	c.waitFor("the lease is confirmed", func() bool {
		sent = time.Now()
		holds = cmp.Or(must(c.claimAt(c.leader(), "alpha", holds))(c.t).ID, holds)
		l := c.redisNow().Lease
		return l.Confirmed && l.ID == holds && len(l.Guarantors.Current()) > 0 && !l.Guarantors.Changing()
	})
	return sent
}

func (c *cluster) redisNow() record.Workload {
	c.t.Helper()
	c.waitFor("somebody leads", func() bool { return c.leader() != nil })
	return must(c.leader().node.Workload("redis"))(c.t)
}

func (c *cluster) failedOver() api.Recovery {
	c.t.Helper()
	c.waitFor("it runs on beta", func() bool { w := c.redisNow(); return w.Owner == "beta" && w.Life == record.Started })
	return *c.redisNow().Recovery
}

func TestAWorkloadIsRecoveredOnceItsLeaseHasRunOut(t *testing.T) {
	inBubble(t, 3, func(t *testing.T, c *cluster) {
		alpha, _ := c.auto()
		if a := must(c.claimAt(c.leader(), "beta", 0))(t); a != (lease.Answer{}) {
			t.Errorf("another host than the owner got %+v", a)
		}
		sent := c.confirmLease()
		c.burns(alpha)
		c.waitFor("it says why it waits", func() bool { return c.why(reason.WaitsForExpiry).Code != "" })
		if next := c.awaitCause("alpha", reason.HostSilent).Command; !strings.HasPrefix(next, "wait for the leases") {
			t.Errorf("the operator is told: %s", next)
		}
		if r := c.failedOver(); !r.Expired || r.Off || r.Time.Sub(sent) < lease.Default+lease.FreezeWithin {
			t.Errorf("last claimed at %s, it was recovered so: %+v", sent, r)
		}
		if a := must(c.claimAt(c.leader(), "alpha", 0))(t); a != (lease.Answer{}) {
			t.Errorf("the old host got %+v", a)
		}
	})
}

func TestAFailoverDoesNotWaitForTheLostTargetOfAMigration(t *testing.T) {
	inBubble(t, 1, func(t *testing.T, c *cluster) {
		alpha, _ := c.auto()
		gamma := c.addHost("gamma")
		alpha.copyFor = time.Hour
		c.confirmLease()
		c.reaches(c.migrate("redis", "gamma", workerapi.MoveOptions{}).ID, migration.Copying)
		c.burns(alpha)
		c.burns(gamma)
		c.failedOver()
	})
}

func TestALeaseThatWasNotConfirmedProvesNothing(t *testing.T) {
	inBubble(t, 1, func(t *testing.T, c *cluster) {
		alpha, _ := c.auto()
		must(c.claimAt(c.leader(), "alpha", 0))(t)
		c.burns(alpha)
		wait.Sleep(t.Context(), 2*lease.Default)
		if c.has("alpha", 1, ""); c.why(reason.WaitsForLease).Code == "" {
			t.Error("it does not say why")
		}
		req := lease.Request{Claims: []lease.Claim{{Workload: "redis", Epoch: 1, Trouble: "no BPF"}}}
		must(c.leader().API().Leases(link.WithPeer(t.Context(), pki.Worker("alpha")), req))(t)
		if why := c.why(reason.LeaseRefused); !strings.Contains(why.Text, "no BPF") {
			t.Errorf("of a host that cannot enforce it, it says %+v", why)
		}
	})
}

func TestALeaderThatIsCutOffGrantsNothingAndTheNextWaitsAWholeLease(t *testing.T) {
	inBubble(t, 3, func(t *testing.T, c *cluster) {
		alpha, _ := c.auto()
		c.confirmLease()
		c.burns(alpha)
		old, cut := c.leader(), time.Now()
		for name := range c.coordinators {
			c.net.Cut(name, old.cfg.Name)
		}
		if a, err := c.claimAt(old, "alpha", 0); err == nil {
			t.Errorf("without a majority it answers %+v", a)
		}
		c.kill(old)
		if r := c.failedOver(); r.Time.Sub(cut) < lease.Default {
			t.Errorf("it was recovered %s after the election", r.Time.Sub(cut))
		}
	})
}

func TestALeaseIsRenewedLateIfNoHostCouldTakeOver(t *testing.T) {
	inBubble(t, 1, func(t *testing.T, c *cluster) {
		c.auto()
		c.confirmLease()
		c.cut("beta", true)
		wait.Sleep(t.Context(), 2*lease.Default)
		if why := c.why(reason.FailoverBlocked); !strings.Contains(why.Text, "frozen") {
			t.Errorf("it says %+v", why)
		}
		c.cut("beta", false)
		wait.Sleep(t.Context(), lease.Default/2)
		if a := must(c.claimAt(c.leader(), "alpha", 0))(t); a.ID == 0 {
			t.Errorf("the owner, back soon after the other host, got %+v", a)
		}
		must(c.any().Unprotect(t.Context(), "redis"))(t)
		if a := must(c.claimAt(c.leader(), "alpha", 0))(t); !a.Released {
			t.Errorf("without a protection it got %+v", a)
		}
	})
}

func TestATreeWhoseLeaseRanOutGoesOnIfItsRecoveryKeepsFailing(t *testing.T) {
	inBubble(t, 1, func(t *testing.T, c *cluster) {
		_, beta := c.auto()
		c.confirmLease()
		beta.world.mu.Lock()
		beta.spent["redis"] = 1000
		beta.world.mu.Unlock()
		c.cut("alpha", true)
		c.waitFor("a recovery has failed", func() bool { return c.redisNow().Life == record.Lost })
		c.cut("alpha", false)
		c.waitFor("it runs again", func() bool { return c.redisNow().Life == record.Started })
		c.has("alpha", c.redisNow().Epoch, "alpha")
	})
}

func TestARecoveryThatFailsIsTriedAgain(t *testing.T) {
	inBubble(t, 1, func(t *testing.T, c *cluster) {
		alpha, beta := c.auto()
		c.confirmLease()
		beta.world.mu.Lock()
		beta.spent["redis"] = 5 // it refuses the epochs 2 and 4
		beta.world.mu.Unlock()
		c.burns(alpha)
		c.waitFor("it says why", func() bool { return c.why(reason.FailoverBlocked).Code != "" })
		if r := c.failedOver(); r.Epoch < 4 {
			t.Errorf("it was recovered so: %+v", r)
		}
	})
}

func TestANewLeaderLeavesAServiceToTheHostThatShutDownWithIt(t *testing.T) {
	inBubble(t, 1, func(t *testing.T, c *cluster) {
		alpha, _ := c.auto()
		c.burns(alpha)
		end := &workload.End{Cause: workload.HostDown, At: time.Now(), Restarting: true}
		if err := c.leader().node.Record(t.Context(), record.WorkloadExited{Name: "redis", Epoch: 1, Lost: true, End: end}); err != nil {
			t.Fatal(err)
		}
		halted := c.halt(c.leader().cfg.Name)
		wait.Sleep(t.Context(), time.Minute)
		c.start(halted[0])
		c.redisNow()
		wait.Sleep(t.Context(), lease.Default-3*time.Second)
		c.has("alpha", 1, "")
		c.waitFor("it fails over in the end", func() bool { return c.world.runsOn("redis") == "beta" })
	})
}

func TestARemovalWhoseReplyIsLostCausesNoFailover(t *testing.T) {
	inBubble(t, 1, func(t *testing.T, c *cluster) {
		c.auto()
		c.confirmLease()
		c.change(func() {
			c.world.faults = append(c.world.faults, &fault{host: "alpha", call: "Remove", after: true, times: 1, err: errs.New(errs.Unavailable, "lost")})
		})
		_, err := c.leader().lead.Load().lifecycle.Remove(t.Context(), "redis", api.RemoveOptions{Force: true})
		wantKind(t, "a lost reply", err, errs.Unavailable)
		wait.Sleep(t.Context(), 2*lease.Default)
		c.has("alpha", 1, "")
	})
}
