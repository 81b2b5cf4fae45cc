package points

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"drover/internal/crypto/keyring"
	"drover/internal/model/retention"
	workerapi "drover/worker/api"
)

// zeroTable is a fault of the disk that leaves every block valid, on both sides. A side may be removed as soon as it has it.
const zeroTable = `for f in [ab]/files/volume-0/d/large; do
	was=$(stat -c %y $f); dd if=/dev/zero of=$f bs=4096 count=1 conv=notrunc status=none; touch -c -d "$was" $f; done`

// withHistory returns a bed whose hosts have at least four points, and take no more.
func withHistory(t *testing.T, hosts ...string) *bed {
	b := richBed(t, hosts...)
	b.protect(100*time.Millisecond, retention.Rule{{For: time.Hour}}, hosts...)
	b.until("four points", func() bool { return len(b.store(hosts[0]).Points("db")) >= 4 })
	b.unprotect()
	return b
}

// restart closes a host's store and opens it again, after a script has run in the workload's directory.
func (b *bed) restart(host, script string) *Store {
	b.t.Helper()
	b.settle(host)
	old := b.store(host)
	sh(b.t, filepath.Join(old.dir, "db"), script)
	b.open(host, old.dir, old.log)
	return b.store(host)
}

func TestTheRuleIsStoredAndOnlyANewPointEndsOlderOnes(t *testing.T) {
	b := withHistory(t, "beta")
	before := len(b.store("beta").Points("db"))
	s := b.powerCut("beta")
	k := s.of("db")
	if k.keep == nil || !slices.Equal(*k.keep, retention.Rule{{For: time.Hour}}) {
		t.Fatalf("after a power cut the rule is %v", k.keep)
	}
	k.keep = &retention.Rule{{For: time.Nanosecond}} // as if the workload had been lost for long
	b.read(s.Points("db")[0])
	if b.idle("beta"); len(s.Points("db")) < before {
		t.Errorf("%d points before, and after a use of the newest %+v", before, s.Points("db"))
	}
	if s = b.restart("beta", `sed -i s/3600/1600/ notes.json`); s.of("db").keep != nil {
		t.Errorf("a damaged rule is taken for %v", *s.of("db").keep)
	}
}

func TestWhatCannotBeReadIsKeptAndReported(t *testing.T) {
	b := richBed(t, "beta")
	b.protect(100*time.Millisecond, nil, "beta")
	b.next()
	b.unprotect()
	s := b.restart("beta", `cp -a b older-1; cp -a b older-2; rm -f older-?/point.json*; echo '{"format":9}' >older-1/point.json
		mkdir older-2/point.json; for f in [ab]/point.json*; do echo damaged >$f; done`)
	unreadable := len(s.Points("db"))
	if sum := s.Summary()[0]; unreadable < 3 || sum.Damaged != unreadable || sum.Damage == "" {
		t.Fatalf("it reports %+v of %+v", sum, s.Points("db"))
	}
	if _, _, err := s.Use(s.Points("db")[0].Dir, b.key); workerapi.DamageIn(err) == "" {
		t.Errorf("a use says %v", err)
	}
	b.protect(100*time.Millisecond, nil, "beta")
	b.next()
	b.next()
	b.unprotect()
	s = b.restart("beta", `for d in older-1 older-2 unreadable-*; do test -s $d/files/volume-0/one; done; rm -r older-2`)
	if sum := s.Summary()[0]; sum.Damaged != unreadable-1 || sum.Damage != "" {
		t.Errorf("after new points it reports %+v of %+v", sum, s.Points("db"))
	}
	sh(t, s.dir, "rm -r db/older-1 db/unreadable-*")
	if _, err := s.Verify(t.Context(), "db", b.key); err != nil || s.Summary()[0].Damaged != 0 {
		t.Errorf("after their removal there are %+v: %v", s.Points("db"), err)
	}
}

func TestAnUnreadablePointKeepsNoOtherFromMoving(t *testing.T) {
	b := newBed(t, "beta", "gamma")
	b.protect(100*time.Millisecond, retention.Rule{{For: time.Hour}}, "beta")
	for range 4 {
		b.next()
	}
	b.quiet("beta")
	s := b.restart("beta", `for f in [ab]/point.json*; do rm $f; echo damaged >$f; done`)
	before := s.Points("db")
	intact := slices.DeleteFunc(slices.Clone(before), func(p workerapi.Point) bool { return p.Damage != "" })
	if len(intact) == 0 || before[0].Damage == "" {
		t.Fatalf("beta has %+v", before)
	}
	to := workerapi.PointHost{Peer: workerapi.Peer{Host: "gamma"}}
	if err := s.Move(t.Context(), "db", MoveConfig{Host: "beta", Epoch: 4, To: to, Dial: b.cfg.Dial}); err == nil {
		t.Error("the move does not report the point that it has left")
	}
	if came, left := b.store("gamma").Points("db"), s.Points("db"); len(came) != len(intact) || len(left) != len(before) {
		t.Errorf("of %d points, %d are intact, %d came and %d are left", len(before), len(intact), len(came), len(left))
	}
}

