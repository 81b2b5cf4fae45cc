package main

import (
	"testing"
	"time"

	workerapi "drover/worker/api"
)

func TestASetComesFromTheBucketAtAnInstantThatAllMembersHave(t *testing.T) {
	point := func(name, with string, second int64) workerapi.OffsitePoint {
		return workerapi.OffsitePoint{Point: workerapi.Point{Workload: name, With: []string{with}, Time: time.Unix(second, 0)}}
	}
	all := []workerapi.OffsitePoint{point("app", "db", 3), point("db", "app", 2), point("db", "app", 1), point("app", "db", 1)}
	if members, at := wholeInstant(all); len(members) != 2 || at.Unix() != 1 {
		t.Errorf("it takes %v at %v", members, at)
	}
	for _, points := range [][]workerapi.OffsitePoint{all[:2], all[2:]} {
		if members, _ := wholeInstant(points); members != nil {
			t.Errorf("it chooses among %v", points)
		}
	}
}
