package moves

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"drover/coordinator/api"
	"drover/coordinator/record"
	"drover/internal/model/migration"
	workerapi "drover/worker/api"
)

func TestASourceHearsOfTheLastMovesOnItsWay(t *testing.T) {
	s := &record.State{Migrations: map[migration.ID]record.Migration{}, Workloads: map[string]record.Workload{"db": {Name: "db"}}}
	put := func(n int, source, target string, own, link, blackout time.Duration) {
		id := migration.ID(fmt.Sprintf("m%d", n))
		s.Migrations[id] = record.Migration{
			ID: id, Workload: "db", Source: source, Target: target, Blackout: blackout, Expected: workerapi.Expected{Way: "watched", Own: own, Link: link},
			Transitions: []api.Transition{{Index: uint64(n)}},
		}
	}
	for n := 1; n <= 40; n++ {
		put(n, "a", "b", 100*time.Millisecond, 20*time.Millisecond, time.Duration(n+20)*time.Millisecond)
	}
	put(42, "a", "c", 100, 20, 30)
	put(43, "a", "b", 100, 20, 0) // rolled back
	put(44, "a", "b", 0, 0, 50)   // by a version that did not say
	past := pastOf(s, "db", "a", "b")
	if len(past) != maxPast || past[0].Took != 40*time.Millisecond || past[1].Took != 39*time.Millisecond || past[0].Own != 100*time.Millisecond {
		t.Errorf("%d moves, %+v first", len(past), past[:min(2, len(past))])
	}
}

func TestOneWorkloadsErrorIsNotAnothersCorrection(t *testing.T) {
	created := time.Unix(1000, 0)
	for _, c := range []struct {
		why   string
		moves []string // workload, source and target; the nth took n ms. "old" is an earlier db
		want  []int
	}{
		{"one other workload, however often", []string{"wide a b", "wide a b", "wide a b"}, nil},
		{"several tell of the hosts", []string{"x a b", "y a b", "x a b", "z a b", "z b a"}, []int{4, 3, 2}},
		{"its own move counts alone", []string{"db c d", "x a b", "y a b", "z a b"}, []int{1}},
		{"best between the same hosts", []string{"db a b", "db b a", "db a c"}, []int{2, 1}},
		{"an earlier workload of its name", []string{"old a b"}, nil},
	} {
		s := &record.State{Migrations: map[migration.ID]record.Migration{}, Workloads: map[string]record.Workload{"db": {Name: "db", Created: created}}}
		for i, text := range c.moves {
			words, at := strings.Fields(text), created
			if words[0] == "old" {
				words[0], at = "db", created.Add(-time.Hour)
			}
			s.Migrations[migration.ID(fmt.Sprint(i))] = record.Migration{
				Workload: words[0], Source: words[1], Target: words[2], Blackout: time.Duration(i+1) * time.Millisecond,
				Expected: workerapi.Expected{Own: time.Millisecond}, Transitions: []api.Transition{{Index: uint64(i), Time: at}},
			}
		}
		var got []int
		for _, p := range pastOf(s, "db", "a", "b") {
			got = append(got, int(p.Took.Milliseconds()))
		}
		if !slices.Equal(got, c.want) {
			t.Errorf("%s: moves %v count, want %v", c.why, got, c.want)
		}
	}
}
