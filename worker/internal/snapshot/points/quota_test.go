package points

import (
	"strings"
	"testing"
	"time"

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
