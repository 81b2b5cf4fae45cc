package sample

import (
	"encoding/json"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// Parse returns the figures that were printed in the output of `go test -v`. If there are none, it returns Go's own
// benchmark results, so that a micro-benchmark need not know this package.
func Parse(output string) (all []Figure, err error) {
	for line := range strings.Lines(output) {
		_, rest, found := strings.Cut(line, marker+"{")
		if !found {
			continue
		}
		var f Figure
		if err := json.Unmarshal([]byte("{"+rest), &f); err != nil {
			return nil, fmt.Errorf("read the figure in %q: %w", line, err)
		}
		i := slices.IndexFunc(all, func(other Figure) bool { return other.Name == f.Name })
		if i < 0 {
			all = append(all, f)
			continue
		}
		both := Of(f.Name, f.Unit, slices.Concat(all[i].Samples, f.Samples)...)
		both.Failed = all[i].Failed + f.Failed
		all[i] = both
	}
	if all == nil {
		return metrics(output), nil
	}
	return all, nil
}

var benchmarkLine = regexp.MustCompile(`(?m)^\s*Benchmark(\S+?)(?:-\d+)?[ \t]+\d+\t(.+)$`)

// metrics returns a figure for each value in Go's benchmark format. Those of one benchmark differ in their units.
func metrics(output string) (all []Figure) {
	for _, m := range benchmarkLine.FindAllStringSubmatch(output, -1) {
		for metric := range strings.SplitSeq(m[2], "\t") {
			number, unit, _ := strings.Cut(strings.TrimSpace(metric), " ")
			if v, err := strconv.ParseFloat(number, 64); err == nil {
				all = append(all, Of(m[1], unit, v))
			}
		}
	}
	return all
}
