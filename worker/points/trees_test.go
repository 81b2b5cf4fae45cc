package points

import (
	"context"
	"io"
	"testing"
	"time"

	"drover/internal/model/migration"
	"drover/internal/model/retention"
	workerapi "drover/worker/api"
	"drover/worker/barrier"
)

// dated is a Taker whose points say when their tree was started.
type dated struct {
	Taker
	started time.Time
}

func (d dated) Take(ctx context.Context, out io.Writer, with *barrier.Party) (Taken, error) {
	taken, err := d.Taker.Take(ctx, out, with)
	taken.Started = d.started
	return taken, err
}

// treeTakes has the tree that was started then take points, and returns its last one.
func (b *bed) treeTakes(started time.Time, epoch migration.Epoch) workerapi.Point {
	b.t.Helper()
	plain := b.cfg.Taker
	b.cfg.Taker = func(ctx context.Context, name string) (Taker, error) {
		t, err := plain(ctx, name)
		return dated{t, started}, err
	}
	b.protectAt(epoch, 3)
	b.cfg.Taker = plain
	return b.store("beta").Points("db")[0]
}

func TestTheLastPointOfEachTreeOutlivesTheFirstOfTheNext(t *testing.T) {
	b := newBed(t, "beta")
	crashed := b.treeTakes(time.Now().UTC(), 3)
	had := b.read(crashed)
	successor := time.Now().UTC()
	b.treeTakes(successor, 3)
	b.treeTakes(successor, 3) // as after a restart of its worker
	b.treeTakes(successor, 4) // moved live
	b.treeTakes(time.Now().UTC(), 5)
	b.store("beta").Limit = 1
	b.store("beta").reclaim(t.Context(), nil)
	b.settle("beta")
	b.open("beta", b.store("beta").dir, b.store("beta").log)
	all := b.store("beta").Points("db")
	if len(all) != 4 || all[3].Compare(crashed) != 0 || b.read(all[3]) != had {
		t.Fatalf("%+v are kept, and the last of the crashed tree was %+v", all, crashed)
	}
	afterCold, afterLive, afterCrash := time.Until(all[1].Until), time.Until(all[2].Until), time.Until(all[3].Until)
	if afterCold < 23*time.Hour || afterCrash < 23*time.Hour || afterLive < time.Minute || afterLive > time.Hour {
		t.Errorf("they stay for %s after a cold move, %s after a live one, and %s after a crash", afterCold, afterLive, afterCrash)
	}
}

func TestAnUpgradeDoesNotLookLikeACrashNorHideOne(t *testing.T) {
	b := newBed(t, "beta")
	started := time.Now().UTC()
	b.treeTakes(time.Time{}, 3)
	b.treeTakes(started, 3)
	if all := b.store("beta").Points("db"); len(all) != 1 {
		t.Errorf("of one tree, %+v are kept", all)
	}
	last := b.treeTakes(time.Time{}, 3)
	b.treeTakes(time.Now().UTC(), 3)
	if all := b.store("beta").Points("db"); len(all) != 2 || all[1].Compare(last) != 0 {
		t.Errorf("of two trees, %+v are kept", all)
	}
}

func TestACrashLoopGivesUpItsBriefestTreesWhenRoomIsShort(t *testing.T) {
	s, err := OpenStore(t.TempDir(), newBed(t).cfg.Log)
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	const trees, long = 20, 15
	k, began := s.of("db"), time.Now().Add(-trees*time.Hour)
	for i := range trees {
		p := workerapi.Point{Workload: "db", Epoch: 3, Number: uint64(i + 1), Bytes: 10, Started: began.Add(time.Duration(i) * time.Hour)}
		if p.Time = p.Started.Add(time.Duration(i+1) * time.Second); i == long {
			p.Time = p.Started.Add(50 * time.Minute)
		}
		p.Dir = k.olderDir(p)
		k.older = append(k.older, p)
	}
	k.history.fed = true
	k.last.setDeadlines()
	if n := k.history.remove(func(workerapi.Point) bool { return true }); n != 0 {
		t.Fatalf("the rule has removed %d last points", n)
	}
	s.Limit = 1
	s.reclaim(t.Context(), nil)
	left := map[uint64]bool{}
	for _, p := range s.Points("db") {
		left[p.Number-1] = true
	}
	if len(left) != firmEnds+1 || !left[0] || !left[long] || !left[trees-1] {
		t.Errorf("the points of trees %v are left", left)
	}
}

func TestTheLastPointOfATreeIsStillKnownToBeDamaged(t *testing.T) {
	b := newBed(t, "beta")
	b.treeTakes(time.Now().UTC(), 3)
	b.store("beta").of("db").notebook.markDamaged(newestName, "bits")
	b.treeTakes(time.Now().UTC(), 3)
	if all := b.store("beta").Points("db"); len(all) != 2 || all[0].Damage != "" || all[1].Damage != "bits" {
		t.Errorf("it lists %+v", all)
	}
}

func TestTheTakerOfAnEndedTreeIsFreedAndTheOrderStays(t *testing.T) {
	b := newBed(t, "beta")
	b.protect(time.Hour, retention.Rule{}, "beta")
	b.until("the first point", func() bool { return !b.guard.Status("db").Newest.IsZero() })
	first := b.guard.Status("db").Newest

	b.guard.TreeEnded("db")
	b.until("the taker is freed", func() bool { return b.closed.Load() == 1 })

	b.guard.Hurry("db")
	b.until("a point of the next tree", func() bool { return b.guard.Status("db").Newest.After(first) })
}
