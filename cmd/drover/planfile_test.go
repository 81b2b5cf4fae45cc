package main

import (
	"fmt"
	"io"
	"strings"
	"testing"

	"drover/cmd/drover/internal/render"
	"drover/coordinator/api"
	"drover/internal/errs"
)

// reading returns an app with that standard input, which writes its notes to said.
func reading(in string, said io.Writer) *app {
	return &app{in: strings.NewReader(in), Printer: &render.TextPrinter{Err: said}}
}

// planOf reads a plan as drover apply does.
func planOf(in string, said io.Writer) (api.PlanSpec, error) {
	a := reading(in, said)
	text, err := a.planText("-", "apply")
	if err != nil {
		return api.PlanSpec{}, err
	}
	return a.readPlan("-", text)
}

const oneMove = "migrations: [{workload: web, to: beta}]\n"

func TestACountInAPlanIsAWholeNumber(t *testing.T) {
	for text, want := range map[string]int{"2": 2, "2.0": 2, `" 3"`: 3, "0x10": 16, "09": 9, "010": 8, "2.5": 0, "0.5": 0, "2,5": 0, ".inf": 0} {
		var said strings.Builder
		p, err := planOf(oneMove+"parallel: "+text, &said)
		if p.Parallel != want || (err != nil) != (want == 0) || (said.Len() > 0) != (text == "010") {
			t.Errorf("parallel: %s is %d, %v; it says %q", text, p.Parallel, err, said.String())
		}
	}
}

func TestAPlanWithManyMistakesGetsAShortError(t *testing.T) {
	lines := func(n int, format string) string {
		var b strings.Builder
		for i := range n {
			b.WriteString(strings.ReplaceAll(format, "N", fmt.Sprint(i)) + "\n")
		}
		return b.String()
	}
	for text, want := range map[string]string{
		"migrations:\n" + lines(5000, "- {workload: wN, too: beta}"): "there is no key too; and 4990 more",
		lines(90_000, "kN: 1"): "90000 keys",
		"migrations:\n" + lines(1000, "- {"+strings.Repeat("to: a, ", 60)+"}"): "already defined",
		oneMove + "deadline: " + strings.Repeat("x", 100_000):                  "is not a duration",
	} {
		_, err := planOf(text, io.Discard)
		if err == nil {
			t.Fatalf("%.40q is taken", text)
		}
		if got := errs.Bounded(err); len(got.Error()) > 5000 || !strings.Contains(got.Error(), want) || errs.KindOf(got) != errs.Invalid {
			t.Errorf("%.40q: %d bytes, %.200s", text, len(got.Error()), got)
		}
	}
}
