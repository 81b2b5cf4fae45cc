package report

import (
	"encoding/xml"
	"errors"
	"flag"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"drover/testenv/bench/sample"
)

var update = flag.Bool("update", false, "make the committed report anew of its data")

// moves are runs of a case, with blackouts of that many milliseconds.
func moves(c Case, method string, blackouts ...Millis) (all []Run) {
	for _, ms := range blackouts {
		all = append(all, Run{Case: c, Method: method, Blackout: ms, Gap: ms + 10, Total: 10 * ms, Wire: 1 << 20, Memory: 1 << 20})
	}
	return all
}

const ours = "drover wp"

func redis(size int64, load float64, link string) Case {
	return Case{Program: "redis", Size: size, Load: load, Link: link}
}

func TestFiguresAreDerivedFromTheRuns(t *testing.T) {
	const gib = 1 << 30
	big, idle := redis(gib, 10_000, TenGigabit), redis(gib, 0, TenGigabit)
	const pause = "redis, 1 GiB, 10000 writes/s, 10 Gbit/s: pause"
	withRounds := func(c Case, rounds ...Round) []Run { return []Run{{Case: c, Method: ours, Rounds: rounds}} }
	for _, c := range []struct {
		name, want string
		runs       []Run
	}{
		{pause, "", nil},
		{pause, "", moves(big, "drover hash", 50)},
		{pause, "120 ms", moves(big, ours, 100, 120, 300)},
		{pause + ", by hand", "7.5 s", moves(big, Baseline, 7500)},
		{JVM + ", 10 Gbit/s: pause, post-copy", "fails", []Run{{Case: Case{Program: JVM, Link: TenGigabit}, Method: PostCopy, Failed: "lost"}}},
		{"growth", "30 ms", slices.Concat(moves(idle, ours, 50), moves(redis(3*gib, 0, TenGigabit), ours, 110))},
		{"prediction's error", "50 %", []Run{{Case: big, Method: ours, Blackout: 50, Predicted: 100}}},
		{"prediction's factor", "2", []Run{{Case: big, Method: ours, Blackout: 50, Predicted: 100}}},
		{"first round's bytes", "150 %", append(withRounds(idle, Round{Pages: 10, Wire: 300}), Run{Case: idle, Method: Baseline, Wire: 200})},
		{"later rounds", "50 %", withRounds(big, Round{Pages: 100, Wire: 1000}, Round{Pages: 10, Wire: 40}, Round{Final: true, Pages: 10, Wire: 60})},
		{"later rounds", "", withRounds(big, Round{Pages: 100, Wire: 1000}, Round{Final: true})},
		{"later rounds", "", withRounds(big, Round{Final: true, Pages: 100, Wire: 1000})},
		{"use of " + Gigabit, "50 %", withRounds(redis(gib, 0, Gigabit), Round{Pages: 100, Wire: 62_500_000, Took: 1000})},
		{"repeated pages", "0.78 %", withRounds(Case{Program: Repeated, Size: gib}, Round{Pages: 1 << 18, Wire: gib / 128})},
		{"first round's rate", "50 %", withRounds(redis(gib, 5_000, Unlimited), Round{Pages: 1 << 18, Took: 2000})},
		{Busy + ", unlimited: lost while copied", "25 %", []Run{{Case: Case{Program: Busy, Link: Unlimited}, Method: ours, OpsBefore: 100, OpsDuring: 75}}},
		{"worker's memory", "180 MiB", []Run{{Case: big, Method: ours, Memory: 200 << 20}}},
		{"resent", "65 MiB", append(moves(redis(gib, 0, Gigabit), ours, 100), Run{Case: redis(gib, 0, GigabitCut), Method: ours, Wire: 66 << 20})},
	} {
		d := Data{Best: ours, Runs: c.runs, Loop: gib, Links: []Link{{Name: Gigabit, Rate: 1e9, Carried: 1e9}}}
		if got := medianText(measurements{"m": d.measurement()}.figure("m/" + c.name)); got != c.want {
			t.Errorf("%s: %q, want %q", c.name, got, c.want)
		}
	}
}

func TestATableMarksMissesAndOmitsEmptyColumns(t *testing.T) {
	all := measurements{"m": {Command: "go test", Origin: Origin{Commit: "abc", Machine: "a laptop"}, Figures: []sample.Figure{
		sample.Of("pause", "ms", 90, 100, 1200), sample.Of("pause, slow", "ms", 2000), sample.Of("pause, fast", "ms", 200), sample.Of("kept", "%", 80),
	}}}
	got := all.table("fast,slow,absent",
		peerOver.set(2, row{label: "a", figure: "m/pause"}),
		peerTimes.set(0.4, row{label: "b", figure: "m/pause", reason: "why"}),
		atMost.set(100, row{label: "c", figure: "m/pause", byWorst: true}),
		atLeast.set(90, row{label: "d", figure: "m/kept"}),
		peerPlus.set(5, row{label: "e", figure: "m/kept"}),
		row{label: "f", figure: "m/absent"})
	const want = `| case | median | range | fast | slow | target |
|---|---|---|---|---|---|
| a | 100 ms | 90–1,200 ms | 200 ms | 2 s | ≤ peer ÷ 2 |
| b | 100 ms | 90–1,200 ms | 200 ms | 2 s | ≤ peer × 0.4, [**missed**](#why) |
| c | 100 ms | 90–1,200 ms | 200 ms | 2 s | worst ≤ 100 ms, **missed**, unexplained |
| d | 80 % | one run | | | ≥ 90 %, **missed**, unexplained |
| e | 80 % | one run | | | ≤ peer + 5 %, not measured |
| f | not measured | | | | |

    # commit abc on a laptop
    make bench-features ONLY=m`
	if diff := cmp.Diff(want, got); diff != "" {
		t.Error(diff)
	}
}

