// Package promtext writes Prometheus' text format. Start with Writer.
//
// Prometheus' client library would register its collectors at every start of the program, and the program also starts
// while a workload is frozen.
package promtext

import (
	"bytes"
	"fmt"
	"strconv"
	"strings"
	"time"
)

// Writer writes one family after the other. Each name gets the prefix drover_.
type Writer struct{ bytes.Buffer }

// Sample writes one value of a family. Labels come in pairs of name and value.
type Sample func(value float64, labels ...string)

var labelEscapes = strings.NewReplacer(`\`, `\\`, `"`, `\"`, "\n", `\n`)

// Gauge begins a family of gauges.
func (w *Writer) Gauge(name, help string) Sample { return w.family(name, "gauge", help) }

// Counter begins a family of counters.
func (w *Writer) Counter(name, help string) Sample { return w.family(name, "counter", help) }

func (w *Writer) family(name, kind, help string) Sample {
	fmt.Fprintf(w, "# HELP drover_%s %s\n# TYPE drover_%[1]s %[3]s\n", name, help, kind)
	return func(value float64, labels ...string) { w.line(name, value, labels...) }
}

func (w *Writer) line(name string, value float64, labels ...string) {
	var pairs []string
	for i := 0; i < len(labels); i += 2 {
		pairs = append(pairs, labels[i]+`="`+labelEscapes.Replace(labels[i+1])+`"`)
	}
	if len(pairs) > 0 {
		name += "{" + strings.Join(pairs, ",") + "}"
	}
	fmt.Fprintf(w, "drover_%s %s\n", name, number(value))
}

func number(v float64) string { return strconv.FormatFloat(v, 'f', -1, 64) }

// Histogram counts durations.
type Histogram struct {
	bounds     []float64 // in seconds
	within     []float64 // cumulative, by bound
	count, sum float64
}

// NewHistogram returns one with these upper bounds, in seconds.
func NewHistogram(bounds ...float64) *Histogram {
	return &Histogram{bounds: bounds, within: make([]float64, len(bounds))}
}

// Observe counts a duration.
func (h *Histogram) Observe(d time.Duration) {
	h.count++
	h.sum += d.Seconds()
	for i, bound := range h.bounds {
		if d.Seconds() <= bound {
			h.within[i]++
		}
	}
}

// Histogram writes a histogram as a family.
func (w *Writer) Histogram(name, help string, h *Histogram) {
	w.family(name, "histogram", help)
	for i, bound := range h.bounds {
		w.line(name+"_bucket", h.within[i], "le", number(bound))
	}
	w.line(name+"_bucket", h.count, "le", "+Inf")
	w.line(name+"_sum", h.sum)
	w.line(name+"_count", h.count)
}
