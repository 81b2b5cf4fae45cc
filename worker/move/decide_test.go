package move

import (
	"math"
	"testing"
	"time"

	"drover/engine"
	"drover/internal/model/migration"
	workerapi "drover/worker/api"
)

// rounds makes reports of rounds that found so many pages each and sent them at 100 MB/s.
func rounds(found ...uint64) []RoundCost {
	var out []RoundCost
	before := time.Duration(0)
	for i, n := range found {
		out = append(out, round(i+1, n, before, 0, found[0]))
		before = out[i].Took
	}
	return out
}

func round(n int, found uint64, since time.Duration, throttle int, pages uint64) RoundCost {
	wire := found * 4096
	took := max(time.Duration(float64(wire)/100e6*float64(time.Second)), 50*time.Millisecond)
	r := workerapi.Round{N: n, Track: engine.RoundReport{Emitted: found, Scanned: pages}, PagesSent: found, WireBytes: wire, Took: took}
	return RoundCost{Round: r, Since: since, Throttle: throttle}
}

func TestWhenRoundsHaveDoneWhatTheyCan(t *testing.T) {
	const pages = 50_000 // 200 MB
	fast := Limits{Rounds: 8, Downtime: 300 * time.Millisecond}
	strict := Limits{Rounds: 8, Downtime: 300 * time.Millisecond, Strict: true}
	for _, c := range []struct {
		why    string
		limits Limits
		rounds []RoundCost
		want   Choice
	}{
		{"after the first round nothing is known", Limits{Rounds: 8, Downtime: 600 * time.Millisecond}, rounds(pages), again},
		{"a tree that is idle", Limits{Rounds: 8, Downtime: 600 * time.Millisecond}, rounds(pages, 10), freeze},
		{"each round is smaller", fast, rounds(pages, 20_000, 9_000), again},
		{"rounds stopped shrinking", fast, rounds(pages, 20_000, 19_000), freeze},
		{"no rounds are left", Limits{Rounds: 2, Downtime: 300 * time.Millisecond}, rounds(pages, 20_000), freeze},
		{"stopped shrinking, and strict", strict, rounds(pages, 20_000, 19_000), giveUp},
		{"shrinking, and strict", strict, rounds(pages, 20_000, 9_000), again},
		{"one round allowed, and strict", Limits{Rounds: 1, Downtime: 300 * time.Millisecond, Strict: true}, rounds(pages), giveUp},
		{"stopped shrinking, but patient", Limits{Rounds: 8, Downtime: 300 * time.Millisecond, Patience: time.Second}, rounds(pages, 20_000, 19_000), again},
		{"stopped shrinking, and may be slowed down", Limits{Rounds: 8, Downtime: 300 * time.Millisecond, Throttle: 80}, rounds(pages, 20_000, 19_000), again},
	} {
		o := predict(c.rounds, pages, imaged)
		if _, got := (RoundsState{}).Next(c.limits, c.rounds, o); got != c.want {
			t.Errorf("%s: choice %d, want %d (prediction %+v)", c.why, got, c.want, o)
		}
	}
}

// program is a tree in a table: how many pages it dirties a second, by how long it has been copied, and how much of
// that a throttle leaves.
type program func(at time.Duration) float64

// costly is a fixed cost model for policy tests.
var costly = Costs{Way: wayWatched, fixed: 110 * time.Millisecond, page: perGiB(400 * time.Millisecond), dirty: perGiB(1500 * time.Millisecond)}

// travel plays a source: it makes rounds of a program until the source freezes the tree or gives up.
func travel(t *testing.T, l Limits, pages uint64, writes program) (c RoundsState, do Choice, done []RoundCost, levels []int) {
	t.Helper()
	at, before, throttle, lastThrottle := time.Duration(0), time.Duration(0), 0, 0
	for n := 1; n < 500; n++ {
		found := pages
		if n > 1 {
			found = evenly(writes(at)*float64(100-throttle)/100, before, pages)
		}
		made := round(n, found, before, lastThrottle, pages)
		made.Closing = c.Closes(l, done)
		done = append(done, made)
		lastThrottle = throttle
		c, do = c.Next(l, done, predict(done, pages, costly))
		if c.Throttle != throttle {
			throttle = c.Throttle
			levels = append(levels, throttle)
		}
		if do != again {
			return c, do, done, levels
		}
		before = done[n-1].Took + c.Rest(l, done[n-1])
		at += before
	}
	t.Fatal("it never ended")
	return
}

// evenly returns how many distinct pages a tree dirties in that time if it writes at random.
func evenly(rate float64, in time.Duration, pages uint64) uint64 {
	return uint64(float64(pages) * -math.Expm1(-rate*in.Seconds()/float64(pages)))
}

func steady(rate float64) program { return func(time.Duration) float64 { return rate } }