func TestAFailedMoveIsToldAndCountsForNothing(t *testing.T) {
	c := redis(1<<30, 10_000, TenGigabit)
	runs := append(moves(c, ours, 100), Run{Case: c, Method: ours, Failed: "the link broke\nlogs follow"})
	all := grouped(runs)
	if len(all) != 1 || all[0].of(blackout) != (spread{1, 100, 100, 100}) {
		t.Errorf("grouped: %+v", all)
	}
	text := page(Report{Data: Data{Runs: runs, Best: ours}})
	for _, want := range []string{"redis, 1 GiB, 10000 writes/s, 10 Gbit/s, drover wp: the link broke\n", "| 100 ms, or fails |"} {
		if !strings.Contains(text, want) {
			t.Errorf("the page does not say %q:\n%s", want, text)
		}
	}
}

func TestThePageTellsOfTheMachinesOwnKernelAndOfTheEmulatedOne(t *testing.T) {
	c := Case{Program: "dirtier", Size: 64 << 20, Load: 10, Link: Unlimited}
	here := Data{Command: "make bench-report", Best: ours, Runs: append(moves(c, ours, 100), moves(c, Baseline, 500)...)}
	there := Data{Command: "make bench-report-vm", Best: ours, Runs: append(append(moves(c, ours, 1000), moves(c, Phaul, 3000, 5000)...), moves(c, PreDumps, 500)...)}
	text := page(Report{Data: here, Emulated: &there})
	for _, want := range []string{
		"    make bench-report\n", "    make bench-report-vm\n", "| dirtier, 64 MiB | 1 s | one run | 500 ms | 4 s |\n",
	} {
		if !strings.Contains(text, want) {
			t.Errorf("the page does not say %q:\n%s", want, text)
		}
	}
	if alone := page(Report{Data: here}); strings.Contains(alone, "phaul") {
		t.Errorf("without a virtual machine's data the page tells of one:\n%s", alone)
	}
}

func TestAnEmulatedComparisonAloneHasItsPicture(t *testing.T) {
	var runs []Run
	for i, ms := range []Millis{400, 900} {
		runs = append(runs, moves(Case{Program: "dirtier", Size: 32 << 20 << i, Load: 10, Link: Unlimited}, PreDumps, ms)...)
	}
	if files := Render(Report{Emulated: &Data{Runs: runs}}); !strings.Contains(files["blackout-memory-vm.svg"], "<circle") {
		t.Errorf("made %v", files)
	}
}

func TestAComparisonMadeInPartsHasTheRunsOfAll(t *testing.T) {
	c := Case{Program: "dirtier", Size: 32 << 20, Load: 10, Link: Unlimited}
	part := func(command string, blackout Millis) Data {
		return Data{Command: command, Took: 1000, Machine: Machine{Load: float64(blackout)}, Runs: moves(c, ours, blackout)}
	}
	got := part("a", 100).And(part("b", 200)).And(part("a", 300))
	want := Data{Command: "a\nb", Took: 3000, Machine: Machine{Load: 300}, Runs: moves(c, ours, 100, 200, 300)}
	if !cmp.Equal(got, want) {
		t.Error(cmp.Diff(want, got))
	}
	if text := page(Report{Data: got}); !strings.Contains(text, "\n    a\n    b\n") {
		t.Errorf("the page does not have both commands:\n%s", text)
	}
}

func TestSpreads(t *testing.T) {
	for _, c := range []struct {
		figures []float64
		want    spread
	}{
		{nil, spread{}},
		{[]float64{7}, spread{1, 7, 7, 7}},
		{[]float64{9, 1, 5}, spread{3, 5, 1, 9}},
		{[]float64{4, 1, 2, 100}, spread{4, 3, 1, 100}},
	} {
		got := spreadOf(c.figures)
		if got != c.want {
			t.Errorf("%v: %+v", c.figures, got)
		}
	}
}

func TestFiguresHaveThreeDigits(t *testing.T) {
	for want, got := range map[string]string{
		"0.12": figure(0.1234), "1.23": figure(1.234), "12.3": figure(12.34), "123": figure(123.4), "12345": figure(12345), "10.0": figure(9.999),
		"-5.50": figure(-5.5), "3": figure(3), "1.50 GiB": bytesText(1.5 * (1 << 30)), "512 B": bytesText(512), "12 s": millisText(12_000),
		"250 ms": millisText(250), "57 µs": quantity(0.057, "ms"), "-766,600": number(-766600),
	} {
		if got != want {
			t.Errorf("%q, want %q", got, want)
		}
	}
}

