package move_test

import (
	"testing"
	"time"

	"drover/internal/model/migration"
	"drover/internal/wait"
	workerapi "drover/worker/api"
)

func TestThePauseIncludesTheHooksAfterTheDump(t *testing.T) {
	const slowHook = 200 * time.Millisecond
	p := newPair(t)
	hookBegan := make(chan time.Time, 1)
	p.world.Before("alpha:dump-end", func() {
		hookBegan <- time.Now()
		wait.Sleep(t.Context(), slowHook)
	})
	p.upTo(migration.Copying)
	p.await(p.source, workerapi.StepReady)
	if err := p.source.CutOver(t.Context(), id, at); err != nil {
		t.Fatal(err)
	}
	staged := p.await(p.source, workerapi.StepStaged)
	if late := staged.FrozenAt.Sub(<-hookBegan); late > 0 {
		t.Errorf("the pause is counted from %s after the hook began", late)
	}
}
