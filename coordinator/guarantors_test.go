package coordinator

import (
	"encoding/json"
	"net/http"
	"path"
	"slices"
	"strings"
	"testing"
	"time"

	"drover/coordinator/api"
	"drover/internal/crypto/recoverykey"
	"drover/internal/errs"
	"drover/internal/model/lease"
	"drover/internal/model/reason"
	"drover/internal/protocol"
	"drover/internal/wait"
)

func (h *fakeWorker) answerRevocation(w http.ResponseWriter, r *http.Request) {
	var in lease.Revocation
	if err := json.NewDecoder(r.Body).Decode(&in); err != nil {
		h.world.t.Error(err)
	}
	h.world.mu.Lock()
	defer h.world.mu.Unlock()
	_ = json.NewEncoder(w).Encode(h.promises.Revoke(path.Base(path.Dir(r.URL.Path)), in, time.Now()))
}

// promisesAlpha reports whether a host promises alpha the lease of redis that an answer has granted.
func (h *fakeWorker) promisesAlpha(a lease.Answer) bool {
	h.world.mu.Lock()
	defer h.world.mu.Unlock()
	return h.promises.Promise("redis", "alpha", lease.Grant{Epoch: 1, ID: a.ID, Term: a.Fallback.Term}, time.Now())
}

// heldLease returns the lease of redis as alpha has it, once that is confirmed.
func (c *cluster) heldLease() lease.Answer {
	c.t.Helper()
	c.confirmLease()
	return must(c.claimAt(c.leader(), "alpha", c.redisNow().Lease.ID))(c.t)
}

func automatic(to ...string) api.Protection {
	p := everyMinute(to...)
	p.Lease = lease.Default
	return p
}

func TestALeaseBeginsWithTheFirstStoredPoint(t *testing.T) {
	inBubble(t, 1, func(t *testing.T, c *cluster) {
		c.withHosts("alpha", "beta")
		beta := c.world.hosts["beta"]
		c.change(func() { beta.points.broken = errs.New(errs.Failed, "its disk is broken") })
		c.run("redis", "alpha")
		must(c.any().Protect(t.Context(), "redis", automatic()))(t)
		for range 5 {
			if a := must(c.claimAt(c.leader(), "alpha", 0))(t); a.ID != 0 {
				t.Fatalf("without a point, alpha gets %+v", a)
			}
			wait.Sleep(t.Context(), time.Second)
		}
		c.change(func() { beta.points.broken = nil })
		var first lease.Answer
		c.waitLong("alpha gets the lease", func() bool { first = must(c.claimAt(c.leader(), "alpha", 0))(t); return first.ID != 0 })
		if first.Fallback == nil || first.Fallback.Guarantors["beta"] != beta.address {
			t.Errorf("the first grant names the guarantors %+v", first.Fallback)
		}
	})
}

func TestAFailoverWaitsForTheLastPromiseOfAPointHost(t *testing.T) {
	inBubble(t, 1, func(t *testing.T, c *cluster) {
		alpha, beta := c.auto()
		held := c.heldLease()
		c.burns(alpha)
		var last time.Time
		for beta.promisesAlpha(held) {
			if last = time.Now(); c.redisNow().Owner != "alpha" {
				t.Fatal("it was recovered while beta makes promises")
			}
			wait.Sleep(t.Context(), time.Second)
		}
		if r := c.failedOver(); r.Time.Sub(last) < lease.Default+lease.FreezeWithin || r.Time.Sub(last) > lease.Default+3*time.Second {
			t.Errorf("it was recovered %s after the last promise", r.Time.Sub(last))
		}
	})
}

func TestAHostThatComesBackAfterARevocationGetsPromisesAgain(t *testing.T) {
	inBubble(t, 1, func(t *testing.T, c *cluster) {
		_, beta := c.auto()
		held := c.heldLease()
		c.waitFor("beta has revoked the lease", func() bool { return !beta.promisesAlpha(held) })
		var next lease.Answer
		c.waitFor("the lease is granted again", func() bool { next = must(c.claimAt(c.leader(), "alpha", held.ID))(t); return next.ID != 0 })
		if c.has("alpha", 1, "alpha"); !beta.promisesAlpha(next) {
			t.Error("beta makes no promise for the new grant")
		}
	})
}

