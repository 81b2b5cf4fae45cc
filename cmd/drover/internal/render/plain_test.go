package render

import (
	"bytes"
	"io"
	"strings"
	"testing"

	"drover/coordinator/api"
	"drover/internal/errs"
	workerapi "drover/worker/api"
)

const (
	evil     = "/data/\x1b]52;c;cm0K\x07\x1b[2J\x1b[HGO\u202e\u009b1m\xff"
	harmless = `/data/\x1b]52;c;cm0K\x07\x1b[2J\x1b[HGO\u202e\x9b1m\xff`
)

func TestTextOfTreesAndHostsDoesNotSteerTheTerminal(t *testing.T) {
	var out bytes.Buffer
	p := &TextPrinter{Out: &out, Err: &out, Terminal: true, Width: func() int { return 1000 }}
	for what, print := range map[string]func(){
		"an answer": func() {
			_ = p.Show(Doctor(api.DoctorReport{Findings: []workerapi.Finding{{Verdict: "NO-GO", Check: "files", Detail: evil}}}))
		},
		"an error":             func() { p.Fail(errs.New(errs.Refused, "%s", evil)) },
		"an error's next step": func() { p.Fail(errs.New(errs.Refused, "no").WithNext("%s", evil)) },
		"a note":               func() { p.Say("%s", evil) },
		"a question":           func() { p.Question(evil); p.Answered() },
		"progress":             func() { _ = p.Update(stagedText(evil)); p.settle() },
	} {
		out.Reset()
		print()
		if got := out.String(); !strings.Contains(got, harmless) || strings.ContainsAny(got, "\x1b\x07\u202e\u009b") {
			t.Errorf("%s: %q", what, got)
		}
	}
}

// stagedText is progress that is only a text.
type stagedText string

func (s stagedText) WriteText(io.Writer) {}
func (s stagedText) stage() string       { return string(s) }
func (s stagedText) line() string        { return string(s) }
func (s stagedText) block() []string     { return []string{string(s)} }

func TestATreesOutputKeepsItsColoursOnly(t *testing.T) {
	const said, shown = "\x1b[1;31mred\x1b[0m \x1b[2J\x1b]0;title\x07 grün\r\nend\x1b[3", "\x1b[1;31mred\x1b[0m \\x1b[2J\\x1b]0;title\\x07 grün\nend\\x1b[3"
	for size := 1; size <= len(said); size++ {
		var out bytes.Buffer
		w := &OutputWriter{To: &out}
		for rest := []byte(said); len(rest) > 0; rest = rest[min(size, len(rest)):] {
			if _, err := w.Write(rest[:min(size, len(rest))]); err != nil {
				t.Fatal(err)
			}
		}
		if err := w.Flush(); err != nil || out.String() != shown {
			t.Errorf("in pieces of %d: %q, %v", size, out.String(), err)
		}
	}
}