func TestAPictureShowsEveryPointInsideItsFrame(t *testing.T) {
	var runs []Run
	for i, ms := range []Millis{40, 55, 4000} {
		runs = append(runs, moves(redis(64<<20<<(2*i), 10_000, TenGigabit), ours, ms, ms*2)...)
	}
	pictures := pictures(Data{Runs: runs})
	if len(pictures) != 2 { // blackout and bytes; there is no dirtier
		t.Fatalf("%d pictures", len(pictures))
	}
	for _, p := range pictures {
		circles := 0
		for d := xml.NewDecoder(strings.NewReader(p.svg())); ; {
			token, err := d.Token()
			if errors.Is(err, io.EOF) {
				break
			}
			if err != nil {
				t.Fatalf("%s: %v", p.file, err)
			}
			e, ok := token.(xml.StartElement)
			if !ok || e.Name.Local != "circle" {
				continue
			}
			circles++
			for _, a := range e.Attr {
				at, err := strconv.ParseFloat(a.Value, 64)
				outside := a.Name.Local == "cx" && (at < left || at > width-right) || a.Name.Local == "cy" && (at < top || at > height-below)
				if err == nil && outside {
					t.Errorf("%s: a point at %s=%s is outside", p.file, a.Name.Local, a.Value)
				}
			}
		}
		if circles != 3 {
			t.Errorf("%s has %d points, want 3", p.file, circles)
		}
	}
}

func TestAPictureWithOnePointIsNotMade(t *testing.T) {
	if p := pictures(Data{Runs: moves(redis(64<<20, 0, TenGigabit), ours, 40)}); len(p) > 0 {
		t.Errorf("made %d", len(p))
	}
}

func TestWhatIsWrittenIsReadAgainAndOldPicturesGo(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "benchmarks")
	d := Report{Data: Data{Best: ours, Date: time.Date(2026, 5, 4, 3, 2, 1, 0, time.UTC), Runs: append(moves(redis(1<<26, 0, TenGigabit), ours, 40), moves(redis(1<<30, 0, TenGigabit), ours, 60)...)}}
	d.Emulated = &Data{Best: ours, Runs: moves(Case{Program: "dirtier", Size: 1 << 25, Load: 1, Link: Unlimited}, Phaul, 900)}
	if err := Write(dir, d); err != nil {
		t.Fatal(err)
	}
	got, err := Read(dir)
	if err != nil || !cmp.Equal(got, d) {
		t.Errorf("read %s, %v", cmp.Diff(d, got), err)
	}
	d.Runs = nil
	if err := Write(dir, d); err != nil {
		t.Fatal(err)
	}
	if old, _ := filepath.Glob(filepath.Join(dir, "*.svg")); len(old) > 0 {
		t.Errorf("still there: %v", old)
	}
}

// The committed report is what its data says: whoever changes the words or the pictures writes it again.
func TestTheCommittedReportIsMadeOfItsData(t *testing.T) {
	const dir = "../../../docs/benchmarks"
	d, err := Read(dir)
	if err != nil {
		t.Fatal(err)
	}
	if *update {
		if err := Write(dir, d); err != nil {
			t.Fatal(err)
		}
	}
	for line := range strings.Lines(page(d)) {
		if strings.Contains(line, notMeasured) {
			t.Errorf("the JSON lacks a figure that page.md names: %s", line)
		}
	}
	for name, want := range Render(d) {
		got, err := os.ReadFile(filepath.Join(dir, name))
		if err != nil || string(got) != want {
			t.Errorf("%s is not made of the JSON beside it (%v): `go generate ./testenv/bench/report` makes it anew", name, err)
		}
	}
}

func TestEveryMoveIsTold(t *testing.T) {
	c := redis(1<<30, 10_000, TenGigabit)
	runs := []Run{
		{Case: c, Method: ours, Blackout: 110, Gap: 130, Predicted: 100, OpsBefore: 100, OpsFilling: 80},
		{Case: c, Method: ours, Blackout: 150, Gap: 250, Predicted: 200},
		{Case: c, Method: ours, Failed: "the link broke"},
		{Case: c, Method: ours, Blackout: 120, Gap: 140, Predicted: 120},
	}
	want := `redis, 1 GiB, 10000 writes/s, 10 Gbit/s, drover wp: 3, 1 failed moves
  blackout: median 120 ms, worst 150 ms of 3: 110 ms, 150 ms, 120 ms
  client gap: median 140 ms, worst 250 ms of 3: 130 ms, 250 ms, 140 ms
  prediction off by: median 10.0 %, worst 25 % of 3: 10.0 %, 25 %, 0 %
  slow-down while filled in: median 20.0 %, worst 20.0 % of 1: 20.0 %
`
	if diff := cmp.Diff(want, Moves(runs)); diff != "" {
		t.Error(diff)
	}
}
