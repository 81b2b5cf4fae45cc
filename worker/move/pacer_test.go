package move

import (
	"runtime"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	workerapi "drover/worker/api"
	"drover/worker/host/pace"
)

func TestAMoveStopsYieldingAfterHalfOfItsDeadline(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p, group := pacer{pressAt: halfDeadline(workerapi.MoveOptions{})}, t.TempDir()
		defer p.end()
		want := func(s pace.Priority, when string) {
			t.Helper()
			if p.wait(); p.priority != s {
				t.Errorf("%s the priority is %d, want %d", when, p.priority, s)
			}
		}
		p.take(nil, pace.Yielding, group)
		time.Sleep(14 * time.Minute) //nolint:forbidigo // a bubble's time
		want(pace.Yielding, "early")
		time.Sleep(2 * time.Minute) //nolint:forbidigo // a bubble's time
		want(pace.Pressing, "late in the same round")
		p.take(nil, pace.Closing, group)
		want(pace.Closing, "in a closing round")
		p.take(nil, pace.Yielding, group)
		want(pace.Pressing, "in a later round")
	})
}

func TestARoundGoesOnWhileOtherWorkUsesUpTheShare(t *testing.T) {
	p := pacer{pressAt: halfDeadline(workerapi.MoveOptions{})}
	defer p.end()
	p.take(nil, pace.Yielding, t.TempDir())
	p.yield = pace.NewCPU(1)
	var isOver atomic.Bool
	defer isOver.Store(true)
	for begun := time.Now(); time.Since(begun) < 100*time.Millisecond; { // a debt of seconds
		runtime.Gosched()
	}
	go func() {
		for !isOver.Load() {
			runtime.Gosched()
		}
	}()
	if waited := p.wait(); waited > 20*longestWait {
		t.Errorf("it has waited for %s", waited)
	}
}
