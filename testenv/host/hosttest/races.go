package hosttest

import (
	"testing"

	"drover/testenv/host"
	"drover/testenv/internal/race"
)

// FailOnRaces fails the test at its end if a program of built.RaceProgram or built.RaceTests has reported a race on one of
// the hosts. Call it before such programs start. The hosts must be up when the test ends.
func FailOnRaces(t testing.TB, on ...*host.Host) {
	t.Helper()
	for _, h := range on {
		if err := race.Collect(h.Path(race.Dir)); err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() {
			if reports, err := race.Reports(h.Path(race.Dir)); err != nil {
				t.Errorf("host %s: %v", h.Name, err)
			} else if reports != "" {
				t.Errorf("the race detector has reported on host %s:\n%s", h.Name, reports)
			}
		})
	}
}
