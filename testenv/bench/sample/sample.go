// Package sample carries figures from a benchmark to docs/benchmarks. A benchmark calls Print or Times, which write a line
// of JSON, and the command features reads its output with Parse.
package sample

import (
	"encoding/json"
	"fmt"
	"math"
	"slices"
	"time"
)

// marker precedes a figure in a benchmark's output.
const marker = "figure: "

// Figure is one measured quantity. Fields that were not recorded are empty.
type Figure struct {
	Name    string    `json:"name"`
	Median  *float64  `json:"median,omitempty"`
	Unit    string    `json:"unit,omitempty"`
	Min     *float64  `json:"min,omitempty"`
	Max     *float64  `json:"max,omitempty"`
	N       int       `json:"n,omitempty"`      // the number of samples
	Failed  int       `json:"failed,omitempty"` // attempts that gave no sample
	Samples []float64 `json:"samples,omitempty"`
}

// Of summarises the finite values, rounded to four decimals. The median of an even number is the mean of the middle two.
func Of(name, unit string, values ...float64) Figure {
	f := Figure{Name: name, Unit: unit}
	round := func(v float64) float64 { return math.Round(v*1e4) / 1e4 }
	for _, v := range values {
		if !math.IsNaN(v) && !math.IsInf(v, 0) {
			f.Samples = append(f.Samples, round(v))
		}
	}
	sorted := slices.Sorted(slices.Values(f.Samples))
	if f.N = len(sorted); f.N > 0 {
		median := round((sorted[(f.N-1)/2] + sorted[f.N/2]) / 2)
		f.Median = &median
	}
	if f.N > 1 {
		f.Min, f.Max = &sorted[0], &sorted[f.N-1]
	}
	return f
}

// String returns the line that Parse reads.
func (f Figure) String() string {
	raw, _ := json.Marshal(f) // Of admits only finite numbers
	return marker + string(raw)
}

// Print reports samples of a figure on standard output. Calls with the same name add to one figure.
func Print[T ~int | ~int32 | ~int64 | ~uint64 | ~float64](name, unit string, values ...T) {
	var all []float64
	for _, v := range values {
		all = append(all, float64(v))
	}
	fmt.Println(Of(name, unit, all...))
}

// Times prints durations as a figure in milliseconds.
func Times(name string, took ...time.Duration) {
	var ms []float64
	for _, d := range took {
		ms = append(ms, d.Seconds()*1000)
	}
	Print(name, "ms", ms...)
}