func TestPoliciesOnTreesThatNeverSettle(t *testing.T) {
	const pages = 65_536 // 256 MB; the link takes 24,400 pages a second
	resolved := func(p migration.Policy) Limits { return limitsOf(workerapi.MoveOptions{Policy: p}) }
	quietAt := func(from, to time.Duration) program {
		return func(at time.Duration) float64 {
			if at >= from && at < to {
				return 100
			}
			return 30_000
		}
	}
	for _, c := range []struct {
		why      string
		policy   migration.Policy
		writes   program
		want     Choice
		within   bool
		Throttle int
	}{
		{"idle, gentle", migration.Gentle, steady(100), freeze, true, 0},
		{"idle, must-move", migration.MustMove, steady(100), freeze, true, 0},
		{"busy: fast goes over the budget at once", migration.Fast, steady(30_000), freeze, false, 0},
		{"busy: gentle waits and gives up", migration.Gentle, steady(30_000), giveUp, false, 0},
		{"busy: must-move slows it down until it fits", migration.MustMove, steady(32_000), freeze, true, 80},
		{"a little too busy: it is slowed down no more than it needs", migration.MustMove, steady(21_500), freeze, true, 60},
		{"far too busy: must-move goes over the budget, slowed down", migration.MustMove, steady(200_000), freeze, false, 80},
		{"a quiet moment: gentle finds it", migration.Gentle, quietAt(20*time.Second, 25*time.Second), freeze, true, 0},
		{"a quiet moment: must-move finds it before it slows anything down", migration.MustMove, quietAt(9*time.Second, 14*time.Second), freeze, true, 0},
	} {
		l := resolved(c.policy)
		_, do, done, levels := travel(t, l, pages, c.writes)
		o := predict(done, pages, costly)
		top := 0
		for i, level := range levels {
			if level != min(throttleStep*(i+1), l.Throttle) {
				t.Errorf("%s: it was slowed down by %v", c.why, levels)
			}
			top = level
		}
		if do != c.want || (o.Blackout <= l.Downtime) != c.within || top != c.Throttle {
			t.Errorf("%s: choice %d after %d rounds, slowed by %d, %s predicted; want %d, within %v, %d", c.why, do, len(done), top, o.Blackout, c.want, c.within, c.Throttle)
		}
	}
}

func TestAWaitIsBounded(t *testing.T) {
	const pages = 65_536
	for _, patience := range []time.Duration{0, time.Second, 10 * time.Second} {
		l := Limits{Rounds: 8, Downtime: 200 * time.Millisecond, Strict: true, Patience: patience, Throttle: 80}
		c, do, _, _ := travel(t, l, pages, steady(200_000))
		if do != giveUp || c.Waited < patience {
			t.Errorf("with a patience of %s: choice %d after %s", patience, do, c.Waited)
		}
		_, do, done, _ := travel(t, Limits{Rounds: 8, Downtime: l.Downtime, Patience: patience}, pages, func(at time.Duration) float64 {
			return 30_000 + 20_000*float64(at.Milliseconds()%7) // no round is ever as good as the one before it
		})
		if do != freeze || len(done) > 200 {
			t.Errorf("with a patience of %s: choice %d after %d rounds", patience, do, len(done))
		}
	}
}

// Each throttle level is measured by a round that ran entirely under it.
func TestAThrottleIsJudgedByARoundOfItsOwn(t *testing.T) {
	_, _, done, levels := travel(t, Limits{Rounds: 3, Downtime: 150 * time.Millisecond, Throttle: 60}, 65_536, steady(200_000))
	if len(levels) != 3 || len(done) < 3+2*len(levels) {
		t.Errorf("levels %v in %d rounds", levels, len(done))
	}
}

func TestAGentleSourceRestsAsLongAsItWorks(t *testing.T) {
	l := limitsOf(workerapi.MoveOptions{Policy: migration.Gentle})
	for _, took := range []time.Duration{time.Millisecond, time.Second, time.Hour} {
		rest := RoundsState{}.Rest(l, RoundCost{Round: workerapi.Round{Took: took}})
		if rest < minRest || rest < min(took, maxRest) || rest > maxRest {
			t.Errorf("after a round of %s it rests for %s", took, rest)
		}
	}
	if rest := (RoundsState{}).Rest(limitsOf(workerapi.MoveOptions{}), RoundCost{Round: workerapi.Round{Took: time.Second}}); rest != 0 {
		t.Errorf("a fast one rests for %s", rest)
	}
}

