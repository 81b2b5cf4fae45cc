package main

import (
	"fmt"
	"slices"
	"testing"
)

func TestEveryConcurrentUnitTestMeetsTheRaceDetectorWithinFourTurns(t *testing.T) {
	packages, _, _ := project(t)
	all, err := raceUnits(packages)
	if err != nil {
		t.Fatal(err)
	}
	runs := map[string]int{}
	for number := 7; number < 7+4; number++ {
		for _, u := range (turn{number: number}).races(all) {
			for _, name := range u.tests {
				runs[u.pkg.name()+" "+name]++
			}
		}
	}
	slow := slices.Clone(slowWithRace)
	for _, p := range concurrentPackages(packages) {
		tests, err := p.tests()
		if err != nil {
			t.Fatal(err)
		}
		for _, one := range tests {
			want := 1
			if slices.Contains(slowWithRace, one.name) {
				want, slow = 0, filter(slow, func(name string) bool { return name != one.name })
			}
			if runs[one.String()] != want {
				t.Errorf("%s runs %d times", one, runs[one.String()])
			}
		}
	}
	if len(slow) > 0 {
		t.Errorf("no such tests: %q", slow)
	}
}

func TestTheRaceDetectorSeesTheNewestChangesFirst(t *testing.T) {
	now := turn{number: 1}
	var all []raceUnit
	var older []string
	for i := 0; len(all) < 2*changedUnits; i++ {
		if u := (raceUnit{path: fmt.Sprintf("large/%d_test.go", i)}); u.share() != 1 {
			all, older = append(all, u), append(older, fmt.Sprintf("large/%d.go", i))
		}
	}
	all = append(all, raceUnit{path: "small"})
	now.changes = [][]string{{"small/any.go", "large/untested.go"}, older}
	got := now.races(all)
	if all[len(all)-1].share() == 1 || len(got) != changedUnits || got[0].path != "small" || got[1].path != all[0].path {
		t.Errorf("the changes choose %+v", got)
	}
}