func TestDamageIsFoundInTheBackgroundAndRepairedByTheSource(t *testing.T) {
	b := richBed(t, "beta")
	s := b.store("beta")
	s.KeepVerifying(200*time.Millisecond, 1)
	b.protect(100*time.Millisecond, nil, "beta")
	b.next()
	b.until("a verification", func() bool { return !s.Summary()[0].Verified.IsZero() })
	b.between(func() {
		if b.begun != 1 {
			t.Errorf("the points were begun %d times without any damage", b.begun)
		}
		func() {
			k := s.of("db")
			k.copying.Lock() // or the store may repair one side before the other is damaged
			defer k.copying.Unlock()
			sh(t, k.dir, zeroTable)
		}()
		b.until("the damage is found", func() bool { return strings.Contains(s.Summary()[0].Damage, "d/large") })
	})
	b.until("a whole point", func() bool { return s.Summary()[0].Damaged == 0 })
	b.unprotect()
	if _, err := restore(t, s, b.key); err != nil {
		t.Error(err)
	}
}

func TestARestartedHostAsksForTheKeyAndRemembersDamage(t *testing.T) {
	b := withHistory(t, "beta")
	s := b.restart("beta", zeroTable)
	s.KeepVerifying(200*time.Millisecond, 0.5)
	b.until("it is overdue", func() bool { return s.Summary()[0].Overdue })
	if _, err := s.Verify(t.Context(), "db", keyring.NewSecret()); err == nil || !s.Summary()[0].NeedsKey || s.Summary()[0].Damaged > 0 {
		t.Errorf("with a foreign key it says %v, and %+v", err, s.Summary())
	}
	if err := s.Unlock("db", b.key); err != nil {
		t.Fatal(err)
	}
	b.until("the damage is found", func() bool { return s.of("db").damaged(s) })
	if s = b.restart("beta", ":"); !s.of("db").damaged(s) {
		t.Errorf("after a restart there are %+v", s.Points("db"))
	}
}

func TestDamageIsToldOfThoughAPackedCopyIsIntact(t *testing.T) {
	b := richBed(t, "beta")
	b.protect(time.Hour, retention.Rule{{For: time.Hour}}, "beta")
	s := b.store("beta")
	b.until("the point is packed", func() bool {
		packed, _ := filepath.Glob(filepath.Join(s.dir, "db", olderPrefix+"*", stateFile))
		return len(packed) > 0
	})
	b.unprotect()
	s = b.restart("beta", zeroTable)
	repaired, err := s.Verify(t.Context(), "db", b.key)
	if err != nil || len(repaired) != 1 || !strings.Contains(repaired[0], "d/large") || s.Points("db")[0].Damage != "" {
		t.Errorf("it says %q of %+v: %v", repaired, s.Points("db"), err)
	}
}

func (k *kept) damaged(s *Store) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return k.damagedLocked()
}

func TestDamagedPointsAreRepairedFromAnotherHost(t *testing.T) {
	b := withHistory(t, "beta", "gamma")
	b.idle("gamma")
	s := b.restart("beta", zeroTable+`; for f in $(find repository -type f -size +100k); do
		printf xx | dd of=$f bs=1 seek=50000 conv=notrunc status=none; done`)
	if _, err := s.Verify(t.Context(), "db", b.key); err != nil || s.Summary()[0].Damaged != s.Summary()[0].Count {
		t.Fatalf("there are %+v: %v", s.Points("db"), err)
	}
	err := b.store("gamma").Move(t.Context(), "db", MoveConfig{
		Host: "gamma", Epoch: 3, To: workerapi.PointHost{Peer: workerapi.Peer{Host: "beta"}}, Key: b.key, Copy: true,
		Dial: b.cfg.Dial,
	})
	if err != nil {
		t.Fatal(err)
	}
	if _, err := s.Verify(t.Context(), "db", b.key); err != nil || s.Summary()[0].Damaged > 0 {
		t.Fatalf("after the copy there are %+v: %v", s.Points("db"), err)
	}
	for _, p := range s.Points("db") {
		release, err := s.With(p.Dir, b.key, func(at string) error { _, err := restored(t, at, b.key); return err })
		if err != nil {
			t.Fatal(err)
		}
		release()
	}
}

