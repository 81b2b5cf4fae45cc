package repository

import (
	"fmt"
	"slices"
	"testing"
	"time"
)

func TestASampleIsBoundedAndPassesNoObjectOver(t *testing.T) {
	now := time.Now()
	var all []candidate
	for i := range 100 {
		all = append(all, candidate{Object: Object{Name: fmt.Sprint(i), Written: now.Add(time.Duration(i)), Archived: i == 77}, last: now})
	}
	tried := map[string]bool{}
	for round := range 10 {
		sample, rest := sampleOf(all, 10)
		has := func(name string) bool {
			return slices.ContainsFunc(sample, func(c candidate) bool { return c.Name == name })
		}
		if len(sample) != 12 || len(rest) != 88 || !has("0") || !has("77") {
			t.Fatalf("round %d tries %v", round, sample)
		}
		for i := range sample {
			sample[i].last, tried[sample[i].Name] = now.Add(time.Duration(round+1)), true
		}
		all = slices.Concat(sample, rest)
	}
	if len(tried) != len(all) {
		t.Errorf("only %d were tried", len(tried))
	}
}
