package points

import (
	"context"
	"errors"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

// tree is one that comes to a barrier: it makes its rounds, is frozen, stands still, and its point is sent.
type tree struct {
	name    string
	rounds  []time.Duration // the first one, then those that it makes when the others have taken long
	freezes time.Duration
	sends   time.Duration
	fails   string // before it does this

	instant, still, ran time.Time
	err                 error
}

var errCramp = errors.New("the tree has a cramp")

func (r *tree) take(ctx context.Context, p *Party) {
	sleep := func(d time.Duration) { time.Sleep(d) } //nolint:forbidigo // in a bubble's time
	for n := 0; ; n++ {
		if n < len(r.rounds) {
			sleep(r.rounds[n])
		}
		if !p.Ready(ctx) {
			break
		}
	}
	if sleep(r.freezes); r.fails == "freeze" {
		p.Fail(errCramp)
		return
	}
	r.still = time.Now()
	p.Still()
	r.instant = p.Instant(ctx, r.still)
	r.ran = time.Now()
	if sleep(r.sends); r.fails == "send" {
		p.Fail(errCramp)
		return
	}
	r.err = p.Whole(ctx)
}

// meet has trees come to one barrier.
func meet(t *testing.T, all ...*tree) {
	t.Helper()
	b := NewBarrier(len(all))
	var work sync.WaitGroup
	for _, r := range all {
		work.Go(func() { r.take(t.Context(), b.Party(r.name)) })
	}
	work.Wait()
}

func (r *tree) paused() time.Duration { return r.ran.Sub(r.still) }

func TestTreesStandStillAtOneInstant(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		web := &tree{name: "web", rounds: []time.Duration{20 * time.Millisecond}, freezes: 10 * time.Millisecond, sends: time.Second}
		db := &tree{name: "db", rounds: []time.Duration{time.Minute}, freezes: 90 * time.Millisecond, sends: time.Hour}
		cache := &tree{name: "cache", rounds: []time.Duration{time.Second, 40 * time.Millisecond}, freezes: 30 * time.Millisecond}
		meet(t, web, db, cache)
		for _, r := range []*tree{web, db, cache} {
			if r.err != nil || !r.instant.Equal(db.still) || r.ran.Before(db.still) {
				t.Errorf("%s has a point of %s and ran on at %s; db, the last, stood still at %s: %v", r.name, r.instant, r.ran, db.still, r.err)
			}
			if r.paused() > 80*time.Millisecond {
				t.Errorf("%s stood still for %s", r.name, r.paused())
			}
		}
	})
}

func TestATreeThatFailsLetsTheOthersGoOn(t *testing.T) {
	for _, when := range []string{"freeze", "send"} {
		synctest.Test(t, func(t *testing.T) {
			web, cache := &tree{name: "web"}, &tree{name: "cache", freezes: 20 * time.Millisecond}
			db := &tree{name: "db", freezes: 50 * time.Millisecond, fails: when}
			meet(t, web, db, cache)
			for _, r := range []*tree{web, cache} {
				if !errors.Is(r.err, errCramp) || !strings.Contains(r.err.Error(), "db") {
					t.Errorf("db fails before its %s, and %s hears %v", when, r.name, r.err)
				}
				if r.paused() > 50*time.Millisecond {
					t.Errorf("db fails before its %s, and %s stood still for %s", when, r.name, r.paused())
				}
			}
		})
	}
}

func TestNoTreeStandsStillForLongForALateOne(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		web, db := &tree{name: "web"}, &tree{name: "db", freezes: time.Minute}
		meet(t, web, db)
		if web.err == nil || db.err == nil || web.paused() != mostStill || db.paused() != 0 {
			t.Errorf("web stood still for %s (%v), db for %s (%v)", web.paused(), web.err, db.paused(), db.err)
		}
	})
}

func TestWhoSharesItsInstantsWithNobodyNeverWaits(t *testing.T) {
	var alone *Party
	own := time.Now()
	alone.Still()
	if alone.Ready(t.Context()) || !alone.Instant(t.Context(), own).Equal(own) || alone.Whole(t.Context()) != nil {
		t.Error("it waits")
	}
	alone.Fail(errCramp)
}
