package points

import (
	"errors"
	"testing"

	workerapi "drover/worker/api"
)

func TestOfTwoDescriptionsThatDifferTheNewerCounts(t *testing.T) {
	t.Setenv("TMPDIR", "/dev/shm") // a flush of all of a disk takes long
	for _, stale := range []string{stateFile, stateTwin} {
		older, newer := t.TempDir(), t.TempDir()
		if err := errors.Join(writePoint(older, workerapi.Point{Number: 1}), writePoint(newer, workerapi.Point{Number: 2})); err != nil {
			t.Fatal(err)
		}
		sh(t, older, "cp "+stale+" "+newer)
		if p, err := readPoint(newer); err != nil || p.Number != 2 {
			t.Errorf("with a stale %s it is %+v: %v", stale, p, err)
		}
	}
}
