package barrier

import (
	"context"
	"errors"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"drover/internal/model/migration"
	"drover/internal/wait"
)

// tree is one that comes to a barrier: it makes its rounds, is frozen and dumped, and its point is sent.
type tree struct {
	name   string
	rounds []time.Duration // the first one, then those that it makes when the others have taken long
	shares bool
	// These say how long a step takes in each attempt. Later attempts take no time.
	prepares, freezes, dumps []time.Duration
	unfit                    int // how many of its dumps fail for the moment
	sends                    time.Duration
	fails                    string // before it does this

	attempts            int
	instant, still, ran time.Time
	longest, paused     time.Duration // of its pauses: the longest, and all
	err                 error
}

var errCramp = errors.New("the tree has a cramp")

func spend(steps []time.Duration, n int) {
	if n < len(steps) {
		wait.For(steps[n])
	}
}

func (r *tree) take(ctx context.Context, p *Party) {
	spend(r.rounds, 0)
	for n := 1; p.Ready(ctx); n++ {
		spend(r.rounds, n)
	}
	if r.instant, r.err = r.freeze(ctx, p); r.err != nil {
		return
	}
	wait.For(r.sends)
	if r.fails == "send" {
		p.Fail(errCramp)
		return
	}
	r.err = p.Whole(ctx)
}

// freeze repeats its attempts as a Taker does.
func (r *tree) freeze(ctx context.Context, p *Party) (time.Time, error) {
	for {
		p.Rest(ctx)
		r.still = time.Time{}
		instant, err := r.attempt(ctx, p)
		r.attempts++
		r.ran = time.Now()
		if !r.still.IsZero() {
			r.longest = max(r.longest, r.ran.Sub(r.still))
			r.paused += r.ran.Sub(r.still)
		}
		if err != nil {
			p.Failed(err)
		}
		if !errors.Is(err, migration.ErrMoment) || r.attempts > maxAttempts {
			return instant, err
		}
	}
}

func (r *tree) attempt(ctx context.Context, p *Party) (none time.Time, _ error) {
	spend(r.prepares, r.attempts)
	p.SharesFiles = r.shares
	if err := p.Poised(ctx); err != nil {
		return none, err
	}
	spend(r.freezes, r.attempts)
	if r.fails == "freeze" {
		return none, errCramp
	}
	r.still = time.Now()
	if err := p.Frozen(ctx, r.still); err != nil {
		return none, err
	}
	spend(r.dumps, r.attempts)
	if r.attempts < r.unfit {
		return none, errors.Join(errCramp, migration.ErrMoment)
	}
	if err := p.Dumped(ctx); err != nil {
		return none, err
	}
	return p.Copied(ctx)
}

// meet has trees come to one barrier.
func meet(t *testing.T, all ...*tree) {
	t.Helper()
	var names []string
	for _, r := range all {
		names = append(names, r.name)
	}
	b := NewInstant(names)
	var work sync.WaitGroup
	for _, r := range all {
		work.Go(func() { r.take(t.Context(), b.Party(r.name)) })
	}
	work.Wait()
}

func each(d ...time.Duration) []time.Duration { return d }

func TestTreesStandStillAtOneInstant(t *testing.T) {
	const ms = time.Millisecond
	for name, c := range map[string]struct {
		web, db  tree
		attempts int
		longest  time.Duration // of web's pauses
	}{
		"after rounds of different lengths": {tree{rounds: each(20*ms, 40*ms), freezes: each(10 * ms)}, tree{rounds: each(time.Minute), freezes: each(90 * ms)}, 1, 80 * ms},
		"if one is slow to prepare":         {tree{}, tree{prepares: each(20 * time.Second)}, 1, 0},
		"if one is late once":               {tree{}, tree{freezes: each(8 * time.Second)}, 2, maxStill},
		"if dumps fail for the moment":      {tree{unfit: 1}, tree{unfit: 3, dumps: each(ms, ms, ms)}, 4, ms},
		"if one is slow to dump":            {tree{}, tree{dumps: each(time.Minute)}, 1, maxStill},
		"with files in common":              {tree{shares: true}, tree{shares: true, unfit: 1, dumps: each(ms, 9*time.Second)}, 2, 9 * time.Second},
	} {
		synctest.Test(t, func(t *testing.T) {
			web, db, cache := &c.web, &c.db, &tree{name: "cache", sends: time.Hour}
			web.name, db.name = "web", "db"
			meet(t, web, db, cache)
			for _, r := range []*tree{web, db, cache} {
				if r.err != nil || !r.instant.Equal(db.still) || r.still.After(db.still) || r.ran.Before(db.still) || r.attempts != c.attempts {
					t.Errorf("%s: %s has a point of %s after %d attempts, and stood still from %s to %s; db, the last, at %s: %v", name, r.name,
						r.instant, r.attempts, r.still, r.ran, db.still, r.err)
				}
			}
			if web.longest != c.longest {
				t.Errorf("%s: web stood still for %s, want %s", name, web.longest, c.longest)
			}
		})
	}
}

func TestATreeThatFailsLetsTheOthersGoOn(t *testing.T) {
	for name, db := range map[string]tree{"freeze": {fails: "freeze"}, "send": {fails: "send"}, "dump, each time": {unfit: 99}} {
		synctest.Test(t, func(t *testing.T) {
			web, cache := &tree{name: "web"}, &tree{name: "cache", freezes: each(20 * time.Millisecond)}
			db.name, db.freezes = "db", each(50*time.Millisecond)
			meet(t, web, &db, cache)
			for _, r := range []*tree{web, cache} {
				if !errors.Is(r.err, errCramp) || !strings.Contains(r.err.Error(), "db") || r.instant.IsZero() {
					t.Errorf("db fails to %s, and %s has a point of %s: %v", name, r.name, r.instant, r.err)
				}
				if r.paused > 50*time.Millisecond {
					t.Errorf("db fails to %s, and %s stood still for %s", name, r.name, r.paused)
				}
			}
		})
	}
}

func TestTreesGiveUpOnOneThatIsAlwaysLate(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		late := maxStill + time.Second
		web, db := &tree{name: "web"}, &tree{name: "db", freezes: each(late, late, late, late)}
		meet(t, web, db)
		if !errors.Is(web.err, ErrOutOfStep) || !errors.Is(db.err, ErrOutOfStep) || web.instant.Equal(db.instant) {
			t.Errorf("web has a point of %s (%v), db of %s (%v)", web.instant, web.err, db.instant, db.err)
		}
		if web.longest != maxStill || web.paused != maxLost {
			t.Errorf("web stood still for %s, and for %s in all", web.longest, web.paused)
		}
	})
}

func TestCopiesOfCommonFilesThatMayDifferAreOfDifferentInstants(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		web := &tree{name: "web", shares: true}
		app := &tree{name: "app", shares: true, freezes: each(time.Millisecond), dumps: each(time.Minute)}
		meet(t, web, app)
		if web.err == nil || web.instant.Equal(app.instant) || web.longest > maxStill+maxShared {
			t.Errorf("web stood still for %s and has a point of %s (%v), app of %s", web.longest, web.instant, web.err, app.instant)
		}
	})
}

func TestWhoSharesItsInstantsWithNobodyNeverWaits(t *testing.T) {
	var alone *Party
	alone.Rest(t.Context())
	if alone.Ready(t.Context()) || alone.Whole(t.Context()) != nil {
		t.Error("it waits")
	}
	alone.Failed(errCramp)
}
