package points

import (
	"errors"
	"os"
	"path/filepath"
	"testing"
	"time"

	"drover/internal/model/migration"
	workerapi "drover/worker/api"
)

// protectAt has a new tree take points for beta, with no rule for older ones.
func (b *bed) protectAt(epoch, line migration.Epoch) {
	b.t.Helper()
	order := workerapi.Protection{Epoch: epoch, Line: line, Order: uint64(epoch), Every: 100 * time.Millisecond, Key: b.key}
	order.To = []workerapi.PointHost{{Peer: workerapi.Peer{Host: "beta"}}}
	if err := b.guard.Protect("db", order); err != nil {
		b.t.Fatal(err)
	}
	b.next()
	b.next()
	b.unprotect()
	b.idle("beta")
}

func TestTheLastPointOfAnEpochOutlivesTheFirstOfTheNext(t *testing.T) {
	b := newBed(t, "beta")
	b.protectAt(3, 3)
	last := b.store("beta").Points("db")[0]
	had := b.read(last)
	b.protectAt(4, 4) // started afresh
	b.protectAt(5, 4) // moved
	b.store("beta").Limit = 1
	b.store("beta").reclaim(t.Context(), nil)
	b.settle("beta")
	b.open("beta", b.store("beta").dir, b.store("beta").log)
	all := b.store("beta").Points("db")
	if len(all) != 3 || all[1].Epoch != 4 || all[2].Compare(last) != 0 || b.read(all[2]) != had {
		t.Fatalf("%+v are kept, and the last of epoch 3 was %+v", all, last)
	}
	if afterMove, afterStart := time.Until(all[1].Until), time.Until(all[2].Until); afterMove < time.Minute ||
		afterMove > time.Hour || afterStart < 23*time.Hour {
		t.Errorf("they stay for %s after a move, and for %s after a start", afterMove, afterStart)
	}
	if sum := b.store("beta").Summary()[0]; !sum.Until.Equal(all[2].Until) || sum.Order != 5 {
		t.Errorf("the leader hears %+v", sum)
	}

	b.settle("beta")
	past := map[migration.Epoch]time.Time{3: all[2].Until, 4: time.Now().Add(-time.Second)}
	if err := writeJSON(filepath.Join(b.store("beta").of("db").dir, lastFile), past); err != nil {
		t.Fatal(err)
	}
	b.open("beta", b.store("beta").dir, b.store("beta").log)
	b.protectAt(5, 4)
	if now := b.store("beta").Points("db"); len(now) != 2 || now[1].Epoch != 3 {
		t.Errorf("once the time of epoch 4 is over, %+v are kept", now)
	}
	if _, err := os.Stat(all[1].Dir); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("its directory: %v", err)
	}
}

func TestTheOwnerReportsAHostThatStoresNothing(t *testing.T) {
	b := newBed(t, "beta", "gamma")
	b.store("gamma").Limit = 1
	b.protect(100*time.Millisecond, nil, "beta", "gamma")
	b.until("gamma fails", func() bool { return b.guard.Status("db").Failing["gamma"].Count > 0 })
	if failing := b.guard.Status("db").Failing; len(failing) != 1 || failing["gamma"].Why == "" {
		t.Errorf("it reports %+v", failing)
	}
	b.protect(100*time.Millisecond, nil, "beta")
	b.next()
	if failing := b.guard.Status("db").Failing; failing != nil {
		t.Errorf("without gamma it reports %+v", failing)
	}
}