func TestTheGuarantorsOfALeaseFollowItsPoints(t *testing.T) {
	inBubble(t, 1, func(t *testing.T, c *cluster) {
		c.auto()
		c.addHost("gamma")
		c.confirmLease()
		c.protect(automatic("gamma"))
		c.waitFor("gamma has a point", func() bool { return slices.Contains(c.newest().Hosts, "gamma") })
		c.waitFor("gamma is the only guarantor", func() bool {
			must(c.claimAt(c.leader(), "alpha", c.redisNow().Lease.ID))(t)
			return slices.Equal(c.redisNow().Lease.Guarantors.All(), []string{"gamma"})
		})
	})
}

func TestARecoveryOnAPersonsWordEndsThePromises(t *testing.T) {
	inBubble(t, 1, func(t *testing.T, c *cluster) {
		alpha, beta := c.auto()
		held := c.heldLease()
		c.burns(alpha)
		must(c.recover(off))(t)
		c.waitFor("beta no longer renews the lease of the old copy", func() bool { return !beta.promisesAlpha(held) })
	})
}

// keepRecoveryKeyApart gives the cluster a recovery key that none of its machines has.
func (c *cluster) keepRecoveryKeyApart() {
	c.t.Helper()
	c.waitFor("the record has the present format", func() bool { return c.leader().node.Level() == protocol.Current })
	req := api.RecoveryKeyRequest{Key: must(recoverykey.New())(c.t).Public(), Apart: true}
	if err := c.any().SetRecoveryKey(c.t.Context(), req); err != nil {
		c.t.Fatal(err)
	}
}

// In the following tests, the host c1 shares its machine with the only coordinator.

func TestAutoIsRefusedWhereOneMachineWouldDefeatIt(t *testing.T) {
	inBubble(t, 1, func(t *testing.T, c *cluster) {
		c.withHosts("alpha", "c1")
		c.keepRecoveryKeyApart()
		c.run("redis", "alpha")
		c.run("local", "c1")
		for name, says := range map[string]string{"redis": "the loss of c1 would freeze redis", "local": "could not fail over"} {
			_, err := c.any().Protect(t.Context(), name, automatic())
			if wantKind(t, name, err, errs.Refused); !strings.Contains(err.Error(), says) || must(c.any().Workload(t.Context(), name))(t).Protection != nil {
				t.Errorf("%s: %v", name, err)
			}
		}

		c.addHost("zeta")
		c.protect(automatic())
		c.confirmLease()
		if hosts := c.newest().Hosts; !slices.Equal(hosts, []string{"zeta"}) || c.why(reason.LeaseAtRisk).Code != "" {
			t.Errorf("its points are on %v: %+v", hosts, c.why(reason.LeaseAtRisk))
		}

		c.burns(c.world.hosts["zeta"])
		c.waitLong("it says what the next loss would do", func() bool {
			must(c.claimAt(c.leader(), "alpha", c.redisNow().Lease.ID))(t)
			return strings.Contains(c.why(reason.LeaseAtRisk).Text, "the loss of c1 would freeze redis")
		})
	})
}

func TestNoProtectionBeginsWhileOneMachineHasAllKeys(t *testing.T) {
	inBubble(t, 1, func(t *testing.T, c *cluster) {
		c.protected()
		c.awaitClusterReason(reason.PointKeysAtRisk, true)
		c.withHosts("c1")
		c.run("web", "alpha")
		_, err := c.any().Protect(t.Context(), "web", everyMinute())
		wantKind(t, "a first protection", err, errs.Refused)
		c.protect(everyMinute("beta")) // one that exists can be changed

		c.keepRecoveryKeyApart()
		must(c.any().Protect(t.Context(), "web", everyMinute()))(t)
		c.awaitClusterReason(reason.PointKeysAtRisk, false)

		another := api.RecoveryKeyRequest{Key: must(recoverykey.New())(t).Public(), Replace: true}
		if err := c.any().SetRecoveryKey(t.Context(), another); err != nil {
			t.Fatal(err)
		}
		c.awaitClusterReason(reason.PointKeysAtRisk, true)
		c.join("c2")
		c.awaitClusterReason(reason.PointKeysAtRisk, false)
	})
}
