package year

import (
	"errors"
	"flag"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"drover/testenv/testseed"
	"drover/testenv/year/script"
)

var (
	firstSeed = flag.Uint64("seed", 0, "the first seed; 0 follows from "+testseed.SeedEnv)
	seeds     = flag.Uint64("seeds", 1, "how many seeds are played, each in a cluster of its own; go test's -parallel says how many at a time")
	steps     = flag.Int("steps", 48, "how many steps a seed draws")
	events    = flag.String("events", ".*", "draw only the events whose whole name this regular expression matches")
	about     = flag.String("workload", "", "draw steps about this workload where possible")
	like      = flag.String("like", "", "draw only the steps whose EVENT: ARGUMENTS this regular expression matches")
	cast      = flag.String("cast", strings.Join(script.Workloads, ","), "the workloads that there are; web and store go together")
	rush      = flag.Bool("rush", false, "draw only orders, which three operators give at once")
	replay    = flag.String("script", "", "play the script in this file instead")
	shrinks   = flag.Int("shrink", 0, "how many parts of a failing script may be played to shrink it")
	keep      = flag.String("keep", "", "a directory for the trace of each run, and the script and the logs of a failing one, which are otherwise in the test bed's logs")
	manager   = flag.String("manager", "podman", "who runs the container, unless the cluster begins under the last release: podman, docker or compose")
	linger    = flag.Duration("linger", 0, "how long a cluster that has broken a rule stays, for testbed exec")
)

func TestAYearOfOperations(t *testing.T) {
	total := &tally{met: script.Pairs{}, counts: map[string]int{}}
	began := time.Now()
	t.Cleanup(func() { t.Logf("in %s:\n%s", time.Since(began).Round(time.Second), total) })
	among := script.Among{Events: regexp.MustCompile("^(" + *events + ")$"), Workload: *about, Cast: *cast, Like: regexp.MustCompile(*like), Rush: *rush}
	definitions = slices.DeleteFunc(definitions, func(d definition) bool { return !slices.Contains(strings.Split(*cast, ","), d.name) })
	if *replay != "" {
		text, err := os.ReadFile(*replay)
		if err != nil {
			t.Fatal(err)
		}
		s, err := script.Parse(string(text))
		if err != nil {
			t.Fatal(err)
		}
		judge(t, s, total)
		return
	}
	first := *firstSeed
	if first == 0 {
		first = (testseed.Seed(t)-1)**seeds + 1
	}
	// A seed's script depends on those before it, so a part draws them all.
	drawn, scripts := script.Pairs{}, map[uint64]script.Script{}
	for i := range *seeds {
		seed := first + i
		if (*manager != "podman" || *rush) && *firstSeed == 0 { // an even seed begins under the last release, with podman
			seed = 2*seed - 1
		}
		scripts[seed] = script.Draw(seed, *steps, drawn, among)
	}
	for _, seed := range testseed.Part(t, slices.Sorted(maps.Keys(scripts))) {
		s := scripts[seed]
		if len(s) == 0 {
			t.Fatal("no step was drawn")
		}
		t.Run(fmt.Sprint("seed-", seed), func(t *testing.T) {
			t.Parallel()
			judge(t, s, total)
		})
	}
}

// judge plays a script. If that breaks a rule, it fails with the shortest script that it finds for the same rule.
func judge(t *testing.T, s script.Script, total *tally) {
	played, broken := play(t, s, total)
	if broken == nil {
		return
	}
	t.Error(broken)
	shrunk := script.Shrink(played, *shrinks, func(part script.Script) bool {
		_, again := play(t, part, &tally{met: script.Pairs{}, counts: map[string]int{}})
		return again != nil && again.rule == broken.rule
	})
	t.Logf("-script FILE repeats it, with these %d of %d steps:\n%s", shrunk.Steps(), played.Steps(), shrunk)
}

// play makes a cluster and plays the rounds, until one breaks a rule. It returns those that it has begun.
func play(t *testing.T, s script.Script, total *tally) (played script.Script, _ *breach) {
	w := open(t, len(s) > 0 && len(s[0]) > 0 && s[0][0].Event == script.Upgrade)
	defer w.close()
	for i, round := range s {
		played = s[:i+1]
		began := time.Now()
		w.trace.note("=== round %d", i+1)
		w.playRound(round)
		acted := time.Since(began)
		if w.settle(); w.breach() != nil {
			break
		}
		t.Logf("round %d: %d steps in %.1f s, settled in %.1f s", i+1, len(round), acted.Seconds(), (time.Since(began) - acted).Seconds())
		total.addRound(round)
	}
	if w.breach() == nil {
		w.countMoves()
		w.end()
	}
	total.addCounts(w.trace.counted())
	if w.breach() != nil {
		w.tell(played)
	} else if *keep != "" {
		w.must(errors.Join(os.MkdirAll(*keep, 0o755), os.WriteFile(filepath.Join(*keep, w.bed.ID+".trace"), []byte(w.trace.String()), 0o644)))
	}
	return played, w.breach()
}

// tally is what the rounds that broke no rule have covered. Seeds may add to it concurrently.
type tally struct {
	mu     sync.Mutex
	steps  int
	orders int // the steps of rushes
	met    script.Pairs
	counts map[string]int
}

func (t *tally) addRound(round script.Round) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.steps += len(round)
	t.met.Add(round)
	for _, s := range round {
		if s.Operator != "" {
			t.orders++
		}
	}
}

func (t *tally) addCounts(counts map[string]int) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for what, n := range counts {
		t.counts[what] += n
	}
}

func (t *tally) String() string {
	var b strings.Builder
	for _, what := range slices.Sorted(maps.Keys(t.counts)) {
		fmt.Fprintf(&b, "%7d %s\n", t.counts[what], what)
	}
	if *rush || t.orders > 0 { // few events can meet in a rush
		return fmt.Sprintf("%s%d orders from %d operators at once without a broken rule", &b, t.orders, len(script.Operators))
	}
	return fmt.Sprintf("%s%s%d steps without a broken rule", &b, t.met, t.steps)
}
