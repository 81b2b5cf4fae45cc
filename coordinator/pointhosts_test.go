package coordinator

import (
	"context"
	"slices"
	"strings"
	"testing"
	"time"

	"drover/coordinator/api"
	"drover/coordinator/protection"
	"drover/internal/errs"
	"drover/internal/model/reason"
	workerapi "drover/worker/api"
)

// differs is a file that the doctor objects to.
func differs(host string) []workerapi.Finding {
	return []workerapi.Finding{{Check: "files", Host: host, Verdict: workerapi.NoGo,
		Detail: "/etc/redis.conf differs", Mend: "copy it there"}}
}

func TestOnlyHostsThatCouldRestoreAWorkloadKeepItsPoints(t *testing.T) {
	inBubble(t, 1, func(t *testing.T, c *cluster) {
		c.addHost("alpha")
		beta := c.addHost("beta")
		beta.findings = differs("beta")
		c.run("redis", "alpha")
		_, err := c.any().Protect(t.Context(), "redis", everyMinute())
		wantKind(t, "with beta alone", err, errs.Refused)
		if !strings.Contains(err.Error(), "files on beta: /etc/redis.conf differs") ||
			!strings.HasPrefix(errs.NextOf(err), "copy it there") {
			t.Errorf("it says %v → %s", err, errs.NextOf(err))
		}
		gamma := c.addHost("gamma")
		c.waitFor("gamma is heard of", func() bool { return !c.leader().lead.Load().fleet.Report("gamma").At.IsZero() })
		c.protect(everyMinute())
		if n := c.newest(); !slices.Equal(n.Hosts, []string{"gamma"}) {
			t.Errorf("its points are on %v", n.Hosts)
		}
		c.burns(gamma)
		c.waitLong("it says why nobody takes gamma's place",
			func() bool { return strings.Contains(c.why(reason.NoHostForPoints).Text, "/etc/redis.conf differs") })
		c.world.mu.Lock()
		beta.findings = nil
		c.world.mu.Unlock()
		fixed := time.Now()
		c.waitFor("beta has points, for it was fixed", func() bool { return len(beta.redisPoints()) > 0 })
		if took := time.Since(fixed); took > 4*protection.RefusalHolds {
			t.Errorf("the doctor was asked again after %s", took)
		}
	})
}

func TestAnOpenDecisionRefusesAProtectionButEndsNoPoints(t *testing.T) {
	inBubble(t, 1, func(t *testing.T, c *cluster) {
		c.addHost("alpha")
		beta := c.addHost("beta")
		says := func(all ...workerapi.Finding) { c.change(func() { beta.findings = all }) }
		open := differs("beta")[0]
		open.Decision = "differs:/etc/redis.conf"
		says(open)
		c.run("redis", "alpha")
		_, err := c.any().Protect(t.Context(), "redis", everyMinute())
		wantKind(t, "a first protection", err, errs.Refused)

		says()
		c.protect(everyMinute())
		says(open)
		time.Sleep(10 * time.Minute) //nolint:forbidigo // a bubble's time, in which the doctor's opinion expires
		c.waitLong("health tells of it", func() bool { return c.why(reason.PointsIncomplete).Command == open.Mend })
		told := time.Now()
		c.waitLong("the points go on", func() bool { return c.newest().Time.After(told) })
		says()
		c.waitLong("health is silent again", func() bool { return c.why(reason.PointsIncomplete).Code == "" })
	})
}

// The doctor is so slow that its objection has expired when the members get their orders.
func TestNoMemberSendsPointsToAHostThatCouldNotRestoreAnother(t *testing.T) {
	inBubble(t, 1, func(t *testing.T, c *cluster) {
		c.addHost("alpha")
		beta, gamma := c.addHost("beta"), c.addHost("gamma")
		beta.against = map[string][]workerapi.Finding{"redis": differs("beta")}
		beta.judgeFor, gamma.judgeFor = time.Second, protection.RefusalHolds*3/5
		members := []string{"db", "redis"}
		for _, name := range members {
			c.run(name, "alpha")
		}
		must(0, c.any().Label(t.Context(), api.LabelRequest{Workloads: members, Set: map[string]string{api.SetLabel: "site"}}))(t)
		p := everyMinute()
		p.With = []string{"db"}
		must(c.any().Protect(t.Context(), "redis", p))(t)
		c.waitFor("both have points on gamma", func() bool {
			c.world.mu.Lock()
			defer c.world.mu.Unlock()
			if len(beta.points.kept) > 0 {
				t.Fatalf("beta has got points: %v", beta.points.kept)
			}
			return len(gamma.points.kept) == len(members)
		})
	})
}

func TestFilesThatTakeLongToCompareHoldUpNoProtection(t *testing.T) {
	inBubble(t, 1, func(t *testing.T, c *cluster) {
		c.addHost("alpha")
		unread := differs("beta")
		unread[0].Grade = workerapi.Unfinished
		c.addHost("beta").findings = unread
		c.run("redis", "alpha")
		c.protect(everyMinute())
	})
}

func TestConnectionsSpeakAgainstNoPointHost(t *testing.T) {
	inBubble(t, 1, func(t *testing.T, c *cluster) {
		c.addHost("alpha")
		c.addHost("beta").findings = []workerapi.Finding{{Check: "tcp", Host: "alpha", Verdict: workerapi.NoGo}}
		c.run("redis", "alpha")
		c.protect(everyMinute())
	})
}

func TestASlowDoctorGetsPastSeveralHostsThatItRefuses(t *testing.T) {
	inBubble(t, 1, func(t *testing.T, c *cluster) {
		c.addHost("alpha")
		for _, name := range []string{"beta", "delta"} {
			h := c.addHost(name)
			h.findings, h.judgeFor = differs(name), protection.RefusalHolds+time.Second
		}
		gamma := c.addHost("gamma")
		c.run("redis", "alpha")
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		must(c.any().Protect(ctx, "redis", everyMinute()))(t)
		c.waitFor("gamma has points", func() bool { return len(gamma.redisPoints()) > 0 })
	})
}
