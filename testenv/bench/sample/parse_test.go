package sample

import (
	"fmt"
	"math"
	"testing"

	"github.com/google/go-cmp/cmp"
)

func TestFiguresAreReadFromABenchmarksOutput(t *testing.T) {
	const results = "BenchmarkGap\n    gap_test.go:7: noise\nBenchmarkGap/300ms-2   \t      10\t 4000 ns/op\t   415.0 ms/gap\nPASS\n"
	printed := fmt.Sprintf("%s\nBenchmarkGap \t%s\n", Of("pause", "ms", 9, 1, math.NaN()), Of("pause", "ms", 2, 4))
	median, least, most := 3.0, 1.0, 9.0
	for output, want := range map[string][]Figure{
		"PASS\n":          nil,
		results:           {Of("Gap/300ms", "ns/op", 4000), Of("Gap/300ms", "ms/gap", 415)},
		printed + results: {{Name: "pause", Unit: "ms", N: 4, Median: &median, Min: &least, Max: &most, Samples: []float64{9, 1, 2, 4}}},
	} {
		if got, err := Parse(output); err != nil || !cmp.Equal(got, want) {
			t.Errorf("%q: %v, %s", output, err, cmp.Diff(want, got))
		}
	}
	if _, err := Parse(printed[:20]); err == nil {
		t.Error("half a figure was accepted")
	}
}
