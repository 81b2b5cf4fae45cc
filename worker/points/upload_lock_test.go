package points

import (
	"testing"

	"drover/testenv/s3model"
	workerapi "drover/worker/api"
)

// newLockedBed returns a bed in which beta gets no more points, and has a lock that the bucket refuses to remove.
func newLockedBed(t *testing.T) *farBed {
	b := newFarBed(t, 0)
	b.bucket.Fail(s3model.Fault{Status: 403, Code: "AccessDenied", Of: s3model.Delete, For: isLock})
	after, s := b.point(), b.store("beta")
	b.reports("a point arrives", func(st workerapi.OffsiteStatus) bool { return st.Newest.After(after) })
	b.until("the round ends", func() bool {
		s.mu.Lock()
		defer s.mu.Unlock()
		return len(s.all["db"].history.pins) == 0
	})
	b.unprotect()
	return b
}

func (b *farBed) unlocked() bool { return len(b.bucket.Objects(isLock)) == 0 }

func TestAHostThatGetsNoMorePointsRemovesItsLock(t *testing.T) {
	for name, restarts := range map[string]bool{"after an outage": false, "after a restart": true} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b := newLockedBed(t)
			if restarts {
				b.restartBeta()
			}
			if b.unlocked() {
				t.Fatal("no lock is left")
			}
			b.bucket.Heal()
			if err := b.store("beta").Unlock("db", b.key); err != nil {
				t.Fatal(err)
			}
			b.until("the lock has gone", b.unlocked)
		})
	}
}

func TestAHostWhosePointsWereDroppedRemovesItsLock(t *testing.T) {
	for name, ends := range map[string]bool{"while it runs": false, "before it ends": true} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b := newLockedBed(t)
			for range 2 { // a leader may ask again
				if err := b.store("beta").Drop(t.Context(), "db"); err != nil {
					t.Fatal(err)
				}
			}
			if b.unlocked() {
				t.Fatal("no lock is left")
			}
			if b.bucket.Heal(); ends {
				b.store("beta").Close()
			}
			b.until("the lock has gone", b.unlocked)
		})
	}
}
