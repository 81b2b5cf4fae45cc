package main

import (
	"regexp"
	"testing"
)

const printed = "BenchmarkGap\n    gap_test.go:7: a pause of   50.123456ms\n12:00:01 noise\n| redis | 78 ms |\n" +
	"    BenchmarkGap/300ms-2   \t      10\t 4000 ns/op\t   415.0 ms/gap\t 420.0 ms/longest\nBenchmarkDigest-2 \t 9\t 1104 ns/op\nPASS\n"

func TestFiguresArePickedFromWhatATestPrints(t *testing.T) {
	re := regexp.MustCompile
	for got, want := range map[string]string{
		lines(printed, re(`\dms$|^\||^noise`)):   "- a pause of 50.1ms\n- noise\n| redis | 78 ms |",
		lines(printed, re(`^\| (\w+) \| (\d+)`)): "- redis: 78",
		metrics(printed, re(`ms/|^Digest`)):      "| case | measured |\n|---|---|\n| `Gap/300ms` | 415.0 ms/gap; 420.0 ms/longest |\n| `Digest` | 1.1µs |",
		metrics(printed, re(`GB/s`)):             "",
	} {
		if got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
