package move_test

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"drover/internal/model/migration"
	workerapi "drover/worker/api"
)

// While a released tree whose filler has failed is being killed, the migration must not look confirmable.
func TestTheSourceIsNeededUntilAnUnfilledTreeIsDead(t *testing.T) {
	p := newPair(t)
	p.opts.Fill = workerapi.FillRunning
	going, killing, killed := make(chan struct{}), make(chan struct{}), make(chan struct{})
	p.world.Before("beta:filled", func() { <-going })
	p.world.Fail("beta:filled", errBroken)
	first := true
	p.world.Before("beta:kill", func() {
		if first {
			first = false
			close(killing)
			<-killed
		}
	})
	p.upTo(migration.Released)
	close(going)
	<-killing
	st := p.state(p.target)
	if st.Filling == nil && st.Alive {
		t.Error("a coordinator past probation would end the source now")
	}
	close(killed)
	p.until(p.target, func(st workerapi.SessionState) bool { return !st.Alive && st.ExitSignal != 0 })
	if why := p.state(p.target).Error; !strings.Contains(why, errBroken.Error()) {
		t.Errorf("the target does not quote the filler: %q", why)
	}
	p.reclaimed()
}

// No process has died, so only the stall timeout ends this. A filler that waits for the verdict, or is merely slow, is
// left alone.
func TestAFillingThatStandsStillEndsInTheSource(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newPair(t)
		p.still = 300 * time.Millisecond
		p.restart("beta")
		p.opts.Fill = workerapi.FillRunning
		never := make(chan struct{})
		t.Cleanup(func() { close(never) })
		p.world.Before("beta:filled", func() { <-never })
		p.upTo(migration.Released)
		time.Sleep(3 * p.still) //nolint:forbidigo // a bubble's time: it goes on
		if st := p.state(p.target); !st.Alive || st.Filling == nil {
			t.Fatalf("a filling that goes on: %+v", st)
		}
		p.world.Fail("beta:beat", errBroken)
		p.until(p.target, func(st workerapi.SessionState) bool { return !st.Alive && st.ExitSignal != 0 })
		p.reclaimed()
	})
}
