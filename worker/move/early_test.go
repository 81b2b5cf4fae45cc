package move_test

import (
	"errors"
	"reflect"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"drover/engine"
	"drover/internal/errs"
	"drover/internal/model/migration"
	"drover/testenv/testwait"
	workerapi "drover/worker/api"
)

// reachable waits until the source's tree runs again after a freeze, and its address is shown.
func (p *pair) reachable() {
	p.t.Helper()
	if !testwait.Holds(func() bool {
		return slices.Contains(p.world.Steps(), "alpha:unfence") && p.tree.State() == "running" && !p.tree.Fenced()
	}) {
		p.t.Fatalf("it is %s, fenced %t: %v", p.tree.State(), p.tree.Fenced(), p.world.Steps())
	}
}

func (p *pair) cutOver() {
	p.t.Helper()
	p.open()
	p.await(p.source, workerapi.StepReady)
	if err := p.source.CutOver(p.t.Context(), id, at); err != nil {
		p.t.Fatal(err)
	}
}

func TestATreeWhoseDumpFailsIsReachableBeforeItsFilesAreSent(t *testing.T) {
	for _, why := range []error{errBroken, engine.ErrMoment} {
		t.Run(why.Error(), func(t *testing.T) {
			p := newPair(t)
			want := p.tree.Memory()
			carries, sent := make(chan struct{}), make(chan struct{})
			var once sync.Once
			p.world.Before("alpha:carry", func() {
				if p.tree.State() == "frozen" {
					once.Do(func() { close(carries); <-sent })
				}
			})
			p.world.Fail("alpha:dump-on", why)
			p.world.Before("alpha:dump-on", func() { <-carries })
			p.cutOver()
			p.reachable()
			if errors.Is(why, errBroken) {
				p.await(p.source, workerapi.StepFailed)
				close(sent)
				p.abort()
				p.livesOnlyOn("alpha")
				p.nothingIsClaimed()
				return
			}
			p.world.Fail("alpha:dump-on", nil)
			close(sent)
			p.await(p.target, workerapi.StepHeld)
			if !reflect.DeepEqual(p.beta.Copy(name).Memory(), want) {
				t.Error("what arrived is not what was sent")
			}
			p.carryOut(migration.Commit)
		})
	}
}

func TestATreeWhoseDumpFailsIsReachableThoughTheLinkIsDown(t *testing.T) {
	p := newPair(t)
	p.lazy = false
	p.opts.Compression = "none"
	var written atomic.Int64
	p.world.Before("alpha:dump", func() {
		for s := range p.tree.Memory() {
			p.tree.Write(s, 0x10000000, 5000) // more than may be under way
		}
		p.network.Cut("alpha", "beta")
	})
	p.world.Before("alpha:dump-page", func() { written.Add(1) })
	p.world.Before("alpha:dump-pages", func() { // until nobody takes any more
		for last := int64(0); last == 0 || last != written.Load(); time.Sleep(100 * time.Millisecond) { //nolint:forbidigo // nothing tells of it
			last = written.Load()
		}
	})
	p.world.Fail("alpha:dump-pages", errBroken)
	p.cutOver()
	p.reachable()
	p.network.Heal("alpha", "beta")
	p.abort()
	p.livesOnlyOn("alpha")
}

func TestAStrictSourceCallsOffACutOverThatTakesMuchLongerThanAllowed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newPair(t)
		p.opts = workerapi.MoveOptions{Downtime: 300 * time.Millisecond, DowntimeStrict: new(true)}
		p.world.Before("alpha:carry", func() {
			if p.tree.State() == "frozen" {
				p.reachable()
			}
		})
		p.cutOver()
		st := p.await(p.source, workerapi.StepFailed)
		if st.Kind != errs.Refused.String() || !strings.Contains(st.Error, "300ms allowed") || !strings.Contains(st.Next, "--downtime") {
			t.Errorf("failed with kind %q, next %q: %s", st.Kind, st.Next, st.Error)
		}
		p.abort()
		p.livesOnlyOn("alpha")
		p.nothingIsClaimed()
	})
}

func TestACutOverIsCalledOffWhenNothingArrivesAnyMore(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newPair(t)
		p.still = 500 * time.Millisecond
		p.restart("alpha")
		p.world.Before("alpha:dump", func() { p.network.Cut("alpha", "beta") })
		p.cutOver()
		if st := p.await(p.source, workerapi.StepFailed); st.Kind != errs.Timeout.String() || !strings.Contains(st.Error, "beta has taken nothing") {
			t.Errorf("failed with kind %q: %s", st.Kind, st.Error)
		}
		p.network.Heal("alpha", "beta")
		p.abort()
		p.livesOnlyOn("alpha")
		p.nothingIsClaimed()
	})
}

func TestAHeldTreeGoesOnBeforeItsTrackerIsDetached(t *testing.T) {
	p := newPair(t)
	p.upTo(migration.Held)
	runs := make(chan struct{})
	p.world.Before("alpha:detach", func() { <-runs })
	go func() {
		defer close(runs)
		p.reachable()
	}()
	p.abort()
	p.livesOnlyOn("alpha")
	p.nothingIsClaimed()
}
