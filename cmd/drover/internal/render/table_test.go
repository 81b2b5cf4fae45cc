package render

import (
	"slices"
	"strings"
	"testing"

	"github.com/rivo/uniseg"
	"pgregory.net/rapid"

	"drover/testenv/testseed/property"
	workerapi "drover/worker/api"
)

func shownAt(width int, v View) string {
	var out strings.Builder
	_ = (&TextPrinter{Out: &out, Terminal: true, Width: func() int { return width }}).Show(v)
	return out.String()
}

func TestATableFitsItsTerminalAndLosesNothing(t *testing.T) {
	property.Check(t, func(t *rapid.T) {
		cell := rapid.StringOfN(rapid.RuneFrom([]rune("01 界")), 0, 90, -1)
		rows := rapid.SliceOfN(rapid.SliceOfN(cell, 1, 4), 1, 3).Draw(t, "rows")
		width := rapid.IntRange(8, 200).Draw(t, "width")
		var out strings.Builder
		Table(screen{to: &out, width: width}, "A B C D", rows)
		for line := range strings.Lines(out.String()) {
			if uniseg.StringWidth(line) > width {
				t.Fatalf("too wide: %q", line)
			}
		}
		content := func(s string) string {
			return string(slices.DeleteFunc([]rune(s), func(r rune) bool { return !strings.ContainsRune("01界", r) }))
		}
		if content(out.String()) != content(strings.Join(slices.Concat(rows...), "")) {
			t.Fatalf("it has changed the cells:\n%s", &out)
		}
	})
}

func TestTheDoctorSaysWhatMattersFirst(t *testing.T) {
	report := Doctor{Verdict: "NO-GO", Workload: "web", Source: "alpha", Target: "beta", Findings: []workerapi.Finding{
		{Verdict: "GO", Check: "cpu", Host: "alpha", Detail: "fine"},
		{Verdict: "GO", Check: "cpu", Host: "beta", Detail: "fine"},
		{Verdict: "GO", Check: "ports", Host: "alpha", Detail: "fine"},
		{Verdict: "GO", Grade: workerapi.Warning, Check: "users", Host: "beta", Detail: "differ"},
		{Verdict: "NO-GO", Check: "ports", Host: "beta", Detail: "port 80 is taken by a program with a long name", Mend: "stop it"},
	}}
	const want = `VERDICT  CHECK  HOST  FINDING
NO-GO    ports  beta  port 80 is taken by a program with a
                      long name
                      → stop it
WARNING  users  beta  differ

passed: cpu (--verbose has the details)
NO-GO: web from alpha to beta
`
	if got := shownAt(60, report); got != want {
		t.Errorf("got:\n%s", got)
	}
}
