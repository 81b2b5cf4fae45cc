package move_test

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"drover/internal/model/migration"
	"drover/internal/model/reason"
	workerapi "drover/worker/api"
)

// restless returns a move whose budget cannot be met and whose tree may be throttled.
func restless(t *testing.T) *pair {
	p := newPair(t)
	p.opts = workerapi.MoveOptions{Downtime: time.Millisecond, MaxRounds: 2, Throttle: new(40), Patience: new(time.Duration(0))}
	return p
}

// order fails the test unless the steps came in that order, each for the first time.
func order(t *testing.T, steps []string, want ...string) {
	t.Helper()
	at := -1
	for _, w := range want {
		i := slices.Index(steps, w)
		if i < 0 || i < at {
			t.Errorf("%s came at %d, after step %d", w, i, at)
		}
		at = i
	}
}

func TestATreeIsSlowedDownStepByStepAndRunsFreelyWhenItIsFrozen(t *testing.T) {
	p := restless(t)
	most := 0
	p.world.Before("alpha:round", func() { most = max(most, p.tree.Throttled()) })
	p.upTo(migration.Done)
	order(t, p.world.Steps(), "alpha:may-throttle", "alpha:throttle-20", "alpha:throttle-40", "alpha:throttle-end", "alpha:dump")
	if most != 40 || p.tree.Throttled() != 0 {
		t.Errorf("slowed down by %d at most, %d at the end", most, p.tree.Throttled())
	}
	if st := p.state(p.source); !strings.Contains(st.Progress.Note, "over the budget") || st.Progress.Throttle != 0 {
		t.Errorf("it says %q, slowed by %d", st.Progress.Note, st.Progress.Throttle)
	}
	p.livesOnlyOn("beta")
}

func TestASourceSaysUntilWhenItWaitsForAQuietMoment(t *testing.T) {
	p := restless(t)
	p.opts.Throttle, p.opts.Patience = new(0), new(time.Second)
	var said []reason.Reason
	p.world.Before("alpha:round", func() {
		if why := p.state(p.source).Progress.Waits; why.Code != "" {
			said = append(said, why)
		}
	})
	p.open()
	st := p.await(p.source, workerapi.StepReady)
	if len(said) == 0 || said[0].Code != reason.WaitsForQuiet || !said[0].Until.Equal(said[0].Since.Add(time.Second)) || said[len(said)-1] != said[0] {
		t.Errorf("it said %+v", said)
	}
	if st.Progress.Waits.Code != "" {
		t.Errorf("it is ready, and says %+v", st.Progress.Waits)
	}
	p.abort()
}

func TestAnAbortGivesTheTreeItsTimeBack(t *testing.T) {
	p := restless(t)
	p.open()
	p.await(p.source, workerapi.StepReady)
	p.abort()
	order(t, p.world.Steps(), "alpha:throttle-40", "alpha:throttle-end", "alpha:thaw", "alpha:forget")
	p.livesOnlyOn("alpha")
	p.nothingIsClaimed()
}

func TestASourceThatGivesUpGivesTheTreeItsTimeBack(t *testing.T) {
	p := restless(t)
	p.opts.DowntimeStrict = new(true)
	p.open()
	st := p.await(p.source, workerapi.StepFailed)
	if !strings.Contains(st.Error, "the CPU throttled by 40 %") {
		t.Errorf("it says: %s", st.Error)
	}
	if p.tree.Throttled() != 0 {
		t.Errorf("still slowed down by %d", p.tree.Throttled())
	}
	p.abort()
	p.livesOnlyOn("alpha")
}

// A worker that dies leaves its throttle in place. The next one removes it, using the journal.
func TestAWorkerThatComesBackUndoesAThrottle(t *testing.T) {
	p := restless(t)
	p.world.Fail("alpha:throttle-end", errors.New("the worker was killed"))
	p.open()
	p.await(p.source, workerapi.StepReady)
	p.restart("alpha")
	order(t, p.world.Steps(), "alpha:throttle-40", "alpha:throttle-end", "alpha:unthrottle-as-before", "alpha:thaw", "alpha:forget")
	p.abort()
	p.livesOnlyOn("alpha")
	p.nothingIsClaimed()
	p.restart("alpha") // and once only
	if n := count(p.world.Steps(), "alpha:unthrottle-as-before"); n != 1 {
		t.Errorf("it was undone %d times", n)
	}
}

// A throttle that could not be ended might thaw a held tree, so the tree must not be frozen.
func TestATreeIsNotFrozenWhileAThrottleMayBeInForce(t *testing.T) {
	p := restless(t)
	p.world.Fail("alpha:throttle-end", errors.New("cgroup.freeze: input/output error"))
	p.open()
	p.await(p.source, workerapi.StepReady)
	if err := p.source.CutOver(t.Context(), id, at); err != nil {
		t.Fatal(err)
	}
	p.await(p.source, workerapi.StepFailed)
	if slices.Contains(p.world.Steps(), "alpha:dump") {
		t.Error("it was frozen")
	}
	p.world.Fail("alpha:throttle-end", nil)
	p.abort()
	p.livesOnlyOn("alpha")
}

func count(steps []string, step string) (n int) {
	for _, s := range steps {
		if s == step {
			n++
		}
	}
	return n
}
