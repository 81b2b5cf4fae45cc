package points

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"drover/internal/model/retention"
	workerapi "drover/worker/api"
)

// history has beta keep some points, and returns what each says, by its time.
func (b *bed) history() map[time.Time]string {
	b.protect(100*time.Millisecond, retention.Rule{{For: time.Hour}}, "beta")
	b.until("there are older points", func() bool { return len(b.store("beta").Points("db")) > 3 })
	said := map[time.Time]string{}
	for _, p := range b.quiet("beta").Points("db") {
		said[p.Time.UTC()] = b.read(p)
	}
	b.idle("beta")
	return said
}

func (b *bed) hasAll(host string, said map[time.Time]string) (packed int) {
	b.t.Helper()
	all := b.store(host).Points("db")
	for _, p := range all {
		if got := b.read(p); got != said[p.Time.UTC()] {
			b.t.Errorf("on %s the point of %s says %q, not %q", host, p.Time, got, said[p.Time.UTC()])
		}
		if _, is := packedIn(p.Dir); is {
			packed++
		}
	}
	if left, _ := filepath.Glob(filepath.Join(b.store(host).dir, "db", unpackedPrefix+"*")); len(all) != len(said) || len(left) > 0 {
		b.t.Errorf("%s has %d of %d points, and %v", host, len(all), len(said), left)
	}
	return packed
}

func TestPackedPointsComeBackWithoutTheirDirectories(t *testing.T) {
	b := newBed(t, "beta")
	said := b.history()
	b.settle("beta")
	s := b.store("beta")
	dirs, _ := filepath.Glob(filepath.Join(s.dir, "db", olderPrefix+"*"))
	for _, dir := range dirs { // as an earlier release does when it starts
		os.RemoveAll(dir)
	}
	b.open("beta", s.dir, s.log)
	if packed := b.hasAll("beta", said); packed < 3 {
		t.Errorf("%d points are packed", packed)
	}
}

func TestAPackedPointThatIsHandedOverIsUnpackedOnce(t *testing.T) {
	b := newBed(t, "beta")
	said := b.history()
	s := b.store("beta")
	for _, p := range s.Points("db") {
		first, release, err := s.Use(p.Dir, b.key)
		if err != nil {
			t.Fatal(err)
		}
		s.HandOver(p.Dir, first, release)
		second, release, err := s.Use(p.Dir, b.key)
		if _, packed := packedIn(p.Dir); err != nil || packed && second != first {
			t.Fatalf("%s is in %s, and then in %s: %v", p.Dir, first, second, err)
		}
		release()
	}
	if packed := b.hasAll("beta", said); packed < 3 {
		t.Errorf("%d points are packed", packed)
	}
}

func TestPackedPointsMovePacked(t *testing.T) {
	b := newBed(t, "beta", "gamma", "delta")
	said := b.history()
	move := MoveConfig{Host: "beta", Epoch: 3, To: workerapi.PointHost{Peer: workerapi.Peer{Host: "gamma"}}, Dial: b.cfg.Dial, Copy: true}
	for range 2 {
		if err := b.store("beta").Move(t.Context(), "db", move); err != nil { // without the key
			t.Fatal(err)
		}
	}
	if packed := b.hasAll("gamma", said); packed < 3 {
		t.Errorf("%d points are packed", packed)
	}
	move.To.Host, move.Copy, move.Key = "delta", false, b.key
	if err := b.store("beta").Move(t.Context(), "db", move); err != nil {
		t.Fatal(err)
	}
	if packed := b.hasAll("delta", said); packed < 3 || len(b.store("beta").Points("db")) > 0 {
		t.Errorf("%d points are packed, and the source keeps %v", packed, b.store("beta").Points("db"))
	}
}

func TestADamagedPackIsNotRestored(t *testing.T) {
	b := newBed(t, "beta")
	b.history()
	s := b.store("beta")
	packs, _ := filepath.Glob(filepath.Join(s.dir, "db", repositoryDir, "*", "packs", "*"))
	for _, pack := range packs {
		os.Truncate(pack, 100)
	}
	if _, _, err := s.Use(s.Points("db")[2].Dir, b.key); workerapi.DamageIn(err) == "" {
		t.Errorf("its use says %v", err)
	}
}
