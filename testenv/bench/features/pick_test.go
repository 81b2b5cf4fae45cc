package main

import (
	"regexp"
	"testing"
)

const printed = "BenchmarkGap\n    gap_test.go:7: a pause of   50 ms\n    logs.go:3: noise\n| redis | 78 ms |\n" +
	"BenchmarkGap/300ms-2   \t      10\t 4000 ns/op\t   415.0 ms/gap\t 420.0 ms/longest\nBenchmarkDigest-2 \t 9\t 1100 ns/op\nPASS\n"

func TestFiguresArePickedFromWhatATestPrints(t *testing.T) {
	for got, want := range map[string]string{
		lines(printed, regexp.MustCompile(`\d ms( \|)?$`)): "- a pause of 50 ms\n| redis | 78 ms |",
		metrics(printed):  "| case | measured |\n|---|---|\n| `Gap/300ms` | 415.0 ms/gap; 420.0 ms/longest |\n| `Digest` | 1100 ns/op |",
		metrics("PASS\n"): "",
	} {
		if got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
