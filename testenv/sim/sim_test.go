package sim

import (
	"flag"
	"os"
	"runtime/debug"
	"testing"
)

var (
	schedules = flag.Int("schedules", 20_000, "how many schedules to try")
	firstSeed = flag.Uint64("seed", 1, "the first one's seed")
)

// enough schedules come to everything that can happen; a short run need not.
const enough = 200_000

// fewest schedules come to everything that recovery has to do with.
const fewest = 20_000

func TestWhateverGoesWrongOneCopyLivesOn(t *testing.T) {
	defer debug.SetGCPercent(debug.SetGCPercent(800)) // a schedule leaves nothing but garbage: this saves a third
	cover, failure := Run(*firstSeed, *schedules)
	if failure != nil {
		t.Fatal(failure) // keep it in testdata, once it is fixed
	}
	if *schedules >= fewest {
		for _, m := range cover.NeverTried() {
			t.Errorf("of a protected workload never tried: %s", m)
		}
	}
	if *schedules < enough {
		return
	}
	cover.Print(os.Stdout)
	for _, m := range cover.Missed() {
		t.Errorf("never tried: %s", m)
	}
}

// Cold moves get a sixteenth of the schedules.
func TestWhateverGoesWrongAColdMoveLosesNoWrite(t *testing.T) {
	defer debug.SetGCPercent(debug.SetGCPercent(800))
	cover, failure := RunCold(*firstSeed, *schedules/16)
	if failure != nil {
		t.Fatal(failure)
	}
	if *schedules < enough {
		return
	}
	for _, m := range cover.MissedCold() {
		t.Errorf("in a cold move never tried: %s", m)
	}
}

// A service gets a sixteenth of the schedules.
func TestWhateverGoesWrongAServiceRunsOnItsOwner(t *testing.T) {
	defer debug.SetGCPercent(debug.SetGCPercent(800))
	cover, failure := RunServices(*firstSeed, *schedules/16)
	if failure != nil {
		t.Fatal(failure)
	}
	if *schedules < enough {
		return
	}
	cover.PrintTurns(os.Stdout)
	for _, m := range append(cover.NeverTurned(), cover.NeverTried()...) {
		t.Errorf("of a service never tried: %s", m)
	}
}
