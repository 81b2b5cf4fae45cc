package moves

import (
	"cmp"
	"flag"
	"fmt"
	"math/rand/v2"
	"regexp"
	"slices"
	"testing"
	"time"

	"drover/testenv/built"
	"drover/testenv/testseed"
)

var (
	movesInARow = flag.Int("moves", 10, "how many times the counter tree moves in a row; even")
	chaosRounds = flag.Int("rounds", 0, "how many times every kill point of DROVER_PART is gone through; 0 takes the next few")
	chaosDrawn  = flag.Int("drawn", 0, "how many kill points are the next few; 0 is each test's own number")
	chaosOnly   = flag.String("points", "", "only kill points whose names match this regular expression")
	stopFor     = flag.Duration("stop", 2*time.Second, "how long what is stopped or cut off in a kill point stays so")
	beat        = flag.Duration("beat", 20*time.Millisecond, "between two beats of a tree that is struck, each of which is synced and sent to the witness")
	seed        = flag.Uint64("seed", 0, "draws what is drawn; 0 takes DROVER_SEED")
	soakMoves   = flag.Int("soak", 0, "how many moves under random faults there are in a row; 0 is ten")
	powerMoves  = flag.Int("powermoves", 0, "how many moves there are between hosts that may lose power; 0 is six")
	powerCuts   = flag.Int("cuts", 10, "at how many instants of such a move each host's power is cut")
	inNetwork   = flag.Bool("network", false, "give the services addresses in a cluster network, for the kill points")
	update      = flag.Bool("update", false, "write the golden trace instead of comparing with it")
)

// haltingDrover returns a drover that stops at kill points; see worker/move/halt.go.
func haltingDrover(t testing.TB) string {
	t.Helper()
	program, err := built.Program(t.Context(), built.Drover, "halts")
	if err != nil {
		t.Fatal(err)
	}
	return program
}

// draw returns a generator for the seed of this run.
func draw(t *testing.T) *rand.Rand {
	t.Helper()
	if *seed == 0 {
		return testseed.Rand(t)
	}
	return rand.New(rand.NewPCG(*seed, 0))
}

// choosePoints returns the kill points of this run. Without flags they are the next few, so that runs with consecutive
// seeds reach all. With -rounds or -points they are the part that DROVER_PART names, or all.
func choosePoints[P fmt.Stringer](t *testing.T, all []P, few int) []P {
	t.Helper()
	if *chaosRounds == 0 && *chaosOnly == "" {
		return testseed.Next(t, all, cmp.Or(*chaosDrawn, few))
	}
	want := regexp.MustCompile(*chaosOnly)
	all = slices.DeleteFunc(all, func(p P) bool { return !want.MatchString(p.String()) })
	if len(all) == 0 {
		t.Fatalf("no kill point of this test matches -points %q; choose the test with -run", *chaosOnly)
	}
	return slices.Repeat(testseed.Part(t, all), max(1, *chaosRounds))
}