func TestAPredictionGrowsWithWhatIsDirtyAndWithTheTree(t *testing.T) {
	idle, busy := predict(rounds(50_000, 10), 50_000, imaged), predict(rounds(50_000, 20_000), 50_000, imaged)
	if idle.Blackout >= busy.Blackout {
		t.Errorf("idle %s, busy %s", idle.Blackout, busy.Blackout)
	}
	small := predict(rounds(1_000, 10), 1_000, imaged)
	if small.Blackout >= idle.Blackout || small.Blackout < imaged.fixed {
		t.Errorf("small %s, large %s", small.Blackout, idle.Blackout)
	}
	if busy.DirtyRate < 9_000 || busy.DirtyRate > 11_000 { // 20,000 pages in the two seconds of the first round
		t.Errorf("dirty rate %.0f pages/s", busy.DirtyRate)
	}
}

// From the end of the throttle to the freeze the tree writes as fast as ever.
func TestAPredictionReckonsWithTheThrottlesEnd(t *testing.T) {
	done := []RoundCost{round(1, 50_000, 0, 0, 50_000), round(2, 2_000, time.Second, 80, 50_000)}
	slowed := predict(done, 50_000, watched)
	done[1].Throttle = 0
	if free := predict(done, 50_000, watched); slowed.Blackout <= free.Blackout {
		t.Errorf("slowed %s, free %s", slowed.Blackout, free.Blackout)
	}
}

func TestOnlyAStrictSourceCallsACutOverOff(t *testing.T) {
	for _, d := range []time.Duration{50 * time.Millisecond, 300 * time.Millisecond, time.Hour} {
		if most := (Limits{Downtime: d}).Longest(); most != 0 {
			t.Errorf("%s: after %s", d, most)
		}
		if most := (Limits{Downtime: d, Strict: true}).Longest(); most < d/2 || most > d*5/4 {
			t.Errorf("%s, strict: after %s", d, most)
		}
	}
}

// The second round reads all memory again and sends little, which says nothing about the link.
func TestARoundThatMostlyReadsDoesNotLowerTheLinksRate(t *testing.T) {
	made := rounds(300_000, 300)
	made[1].Track.Again, made[1].Took = 300_000, 2*time.Second
	if got, want := predict(made, 300_000, watched).Rate, predict(made[:1], 300_000, watched).Rate; got != want {
		t.Errorf("the rate fell from %.0f to %.0f", want, got)
	}
}

// shaped returns rounds of a tree with that shape, each of which finds half as many pages as the one before.
func shaped(s TreeShape) []RoundCost {
	all := rounds(4000, 2000, 1000)
	for i := range all {
		all[i].Shape = s
	}
	return all
}

func TestThreadsSocketsAndDescriptorsLengthenThePause(t *testing.T) {
	plain := predict(shaped(TreeShape{}), 4000, watched).Blackout
	for _, s := range []TreeShape{{Threads: 500}, {Sockets: 2000}, {Descriptors: 10_000}} {
		if got := predict(shaped(s), 4000, watched).Blackout; got < plain+100*time.Millisecond {
			t.Errorf("%+v: %s, and %s without them", s, got, plain)
		}
	}
}

func TestPlainThreadsAndForksCostLess(t *testing.T) {
	all, plain := shaped(TreeShape{Threads: 500}), shaped(TreeShape{Threads: 500, PlainThreads: 500, PlainForks: 100})
	for i := range all {
		all[i].Track.Processes, plain[i].Track.Processes = 101, 101
	}
	if slow, fast := predict(all, 4000, watched).Blackout, predict(plain, 4000, watched).Blackout; fast > slow/2 {
		t.Errorf("%s with plain tasks, and %s without", fast, slow)
	}
}

func TestAWideTreeIsNeitherCopiedNorThrottledInVain(t *testing.T) {
	made := shaped(TreeShape{Threads: 2000})
	for _, c := range []struct {
		why    string
		limits Limits
		want   Choice
	}{
		{"rounds still shrink", Limits{Rounds: 16, Downtime: 300 * time.Millisecond}, freeze},
		{"it may be throttled", Limits{Rounds: 16, Downtime: 300 * time.Millisecond, Throttle: 80}, freeze},
		{"no quiet moment would do", Limits{Rounds: 16, Downtime: 300 * time.Millisecond, Patience: 5 * time.Second}, freeze},
		{"it is strict and patient", Limits{Rounds: 16, Downtime: 300 * time.Millisecond, Patience: 5 * time.Second, Throttle: 80, Strict: true}, giveUp},
		{"its hosts may become less busy", Limits{Rounds: 16, Downtime: time.Second, Patience: time.Second}, again},
		{"it may lose its clients", Limits{Rounds: 16, Downtime: 300 * time.Millisecond, Patience: time.Hour}, again},
		{"it is strict", Limits{Rounds: 16, Downtime: 300 * time.Millisecond, Strict: true}, giveUp},
	} {
		if s, got := (RoundsState{}).Next(c.limits, made, predict(made, 4000, watched)); got != c.want || s.Throttle > 0 {
			t.Errorf("%s: choice %d with a throttle of %d %%, want %d", c.why, got, s.Throttle, c.want)
		}
	}
}
