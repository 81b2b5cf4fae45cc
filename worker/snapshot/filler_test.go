package snapshot

import (
	"context"
	"errors"
	"testing"

	"drover/engine"
	"drover/internal/errs"
	"drover/worker/restore"
)

// unsureHold refuses to commit as often as it is told to.
type unsureHold struct {
	engine.Hold
	refuses int
	with    error
	asked   int
}

func (h *unsureHold) Commit(context.Context) (engine.Stats, error) {
	if h.asked++; h.asked <= h.refuses {
		return engine.Stats{}, h.with
	}
	return engine.Stats{}, nil
}

func TestATreeRunsOnceItsEngineHasHeardThatItsMemoryIsVouchedFor(t *testing.T) {
	late := errs.New(errs.Conflict, "nobody vouches for the tree's memory yet")
	h := &unsureHold{refuses: 3, with: late}
	if err := restore.Release(t.Context(), h); err != nil || h.asked != 4 {
		t.Errorf("asked %d times, it says %v", h.asked, err)
	}
	h = &unsureHold{refuses: 3, with: engine.ErrLost}
	if err := restore.Release(t.Context(), h); !errors.Is(err, engine.ErrLost) || h.asked != 1 {
		t.Errorf("asked %d times of a hold that is lost, it says %v", h.asked, err)
	}
}
