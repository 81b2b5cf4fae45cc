package fleet

import (
	"slices"
	"testing"
	"time"

	"drover/coordinator/api"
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
		{"a host that booted a while ago", append(steady[:3:3], said{b, 1, time.Second}, said{b, 1, SettledAfter}), true, false, b},
		{"the last word of a worker that has ended comes late", append(steady[:3:3], said{a, 2, time.Second}, said{a, 1, 0}, said{a, 2, time.Second}, said{a, 2, SettledAfter}), true, false, a},
		{"a copy of the host speaks too", both, false, true, a},
		{"the copy was turned off just now", append(both[:7:7], said{a, 1, aloneAfter / 2}), false, true, a},
		{"the copy was turned off", append(both[:7:7], said{a, 1, aloneAfter}), true, false, a},
		{"only the copy is left", append(both[:7:7], said{b, 1, time.Second}, said{b, 1, aloneAfter}), false, true, a},
		{"only the copy was left for long", append(both[:7:7], said{b, 1, time.Second}, said{b, 1, unknownAfter}), true, false, b},
	} {
		var s instances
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

// TestAHostThatHasJustBootedIsNotTakenForItsFormerSelf: a migration that is admitted now knows the new boot id.
func TestAHostThatHasJustBootedIsNotTakenForItsFormerSelf(t *testing.T) {
	now := time.Now()
	p := newPresence(now)
	say := func(boot string, after time.Duration) string {
		t.Helper()
		facts := workerapi.HostFacts{Name: "alpha", Boot: boot, Started: now.Add(time.Duration(len(boot)))}
		if _, err := p.Hear(api.Heartbeat{Facts: facts}, 0, now.Add(after)); err != nil {
			t.Fatal(err)
		}
		return p.Boot("alpha")
	}
	say("old", 0)
	for _, step := range []struct {
		boot  string
		after time.Duration
		want  string
	}{{"old", SettledAfter, "old"}, {"newer", SettledAfter + time.Second, ""}, {"newer", 2*SettledAfter + time.Second, "newer"}} {
		if got := say(step.boot, step.after); got != step.want {
			t.Errorf("after %s it is %q, want %q", step.after, got, step.want)
		}
	}
}
