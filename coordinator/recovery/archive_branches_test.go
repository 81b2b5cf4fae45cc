package recovery

import (
	"strings"
	"testing"
	"time"

	"drover/coordinator/api"
	"drover/coordinator/record"
	"drover/internal/crypto/atrest"
	"drover/internal/crypto/keyring"
	"drover/internal/errs"
	workerapi "drover/worker/api"
)

func TestARehearsalsPointsAreNeverTakenForTheNewest(t *testing.T) {
	secret := keyring.NewSecret()
	key, _ := atrest.NewKey(secret)
	day := func(n int) (at time.Time) {
		if n > 0 {
			at = time.Date(2030, 1, n, 0, 0, 0, 0, time.UTC)
		}
		return at
	}
	point := func(branch, taken int) workerapi.OffsitePoint {
		return workerapi.OffsitePoint{Key: key.ID(), Point: workerapi.Point{Branch: day(branch), Time: day(taken)}}
	}
	rotated := point(5, 6)
	rotated.Key = "another"
	type points = []workerapi.OffsitePoint // as they are listed: the highest epoch first
	const unknown, refused, none = -1, -1, 0
	for what, c := range map[string]struct {
		all            points
		own, at, taken int
	}{
		"the first cluster":                {points{point(5, 6), point(0, 9), point(0, 4)}, 0, 0, 9},
		"the same, for an earlier time":    {points{point(5, 6), point(0, 9), point(0, 4)}, 0, 7, 4},
		"the same, without a point":        {points{point(5, 6)}, 0, 0, none},
		"the rehearsal":                    {points{point(5, 6), point(0, 9), point(0, 4)}, 5, 0, 6},
		"the same, before it began":        {points{point(5, 6), point(0, 9), point(0, 4)}, 5, 4, 4},
		"a new cluster":                    {points{point(5, 6), point(0, 9), point(0, 4)}, unknown, 0, refused},
		"the same, if the rehearsal lasts": {points{point(5, 10), point(0, 9)}, unknown, 0, refused},
		"the same, with a key of its own":  {points{rotated, point(0, 9)}, unknown, 0, refused},
		"the same, told to take the first": {points{point(5, 6), point(0, 9), point(0, 4)}, unknown, 9, 9},
		"the same, told to take the other": {points{point(5, 6), point(0, 9), point(0, 4)}, unknown, 6, 6},
		"a restored record":                {points{point(5, 6), point(0, 9)}, 12, 0, refused},
		"the same, for a time between":     {points{point(5, 6), point(0, 9), point(0, 4)}, 12, 7, refused},
		"the same, for a later time":       {points{point(5, 10), point(0, 9)}, 12, 11, refused},
		"the same, before the rehearsal":   {points{point(5, 6), point(0, 9), point(0, 3)}, 12, 4, 3},
		"a record with an earlier key":     {points{rotated, point(5, 5)}, 12, 0, none},
		"the same, told to take its own":   {points{rotated, point(5, 5)}, 12, 5, 5},
		"a second loss":                    {points{point(5, 6), point(0, 4)}, unknown, 0, 6},
		"a second loss, after a rehearsal": {points{point(5, 6), point(12, 13), point(0, 9)}, unknown, 0, 13},
	} {
		w := record.Workload{Name: "db", PointsKey: secret}
		if c.own != unknown {
			w.Epoch, w.Branch = 1, day(c.own)
		}
		left, err := oneBranch(c.all, w, day(c.at))
		taken := none
		for _, p := range left {
			if taken == none && (c.at == 0 || p.Time.Day() <= c.at) {
				taken = p.Time.Day()
			}
		}
		if first := map[bool]string{false: "09", true: "04"}[c.at == 7]; strings.Contains(errs.NextOf(err), "--point 2030-01-"+first+"T00:00:00Z for the first") {
			taken = refused
		}
		if taken != c.taken {
			t.Errorf("%s takes the point of day %d, not %d: %v", what, taken, c.taken, err)
		}
	}
}

func TestOnlyAHostWithAllPointsStandsForTheBucket(t *testing.T) {
	w := record.Workload{Epoch: 1, Points: &record.Points{Order: 7, Stores: []record.Store{
		{Host: "current"}, {Host: "replaced", Until: time.Now()}, {Host: "late", Behind: time.Now()},
	}}}
	for _, s := range w.Points.Stores {
		for _, order := range []uint64{6, 7} {
			if got := isCurrent(w, api.Point{Host: s.Host, Point: workerapi.Point{Epoch: 1, Order: order}}); got != (s.Host == "current" && order == 7) {
				t.Errorf("a point of order %d on the %s host is current: %t", order, s.Host, got)
			}
		}
	}
}

func TestFilesAreReadFromThePointThatTheWholeSetHas(t *testing.T) {
	joint, apart := api.Point{Point: workerapi.Point{Number: 1}}, api.Point{Point: workerapi.Point{Number: 2, Apart: true}}
	if got := newestToRead([]api.Point{apart, joint}); got.Number != 1 {
		t.Errorf("of both it reads %+v", got)
	}
	if got := newestToRead([]api.Point{apart}); got.Number != 2 {
		t.Errorf("without a joint one it reads %+v", got)
	}
}
