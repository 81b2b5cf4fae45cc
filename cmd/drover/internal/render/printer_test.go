package render

import (
	"bytes"
	"io"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"drover/coordinator/api"
	"drover/internal/errs"
	"drover/internal/model/migration"
	"drover/internal/model/reason"
	workerapi "drover/worker/api"
)

// drawn is something under way with a block of its own making.
type drawn []string

func (d drawn) WriteText(io.Writer) {}
func (d drawn) stage() string       { return d[0] }
func (d drawn) line() string        { return strings.Join(d, " ") }
func (d drawn) block() []string     { return append([]string{}, d...) }

func TestATerminalIsRedrawnInPlace(t *testing.T) {
	var out, errOut bytes.Buffer
	p := &TextPrinter{Out: &out, Err: &errOut, Terminal: true, Width: func() int { return 10 }}
	show := func(d drawn) {
		if err := p.Update(d); err != nil {
			t.Error(err)
		}
	}
	show(drawn{"one", "two"})
	show(drawn{"three", "much longer than the terminal", "five"})
	p.Question("sure? ")
	show(drawn{"not shown while a question is open"})
	p.Answered()
	show(drawn{"six"})
	want := "one\ntwo\n" + "\x1b[2A\r\x1b[J" + "three\nmuch long\nfive\n" + "six\n"
	if diff := cmp.Diff(want, out.String()); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
	if errOut.String() != "sure? " {
		t.Errorf("asked %q", errOut.String())
	}
}

func TestWithoutATerminalEachStageIsSaidOnce(t *testing.T) {
	var out bytes.Buffer
	p := &TextPrinter{Out: &out, Err: &out}
	for _, d := range []drawn{{"copying", "1"}, {"copying", "2"}, {"copying", "3"}, {"frozen", "4"}, {"frozen", "5"}} {
		if err := p.Update(d); err != nil {
			t.Error(err)
		}
	}
	if diff := cmp.Diff("copying 1\nfrozen 4\n", out.String()); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
}

func TestProgressSaysOnlyWhatIsKnown(t *testing.T) {
	m := api.Migration{Workload: "web", Source: "alpha", Target: "beta", Phase: migration.Admitted, Options: workerapi.MoveOptions{MaxRounds: 8}}
	if line := MigrationProgress(m).line(); !strings.HasSuffix(line, "  web  preparing") {
		t.Errorf("got %q", line)
	}
	block := strings.Join(MigrationProgress(m).block(), "\n")
	for _, say := range []string{"web  alpha → beta  preparing", "copying has not begun", "pause not predicted yet"} {
		if !strings.Contains(block, say) {
			t.Errorf("%q is not in\n%s", say, block)
		}
	}
	m.Progress = workerapi.Progress{Round: 2, PagesTotal: 200, PagesLeft: 50}
	if block := strings.Join(MigrationProgress(m).block(), "\n"); !strings.Contains(block, "round 2 of at most 8") || !strings.Contains(block, progressBar(150, 200, 24)) {
		t.Errorf("got\n%s", block)
	}
	m.Progress.Round = 9
	if block := strings.Join(MigrationProgress(m).block(), "\n"); !strings.Contains(block, "round 9") || strings.Contains(block, "at most 8") {
		t.Errorf("past the limit, got\n%s", block)
	}
	m.Progress.Waits.Code = reason.WaitsForQuiet
	for _, text := range []string{strings.Join(MigrationProgress(m).block(), "\n"), MigrationProgress(m).line()} {
		if !strings.Contains(text, "waiting for a quiet moment") {
			t.Errorf("while it waits, got\n%s", text)
		}
	}
	m.Progress.Waits = reason.New(reason.WaitsForJob, "waiting for import.timer")
	for _, text := range []string{strings.Join(MigrationProgress(m).block(), "\n"), MigrationProgress(m).line()} {
		if !strings.Contains(text, "import.timer") {
			t.Errorf("while it waits for a job, got\n%s", text)
		}
	}
}

func TestErrorsAreOneLineAndANextStep(t *testing.T) {
	var out bytes.Buffer
	(&TextPrinter{Err: &out}).Fail(errs.New(errs.Failed, "first\nsecond").WithNext("do\nthat"))
	if diff := cmp.Diff("drover: first; second\n  → do; that\n", out.String()); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
	out.Reset()
	(&JSONPrinter{Err: &out}).Fail(errs.New(errs.Refused, "no"))
	if diff := cmp.Diff(`{"error":"no","kind":"refused","code":5}`+"\n", out.String()); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
}

func TestFiguresForPeople(t *testing.T) {
	for got, want := range map[string]string{
		BytesOf(int64(0)): "0 B", BytesOf(int64(999)): "999 B", BytesOf(int64(1500)): "1.5 kB", BytesOf(uint64(123456789)): "123 MB",
		count(0): "0", count(999): "999", count(1000): "1,000", count(12345678): "12,345,678",
		Span(1234 * time.Microsecond): "1ms", Span(1234 * time.Millisecond): "1.2s", Span(90*time.Second + time.Millisecond): "1m30s",
		quoted([]string{"a", "b c", "it's", ""}): `a 'b c' 'it'\''s' ''`,
		progressBar(0, 0, 4):                     "[····]", progressBar(1, 2, 4): "[██··]", progressBar(9, 2, 4): "[████]",
	} {
		if got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

func TestAPlansNextRunIsShownInTheZoneOfItsSchedule(t *testing.T) {
	p := api.Plan{Spec: api.PlanSpec{Cron: "30 2 * * * Europe/Berlin"}, NextRun: time.Date(2030, 7, 1, 0, 30, 0, 0, time.UTC)}
	if got := nextRun(p); got != "2030-07-01 02:30:00 CEST (00:30:00 UTC)" {
		t.Error(got)
	}
}
