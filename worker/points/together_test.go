package points

import (
	"context"
	"errors"
	"io"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"drover/testenv/testseed"
	workerapi "drover/worker/api"
	"drover/worker/barrier"
	"drover/worker/files/mirror"
)

// together is a guard whose workloads' points are of one instant. Those of each are kept by a host of their own.
type together struct {
	*bed
	every time.Duration
	to    map[string]string // the host that keeps a workload's points

	mu    sync.Mutex
	fails map[string]error // ends the workload's next point half way
}

func newGroup(b *bed, to map[string]string) *together {
	g := &together{bed: b, every: 100 * time.Millisecond, to: to, fails: map[string]error{}}
	b.cfg.Taker = func(_ context.Context, name string) (Taker, error) {
		m := &model{t: b.t, dir: b.t.TempDir(), files: mirror.NewSource(), memory: NewMemory(), n: new(int), fail: new(error), closed: &b.closed}
		return failing{m, func() error {
			g.mu.Lock()
			defer g.mu.Unlock()
			defer delete(g.fails, name)
			return g.fails[name]
		}}, nil
	}
	b.startGuard()
	return g
}

// failing is a model whose next point fails if next says so.
type failing struct {
	*model
	next func() error
}

func (f failing) Take(ctx context.Context, out io.Writer, with *barrier.Party) (Taken, error) {
	if *f.fail = f.next(); errors.Is(*f.fail, barrier.ErrOutOfStep) { // it is only late
		*f.fail = nil
		with.Fail(barrier.ErrOutOfStep)
	}
	return f.model.Take(ctx, out, with)
}

func (g *together) protect(names ...string) {
	g.t.Helper()
	for _, name := range names {
		p := workerapi.Protection{Epoch: 3, Every: g.every, To: []workerapi.PointHost{{Peer: workerapi.Peer{Host: g.to[name]}}}}
		p.With = slices.DeleteFunc(slices.Clone(names), func(other string) bool { return other == name })
		if err := g.guard.Protect(name, p); err != nil {
			g.t.Fatal(err)
		}
	}
}

// shared waits until workloads have a point of one instant that is taken from now on.
func (g *together) shared(names ...string) time.Time {
	g.t.Helper()
	now := time.Now()
	var at time.Time
	g.until("they share a new instant", func() bool {
		at = g.guard.Status(names[0]).Newest
		return at.After(now) && !slices.ContainsFunc(names, func(name string) bool { return !g.guard.Status(name).Newest.Equal(at) })
	})
	return at
}

// common returns the newest instant of which all workloads have a point.
func (g *together) common() (newest time.Time) {
	defer g.pauses.begin(g.t)()
	for name, host := range g.to {
		done, err := g.store(host).of(name).take(g.t.Context()) // the host has heard whether the last one is shared
		if err != nil {
			g.t.Fatal(err)
		}
		defer done()
	}
	count := map[int64]int{}
	for name, host := range g.to {
		for _, p := range g.store(host).Points(name) {
			if count[p.Time.UnixNano()]++; count[p.Time.UnixNano()] == len(g.to) && p.Time.After(newest) {
				newest = p.Time
			}
			if said := g.read(p); said == "" {
				g.t.Errorf("a point of %s is empty", name)
			}
		}
	}
	return newest
}

var hostsOf = map[string]string{"db": "beta", "web": "gamma", "cache": "beta"}

func TestPointsOfAGroupAreOfOneInstant(t *testing.T) {
	g := newGroup(newBed(t, "beta", "gamma"), hostsOf)
	g.protect("db", "web")
	for range 3 {
		g.shared("db", "web")
	}
	if why := g.guard.Status("db").Late; why != "" {
		t.Errorf("they share instants, and it says %s", why)
	}
	if p := g.store("gamma").Points("web"); len(p) == 0 || !slices.Equal(p[len(p)-1].With, []string{"db"}) {
		t.Errorf("web has %+v", p)
	}
	g.protect("db", "web", "cache")
	g.shared("db", "web", "cache")
	if err := g.guard.Unprotect(t.Context(), "db"); err != nil {
		t.Fatal(err)
	}
	g.until("the others wait for their new order", func() bool { return strings.Contains(g.guard.Status("web").Late, "db") })
	g.protect("web", "cache")
	g.shared("web", "cache")
}

func TestAPointThatOneOfAGroupMissesReplacesNone(t *testing.T) {
	g := newGroup(newBed(t, "beta", "gamma"), hostsOf)
	g.protect("db", "web", "cache")
	before := g.shared("db", "web", "cache")
	for range 3 {
		g.mu.Lock()
		g.fails["db"] = errors.New("the tree has a cramp")
		g.mu.Unlock()
		g.until("web says why, as db does", func() bool {
			why := g.guard.Status("web").Late
			return strings.Contains(why, "db") && strings.Contains(why, "cramp") && why == g.guard.Status("db").Late
		})
		if now := g.common(); now.Before(before) {
			t.Fatalf("they shared the instant %s, and now %s", before, now)
		}
	}
	if after := g.shared("db", "web", "cache"); !after.After(before) {
		t.Errorf("they share the instant %s", after)
	}
}

// However the source dies, the points that it leaves have an instant in common, and one that is not older than what it has told of.
func TestAGroupWhoseHostDiesSharesAnInstant(t *testing.T) {
	b := newBed(t, "beta", "gamma")
	draws := testseed.Rand(t)
	for n := range 25 {
		g := newGroup(b, hostsOf)
		g.protect("db", "web", "cache")
		g.shared("db", "web", "cache")
		if n%3 == 0 {
			g.mu.Lock()
			g.fails["web"] = errors.New("the tree has a cramp")
			g.mu.Unlock()
		}
		time.Sleep(time.Duration(draws.Int64N(int64(250 * time.Millisecond)))) //nolint:forbidigo // any instant will do
		said := g.guard.Status("cache").Newest
		g.guard.Close()
		if now := g.common(); now.IsZero() || now.Before(said) {
			t.Fatalf("after death %d the newest instant that all have is %s; %s was told", n+1, now, said)
		}
	}
}

func TestAGroupWithALateMemberDoesNotWaitForItsNextTurn(t *testing.T) {
	g := newGroup(newBed(t, "beta", "gamma"), hostsOf)
	g.every, g.fails["web"] = time.Hour, barrier.ErrOutOfStep
	g.protect("db", "web")
	g.shared("db", "web")
}

func TestAnyMemberOfAGroupCanHurryItsPoint(t *testing.T) {
	g := newGroup(newBed(t, "beta", "gamma"), hostsOf)
	g.every = time.Hour
	g.protect("db", "web")
	g.until("a point", func() bool { return !g.guard.Status("web").Newest.IsZero() })
	for range 2 { // the orders may have caused a second point
		asked := time.Now()
		g.guard.Hurry("web")
		g.until("another point", func() bool { return g.guard.Status("web").Newest.After(asked) })
	}
}
