package points

import (
	"bytes"
	"os"
	"path/filepath"
	"testing"
	"time"

	"drover/internal/crypto/keyring"
	"drover/internal/crypto/recoverykey"
	"drover/internal/model/retention"
	workerapi "drover/worker/api"
)

// protectWrapped protects the workload on beta with its keys wrapped for a recovery key.
func (b *bed) protectWrapped(recovery recoverykey.Key, keep retention.Rule) {
	b.t.Helper()
	wrapped, err := recovery.Public().Wrap(recoverykey.Contents{Workload: "db", Keys: b.key})
	if err == nil {
		err = b.guard.Protect("db", workerapi.Protection{
			Epoch: 3, Every: 100 * time.Millisecond, Keep: keep, Key: b.key, Wrapped: wrapped, RecoveryKey: recovery.Public(),
			To: []workerapi.PointHost{{Peer: workerapi.Peer{Host: "beta"}}},
		})
	}
	if err != nil {
		b.t.Fatal(err)
	}
}

func newRecoveryKey(t *testing.T) recoverykey.Key {
	t.Helper()
	k, err := recoverykey.New()
	if err != nil {
		t.Fatal(err)
	}
	return k
}

func TestALaterRecoveryKeyReachesThePointsWithoutAWholeOneAndIsRepaired(t *testing.T) {
	b := newBed(t, "beta")
	s, recovery := b.store("beta"), newRecoveryKey(t)
	opens := func() {
		t.Helper()
		b.next()
		b.next()
		b.between(func() {
			if c, err := recovery.Unwrap("db", s.WrappedKeys("db")...); err != nil || !bytes.Equal(c.Keys, b.key) || b.begun != 1 {
				t.Errorf("after %d whole points: %v", b.begun, err)
			}
		})
	}
	b.protect(100*time.Millisecond, nil, "beta")
	b.next()
	b.protectWrapped(recovery, nil)
	opens()
	b.between(func() {
		for _, side := range []string{"a", "b"} {
			if err := os.Truncate(filepath.Join(s.dir, "db", side, wrappedFile), 100); err != nil {
				t.Fatal(err)
			}
		}
	})
	opens()
}

func TestAfterARotationNewPointsNeedTheNewKeyAndOlderOnesStayReadable(t *testing.T) {
	b := newBed(t, "beta")
	s, recovery, old := b.store("beta"), newRecoveryKey(t), b.key
	keep := retention.Rule{{For: time.Hour}}
	b.protect(100*time.Millisecond, keep, "beta")
	b.until("two points", func() bool { return len(s.Points("db")) >= 2 })
	b.key = keyring.NewSecret().With(old)
	b.protectWrapped(recovery, keep)
	b.next()
	b.next()
	b.unprotect()

	c, err := recovery.Unwrap("db", s.WrappedKeys("db")...)
	if err != nil {
		t.Fatal(err)
	}
	b.key = c.Keys
	all := s.Points("db")
	for i, p := range all {
		b.read(p)
		dir, release, err := s.Use(p.Dir, b.key)
		if err != nil {
			t.Fatal(err)
		}
		_, err = KeyFor(dir, old)
		if release(); i == 0 && err == nil || i == len(all)-1 && err != nil {
			t.Errorf("point %d of %d by the old key: %v", i+1, len(all), err)
		}
	}
}
