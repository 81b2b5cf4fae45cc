package move_test

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"drover/internal/model/migration"
	workerapi "drover/worker/api"
)

// A target acknowledges every MiB. Less than that stays unacknowledged while the source scans mostly unchanged files,
// which does not mean that the link has stalled.
func TestACutOverGoesOnThoughThereIsLittleToSendForALongTime(t *testing.T) {
	for _, lazy := range []bool{true, false} {
		t.Run(fmt.Sprintf("lazy %t", lazy), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				p := newPair(t)
				p.lazy, p.still = lazy, 500*time.Millisecond
				p.restart("alpha")
				p.world.Before("alpha:carry", func() {
					if p.tree.State() == "frozen" {
						time.Sleep(3 * p.still) //nolint:forbidigo // a bubble's time
					}
				})
				p.open()
				p.await(p.source, workerapi.StepReady)
				if err := p.source.CutOver(t.Context(), id, at); err != nil {
					t.Fatal(err)
				}
				if st := p.await(p.source, workerapi.StepStaged, workerapi.StepFailed); st.Step == workerapi.StepFailed {
					t.Fatalf("the source has given up, though the link is well: %s", st.Error)
				}
				p.await(p.target, workerapi.StepHeld)
				p.carryOut(migration.Commit)
			})
		})
	}
}
