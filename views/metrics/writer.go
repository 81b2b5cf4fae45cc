package metrics

import (
	"bytes"
	"fmt"
	"strconv"
	"strings"
	"time"
)

// writer writes Prometheus' text format, one family after the other. Prometheus' client library would register its
// collectors at every start of the program, and the program also starts while a workload is frozen.
type writer struct{ bytes.Buffer }

// sample writes one value of a family. Labels come in pairs of name and value.
type sample func(value float64, labels ...string)

var labelEscapes = strings.NewReplacer(`\`, `\\`, `"`, `\"`, "\n", `\n`)

func (w *writer) gauge(name, help string) sample   { return w.family(name, "gauge", help) }
func (w *writer) counter(name, help string) sample { return w.family(name, "counter", help) }

func (w *writer) family(name, kind, help string) sample {
	fmt.Fprintf(w, "# HELP drover_%s %s\n# TYPE drover_%[1]s %[3]s\n", name, help, kind)
	return func(value float64, labels ...string) { w.line(name, value, labels...) }
}

func (w *writer) line(name string, value float64, labels ...string) {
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

func truth(b bool) float64 {
	if b {
		return 1
	}
	return 0
}

func timestamp(t time.Time) float64 { return float64(t.UnixMilli()) / 1000 }

// histogram counts durations.
type histogram struct {
	bounds     []float64 // in seconds
	within     []float64 // cumulative, by bound
	count, sum float64
}

func newHistogram(bounds ...float64) *histogram {
	return &histogram{bounds: bounds, within: make([]float64, len(bounds))}
}

func (h *histogram) observe(d time.Duration) {
	h.count++
	h.sum += d.Seconds()
	for i, bound := range h.bounds {
		h.within[i] += truth(d.Seconds() <= bound)
	}
}

func (w *writer) histogram(name, help string, h *histogram) {
	w.family(name, "histogram", help)
	for i, bound := range h.bounds {
		w.line(name+"_bucket", h.within[i], "le", number(bound))
	}
	w.line(name+"_bucket", h.count, "le", "+Inf")
	w.line(name+"_sum", h.sum)
	w.line(name+"_count", h.count)
}

// table writes gauges that have one sample for each row.
type table[R any] struct {
	w      *writer
	rows   []R
	labels func(R) []string
}

func (t table[R]) gauge(name, help string, value func(R) float64) {
	put := t.w.gauge(name, help)
	for _, r := range t.rows {
		put(value(r), t.labels(r)...)
	}
}

// where returns the table with only some of its rows.
func (t table[R]) where(keep func(R) bool) table[R] {
	kept := table[R]{w: t.w, labels: t.labels}
	for _, r := range t.rows {
		if keep(r) {
			kept.rows = append(kept.rows, r)
		}
	}
	return kept
}
