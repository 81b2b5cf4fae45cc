package coordinator

import (
	"slices"
	"testing"
	"time"

	"drover/coordinator/api"
	"drover/internal/errs"
	"drover/internal/reason"
	"drover/internal/workload"
	workerapi "drover/worker/api"
)

func TestWhoIsBelievedOfThoseThatSpeakForAHost(t *testing.T) {
	const a, b = "boot-a", "boot-b"
	type said struct {
		boot    string
		started int // which run of the worker
		after   time.Duration
	}
	steady := []said{{a, 1, 0}, {a, 1, time.Second}, {a, 1, 4 * time.Second}}
	both := slices.Concat(steady, []said{{b, 1, 0}, {a, 1, time.Second}, {b, 1, 0}, {a, 1, time.Second}})
	for _, c := range []struct {
		what             string
		said             []said
		settled, doubled bool
		believed         string
	}{
		{"a first word", steady[:1], false, false, ""},
		{"a worker that speaks for some time", steady, true, false, a},
		{"a worker that was just started again", append(steady[:3:3], said{a, 2, time.Second}), false, false, a},
		{"a host that has just booted", append(steady[:3:3], said{b, 1, time.Second}), false, false, a},
		{"a host that booted a while ago", append(steady[:3:3], said{b, 1, time.Second}, said{b, 1, settledAfter}), true, false, b},
		{"the last word of a worker that has ended comes late", append(steady[:3:3], said{a, 2, time.Second}, said{a, 1, 0}, said{a, 2, time.Second}, said{a, 2, settledAfter}), true, false, a},
		{"a copy of the host speaks too", both, false, true, a},
		{"the copy was turned off just now", append(both[:7:7], said{a, 1, aloneAfter / 2}), false, true, a},
		{"the copy was turned off", append(both[:7:7], said{a, 1, aloneAfter}), true, false, a},
		{"only the copy is left", append(both[:7:7], said{b, 1, time.Second}, said{b, 1, aloneAfter}), false, true, a},
		{"only the copy was left for long", append(both[:7:7], said{b, 1, time.Second}, said{b, 1, strangerAfter}), true, false, b},
	} {
		var s speakers
		settled, at := false, time.Unix(0, 0)
		for _, w := range c.said {
			at = at.Add(w.after)
			settled = s.hear(workerapi.HostFacts{Boot: w.boot, Started: time.Unix(int64(w.started), 0)}, at)
		}
		if doubled := s.distrust() > 0; settled != c.settled || doubled != c.doubled || s.believed != c.believed {
			t.Errorf("%s: settled %v, doubled %v, %q is believed", c.what, settled, doubled, s.believed)
		}
	}
}

func TestNeitherOfTwoMachinesThatSpeakForAHostIsBelieved(t *testing.T) {
	inBubble(t, 1, func(t *testing.T, c *cluster) {
		alpha := c.addHost("alpha")
		c.addHost("beta")
		c.run("redis", "alpha")
		set := func(copied string) {
			c.world.mu.Lock()
			defer c.world.mu.Unlock()
			alpha.copied = copied
		}
		state := func() api.Host { return must(c.any().Hosts(t.Context()))(t)[0] }
		time.Sleep(2 * settledAfter) //nolint:forbidigo // a bubble's time
		set("boot-of-the-copy")
		c.waitFor("it is seen", func() bool { return state().State != "up" })
		if why := state().Reasons; len(why) != 1 || why[0].Code != reason.HostDoubled {
			t.Errorf("the host's reasons are %+v", why)
		}
		_, err := c.any().Migrate(t.Context(), api.MigrateRequest{Workload: "redis", To: "beta"})
		wantKind(t, "a move away", err, errs.Unavailable)
		if err := c.restore("beta", images); errs.KindOf(err) == errs.Failed || err == nil {
			t.Errorf("a restore elsewhere: %v", err)
		}
		if on := c.world.runsOn("redis"); on != "alpha" {
			t.Errorf("it runs on %q", on)
		}
		set("")
		c.waitFor("the host is believed again", func() bool { return state().State == "up" })
		if w := must(c.any().Workload(t.Context(), "redis"))(t); w.Status.State != workload.Running || w.Owner != "alpha" {
			t.Errorf("the workload is %s on %s", w.Status.State, w.Owner)
		}
	})
}

func TestACopyOfTheTargetIsNoProofThatTheTreeDied(t *testing.T) {
	inBubble(t, 1, func(t *testing.T, c *cluster) {
		c.addHost("alpha")
		beta := c.addHost("beta")
		c.run("redis", "alpha")
		time.Sleep(2 * settledAfter) //nolint:forbidigo // a bubble's time
		id := c.migrate("redis", "beta", workerapi.MoveOptions{Probation: 20 * time.Second}).ID
		c.reaches(id, "RELEASED")
		c.world.mu.Lock()
		beta.copied = "boot-of-the-copy"
		c.world.mu.Unlock()
		time.Sleep(15 * time.Second) //nolint:forbidigo // a bubble's time
		if on := c.world.runsOn("redis"); on != "beta" {
			t.Errorf("it runs on %q", on)
		}
		c.world.mu.Lock()
		beta.copied = ""
		c.world.mu.Unlock()
		if m := c.finish(id); m.Phase != "DONE" {
			t.Errorf("the move ended %s: %s", m.Phase, m.Reason)
		}
	})
}

// TestAHostThatHasJustBootedIsNotTakenForItsFormerSelf: a migration that is admitted now knows the new boot id.
func TestAHostThatHasJustBootedIsNotTakenForItsFormerSelf(t *testing.T) {
	now := time.Now()
	p := newPresence(now)
	say := func(boot string, after time.Duration) string {
		t.Helper()
		facts := workerapi.HostFacts{Name: "alpha", Boot: boot, Started: now.Add(time.Duration(len(boot)))}
		if _, err := p.hear(api.Heartbeat{Facts: facts}, 0, now.Add(after)); err != nil {
			t.Fatal(err)
		}
		return p.boot("alpha")
	}
	say("old", 0)
	for _, step := range []struct {
		boot  string
		after time.Duration
		want  string
	}{{"old", settledAfter, "old"}, {"newer", settledAfter + time.Second, ""}, {"newer", 2*settledAfter + time.Second, "newer"}} {
		if got := say(step.boot, step.after); got != step.want {
			t.Errorf("after %s it is %q, want %q", step.after, got, step.want)
		}
	}
}
