package moves

import (
	"flag"
	"testing"
	"time"

	"drover/testenv/built"
)

var (
	movesInARow = flag.Int("moves", 10, "how many times the counter tree moves in a row; even")
	chaosRounds = flag.Int("rounds", 0, "how many times every kill point is gone through; 0 draws some of them")
	chaosDrawn  = flag.Int("drawn", 6, "how many kill points are drawn")
	chaosOnly   = flag.String("points", "", "only kill points whose names match this regular expression")
	stopFor     = flag.Duration("stop", 2*time.Second, "how long what is stopped or cut off in a kill point stays so")
	beat        = flag.Duration("beat", 20*time.Millisecond, "between two beats of a tree that is struck, each of which is synced and sent to the witness")
	seed        = flag.Uint64("seed", 1, "draws what is drawn; 0 takes the time")
	soakMoves   = flag.Int("soak", 0, "how many moves under random faults there are in a row; 0 is ten")
	powerMoves  = flag.Int("powermoves", 0, "how many moves there are between hosts that may lose power; 0 is six")
	powerCuts   = flag.Int("cuts", 10, "at how many instants of such a move each host's power is cut")
	inNetwork   = flag.Bool("network", false, "give the services addresses in a cluster network, for the kill points")
	update      = flag.Bool("update", false, "write the golden trace instead of comparing with it")
)

// haltingDrover returns a drover that stops at kill points; see worker/session/halt.go.
func haltingDrover(t testing.TB) string {
	t.Helper()
	program, err := built.Program(t.Context(), built.Drover, "halts")
	if err != nil {
		t.Fatal(err)
	}
	return program
}
