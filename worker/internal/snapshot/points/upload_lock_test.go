package points

import (
	"testing"

	"drover/testenv/s3model"
	workerapi "drover/worker/api"
)

func TestAHostThatGetsNoMorePointsRemovesItsLock(t *testing.T) {
	for name, restarts := range map[string]bool{"after an outage": false, "after a restart": true} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b := newFarBed(t, 0)
			b.bucket.Fail(s3model.Fault{Status: 403, Code: "AccessDenied", Of: s3model.Delete, For: isLock})
			after, s := b.point(), b.store("beta")
			b.reports("a point arrives", func(st workerapi.OffsiteStatus) bool { return st.Newest.After(after) })
			b.until("the round ends", func() bool {
				s.mu.Lock()
				defer s.mu.Unlock()
				return len(s.all["db"].history.pins) == 0
			})
			if b.unprotect(); restarts {
				b.restartBeta()
			}
			if len(b.bucket.Objects(isLock)) == 0 {
				t.Fatal("no lock is left")
			}
			b.bucket.Heal()
			if err := b.store("beta").Unlock("db", b.key); err != nil {
				t.Fatal(err)
			}
			b.until("the lock has gone", func() bool { return len(b.bucket.Objects(isLock)) == 0 })
		})
	}
}
