package points

import (
	"errors"
	"log/slog"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"drover/internal/model/retention"
	workerapi "drover/worker/api"
)

// quiet ends the taking of points, and returns the store of a host once it has nothing to do.
func (b *bed) quiet(host string) *Store {
	b.t.Helper()
	b.unprotect()
	return b.store(host)
}

func TestPointsKeepToTheirRoom(t *testing.T) {
	b := newBed(t, "beta")
	b.protect(100*time.Millisecond, retention.Rule{{For: time.Hour}}, "beta")
	for range 4 {
		b.next()
	}
	s := b.quiet("beta")
	all := s.Points("db")
	s.Limit = s.taken() - 1
	s.reclaim(t.Context(), nil)
	if now := s.Points("db"); len(now) != len(all)-1 || s.Full() {
		t.Errorf("with a byte too much %d of %d points stay", len(now), len(all))
	}
	s.Limit = 1
	s.reclaim(t.Context(), nil)
	if now := s.Points("db"); len(now) == 0 || !now[0].Time.Equal(all[0].Time) || !s.Full() {
		t.Errorf("without room there are %+v", now)
	}
}

func TestAWorkloadWithoutRoomIsNotTaken(t *testing.T) {
	for what, limit := range map[string]func(s *Store) int64{
		"there is none":      func(s *Store) int64 { return s.taken() - 1 },
		"its first has none": func(s *Store) int64 { return s.taken() + 1 },
	} {
		b := newBed(t, "beta")
		b.protect(100*time.Millisecond, nil, "beta")
		b.next()
		s := b.quiet("beta")
		s.Limit = limit(s)
		if err := b.guard.Protect("web", workerapi.Protection{Epoch: 3, Every: time.Second, To: []workerapi.PointHost{{Peer: workerapi.Peer{Host: "beta"}}}}); err != nil {
			t.Fatal(err)
		}
		b.until("web is refused, as "+what, func() bool { return strings.Contains(b.guard.Status("web").Late, "have no room") })
		if has := s.Points("web"); len(has) > 0 {
			t.Errorf("%s, and it has %+v", what, has)
		}
	}
}

// newSmallBed returns a bed whose points take 8 MiB, and whose host beta has a disk of the given size.
func newSmallBed(t *testing.T, size string) (b *bed, disk string) {
	disk, data := t.TempDir(), make([]byte, 8<<20)
	if err := unix.Mount("tmpfs", disk, "tmpfs", 0, "size="+size); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = unix.Unmount(disk, unix.MNT_DETACH) })
	b = newBed(t)
	b.open("beta", filepath.Join(disk, "points"), slog.New(slog.NewTextHandler(t.Output(), nil)))
	_, _ = rand.NewChaCha8([32]byte{}).Read(data)
	if err := os.WriteFile(filepath.Join(b.volume, "large"), data, 0o600); err != nil {
		t.Fatal(err)
	}
	b.protect(100*time.Millisecond, nil, "beta")
	return b, disk
}

func TestAHostWithRoomForOneCopyTakesNoPoint(t *testing.T) {
	b, _ := newSmallBed(t, "14m")
	b.until("it is refused", func() bool { return strings.Contains(b.guard.Status("db").Late, "has no room") })
	if has := b.quiet("beta").Points("db"); len(has) > 0 {
		t.Errorf("it has %+v", has)
	}
}

func TestAHostTakesNoChangesThatItHasNoRoomToApply(t *testing.T) {
	b, disk := newSmallBed(t, "22m")
	b.next()
	s := b.quiet("beta")
	moved := workerapi.Protection{Epoch: 4, Every: 100 * time.Millisecond, Key: b.key, To: []workerapi.PointHost{{Peer: workerapi.Peer{Host: "beta"}}}}
	if err := b.guard.Protect("db", moved); err != nil { // the last point of the earlier epoch stays
		t.Fatal(err)
	}
	b.next()
	b.until("it is refused", func() bool { return strings.Contains(b.guard.Status("db").Late, "has no room") })
	b.between(func() { b.read(s.Points("db")[0]) })
	if err := unix.Mount("", disk, "", unix.MS_REMOUNT, "size=64m"); err != nil {
		t.Fatal(err)
	}
	b.next()
}

func TestTheLastPointOfATreeOutlivesAFullDisk(t *testing.T) {
	b, disk := newSmallBed(t, "22m")
	b.next()
	b.next()
	s := b.quiet("beta")
	last := s.Points("db")[0]
	had, filler := b.read(last), filepath.Join(disk, "filler")
	b.idle("beta")
	second := s.of("db").copy()
	s.setPoint(second, nil) // as after a crash: the newest point is only in the log
	if err := errors.Join(os.RemoveAll(second.dir), os.WriteFile(filler, make([]byte, 10<<20), 0o600), os.Remove(filepath.Join(b.volume, "large"))); err != nil {
		t.Fatal(err)
	}
	smaller := workerapi.Protection{Epoch: 4, Every: 100 * time.Millisecond, Key: b.key, To: []workerapi.PointHost{{Peer: workerapi.Peer{Host: "beta"}}}}
	if err := b.guard.Protect("db", smaller); err != nil {
		t.Fatal(err)
	}
	b.until("the next tree's first point has been offered", func() bool {
		return strings.Contains(b.guard.Status("db").Late, "has no room") || s.Points("db")[0].Epoch == 4
	})
	if err := os.Remove(filler); err != nil {
		t.Fatal(err)
	}
	b.next()
	if all := b.quiet("beta").Points("db"); len(all) != 2 || all[1].Compare(last) != 0 || b.read(all[1]) != had {
		t.Errorf("%+v are kept, and the last of the earlier tree was %+v", all, last)
	}
}