func TestASideOfAnEarlierPointIsNotTakenForTheNewest(t *testing.T) {
	b := richBed(t, "beta")
	b.protect(100*time.Millisecond, nil, "beta")
	b.next()
	b.next()
	b.unprotect()
	s := b.store("beta")
	want, _ := restore(t, s, b.key)
	b.idle("beta")
	k := s.of("db")
	sh(t, k.dir, "rm -r "+k.copy().dir+"; cp -a "+k.sides[k.base].dir+" "+k.copy().dir)
	if got, err := restore(t, s, b.key); got != want {
		t.Errorf("another point was restored: %v", err)
	}
}

func TestAPointWithoutASealIsRestoredAndFollowedByAWholeOne(t *testing.T) {
	b := richBed(t, "beta")
	b.protect(time.Hour, nil, "beta")
	b.until("a point", func() bool { return len(b.store("beta").Points("db")) > 0 })
	b.settle("beta")
	old := b.store("beta")
	unseal(t, old.Points("db")[0].Dir)
	s := b.restart("beta", "rm "+notesFile)
	if _, err := s.Verify(t.Context(), "db", b.key); err != nil {
		t.Fatal(err)
	}
	p := s.Points("db")[0]
	if _, err := restore(t, s, b.key); err != nil || p.Sealed || p.Verified.IsZero() || p.Damage != "" {
		t.Errorf("it is %+v: %v", p, err)
	}
	b.protect(100*time.Millisecond, nil, "beta")
	b.next()
	b.unprotect()
	if _, err := os.Stat(filepath.Join(s.Points("db")[0].Dir, sealFile)); err != nil || !s.Points("db")[0].Sealed {
		t.Errorf("the next is %+v: %v", s.Points("db")[0], err)
	}
}

func TestAPointThatHasLostItsDescriptionIsKept(t *testing.T) {
	for name, c := range map[string]struct{ script, stays string }{
		"the newer side":   {`rm $base/point.json*`, "$base"},
		"both sides":       {`rm -f [ab]/point.json*`, "$base $copy"},
		"an older point":   {`mv $base older-1; rm older-1/point.json*`, "older-1"},
		"all but the copy": {`rm -r $base $copy/point.json*; : >$copy/` + unfinishedFile, "$copy"},
	} {
		t.Run(name, func(t *testing.T) {
			b := richBed(t, "beta")
			b.protect(100*time.Millisecond, nil, "beta")
			b.next()
			b.next()
			b.unprotect()
			b.settle("beta")
			k := b.store("beta").of("db")
			names := "base=" + k.sides[k.base].dir + " copy=" + k.copy().dir + "; "
			s := b.restart("beta", names+c.script)
			sh(t, k.dir, names+"for d in "+c.stays+"; do test -s $d/files/volume-0/one; done")
			if sum := s.Summary(); len(sum) != 1 || sum[0].Damaged == 0 || name != "an older point" && sum[0].Damage == "" {
				t.Errorf("it reports %+v of %+v", sum, s.Points("db"))
			}
		})
	}
}

func TestAPointThatHasLostItsSealDoesNotPassForAnOldOne(t *testing.T) {
	for _, also := range []string{
		":",
		"rm [ab]/point.json.copy",
		"rm -f [ab]/point.json*",
		"rm [ab]/key-id",
		`rm [ab]/point.json.copy; sed -i 's/"check"/"chuck"/; s/"sealed"/"seeled"/' [ab]/point.json`,
	} {
		b := richBed(t, "beta")
		b.protect(100*time.Millisecond, nil, "beta")
		b.next()
		b.unprotect()
		b.idle("beta")
		s := b.store("beta")
		for _, when := range []string{"while it runs", "after a restart"} {
			if when == "while it runs" {
				sh(t, s.of("db").dir, "rm [ab]/"+sealFile+"; "+also)
			} else {
				s = b.restart("beta", "rm -f "+notesFile)
			}
			if _, err := restore(t, s, b.key); workerapi.DamageIn(err) == "" {
				t.Errorf("%s: %s a restore says %v", also, when, err)
			}
		}
	}
}

func TestACopyOfAllPointsFailsWithoutTheNewest(t *testing.T) {
	b := richBed(t, "beta", "gamma")
	b.protect(100*time.Millisecond, nil, "beta")
	b.next()
	b.unprotect()
	s := b.restart("beta", zeroTable)
	if _, err := s.Verify(t.Context(), "db", b.key); err != nil || s.Summary()[0].Damage == "" {
		t.Fatalf("there are %+v: %v", s.Points("db"), err)
	}
	err := s.Move(t.Context(), "db", MoveConfig{
		Host: "beta", Epoch: 3, To: workerapi.PointHost{Peer: workerapi.Peer{Host: "gamma"}}, Key: b.key, Copy: true,
		Dial: b.cfg.Dial,
	})
	if workerapi.DamageIn(err) == "" {
		t.Errorf("it says %v, and gamma has %+v", err, b.store("gamma").Points("db"))
	}
}
