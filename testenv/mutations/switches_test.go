package mutations

import (
	"bytes"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"drover/testenv/testseed"
	"drover/testenv/year/script"
)

// switched is an old fault that shares one build of drover with the others. Its edits say FAULT for the condition that
// it is on, and change nothing while it is off.
type switched struct {
	name  string
	edits []edit
	drawing
	// breaks matches what the year must say, from the rule's number on.
	breaks string
}

// drawing is a short year with only the workloads of cast. like matches its steps, and has ^ before each event's name.
// If order names an operator, the steps are the orders of a rush.
type drawing struct {
	cast, like string
	steps      int
	// order matches the script, with ; for the end of a line. It chooses the seed, whatever the tables are by now.
	order    string
	patience string // a quarter of it is how long a broken rule must last
}

// flags returns the year's flags for the first seed that fits and begins under the present release.
func (d drawing) flags(t *testing.T) []string {
	var names []string
	for _, e := range script.Events {
		if strings.Contains(d.like, "^"+e.Name) {
			names = append(names, e.Name)
		}
	}
	events, order := strings.Join(names, "|"), regexp.MustCompile(d.order)
	among := script.Among{Events: regexp.MustCompile("^(" + events + ")$"), Cast: d.cast, Like: regexp.MustCompile(d.like)}
	among.Rush = slices.ContainsFunc(script.Operators, func(name string) bool { return strings.Contains(d.order, "by "+name) })
	for seed := uint64(1); seed < 2000; seed += 2 {
		if order.MatchString(strings.ReplaceAll(script.Draw(seed, d.steps, script.Pairs{}, among).String(), "\n", ";")) {
			return []string{
				"-cast", d.cast, "-events", events, "-like", d.like, "-seed", fmt.Sprint(seed), "-steps", fmt.Sprint(d.steps),
				"-patience", d.patience, fmt.Sprint("-rush=", among.Rush),
			}
		}
	}
	t.Fatalf("no seed draws %s", d.order)
	return nil
}

func TestTheSwitchedFaultsAreOfFilesAsTheyAreAndCanBeDrawn(t *testing.T) {
	if _, err := allSwitched().broken(); err != nil {
		t.Error(err)
	}
	for _, f := range switchedFaults {
		t.Log(f.name, f.flags(t))
	}
}

// TestTheYearFindsOldFaultsAndPassesWithoutThem plays each drawing twice, with the same program but for the switch.
func TestTheYearFindsOldFaultsAndPassesWithoutThem(t *testing.T) {
	if !*year {
		t.Log("the old faults themselves are tried by `make soak JOB=year-faults`")
		return
	}
	dir := t.TempDir()
	drover := buildSwitched(t, dir)
	goIn(t, "build", "-ldflags", "-w", "-o", dir, "./testenv/victims/ledger")
	goIn(t, "test", "-c", "-vet", "off", "-ldflags", "-w", "-o", dir, "./testenv/year")
	for _, f := range testseed.Part(t, switchedFaults) {
		i := slices.IndexFunc(switchedFaults, func(other switched) bool { return other.name == f.name })
		if ok, err := regexp.MatchString(*only, f.name); err != nil || !ok {
			continue
		}
		t.Run("with "+f.name, func(t *testing.T) {
			t.Parallel()
			said, _ := playYear(t, dir, bytes.Replace(drover, switchAt(0), switchAt(i+1), 1), f.drawing)
			broken := regexp.MustCompile(`rule \d+ is broken: .*`).FindString(said)
			if !regexp.MustCompile("^rule " + strings.Replace(f.breaks, ": ", " is broken: ", 1)).MatchString(broken) {
				t.Fatalf("it does not break rule %s\n%s", f.breaks, said)
			}
			t.Log(broken)
		})
		t.Run("without "+f.name, func(t *testing.T) {
			t.Parallel()
			if said, err := playYear(t, dir, drover, f.drawing); err != nil {
				t.Errorf("%v:\n%s", err, said)
			}
		})
	}
}

// switchAt returns the text in the program that turns on the nth fault, or none for 0.
func switchAt(n int) []byte { return fmt.Appendf(nil, "old fault number %03d", n) }

// switchPackage exists only in the overlay.
const (
	switchPackage = "internal/oldfault"
	switchSource  = `package oldfault

import "fmt"

var Chosen = %q

func On(n int) bool { return Chosen == fmt.Sprintf("old fault number %%03d", n) }
`
)

// allSwitched returns the edits of all faults, each under its own condition.
func allSwitched() (b breakage) {
	for i, f := range switchedFaults {
		for _, e := range f.edits {
			b.edits = append(b.edits, edit{e.file, e.from, strings.ReplaceAll(e.to, "FAULT", fmt.Sprintf("oldfault.On(%d)", i+1))})
			clause := "package " + filepath.Base(filepath.Dir(e.file)) + "\n"
			if filepath.Dir(e.file) == "cmd/drover" {
				clause = "package main\n"
			}
			if imports := (edit{e.file, clause, clause + `import "drover/` + switchPackage + `"` + "\n"}); !slices.Contains(b.edits, imports) {
				b.edits = append(b.edits, imports)
			}
		}
	}
	return b
}

// buildSwitched returns a drover that has all faults, and none of them on.
func buildSwitched(t *testing.T, dir string) []byte {
	files, err := allSwitched().broken()
	if err != nil {
		t.Fatal(err)
	}
	files[switchPackage+"/oldfault.go"] = fmt.Sprintf(switchSource, switchAt(0))
	overlay, err := writeOverlay(dir, files)
	if err != nil {
		t.Fatal(err)
	}
	goIn(t, "build", "-overlay", overlay, "-ldflags", "-w", "-o", dir, "./cmd/drover")
	program, err := os.ReadFile(filepath.Join(dir, "drover"))
	if n := bytes.Count(program, switchAt(0)); n != 1 {
		t.Fatalf("drover has %d switches: %v", n, err)
	}
	return program
}

// goIn runs a go command in the module's root, for the test hosts.
func goIn(t *testing.T, args ...string) {
	cmd := exec.CommandContext(t.Context(), "go", args...)
	cmd.Dir, cmd.Env = root, append(os.Environ(), "CGO_ENABLED=0", "GOFLAGS=-trimpath")
	if said, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("go %s: %v\n%s", args[0], err, said)
	}
}

// playYear runs the year that was built into dir, with that drover. It returns the output, and the trace of a pass.
func playYear(t *testing.T, dir string, drover []byte, d drawing) (string, error) {
	programs, kept := t.TempDir(), t.TempDir()
	if err := os.WriteFile(filepath.Join(programs, "drover"), drover, 0o700); err != nil {
		t.Fatal(err)
	}
	if err := os.Link(filepath.Join(dir, "ledger"), filepath.Join(programs, "ledger")); err != nil {
		t.Fatal(err)
	}
	cmd := exec.CommandContext(t.Context(), filepath.Join(dir, "year.test"), append(d.flags(t), "-keep", kept, "-test.run", "AYear")...)
	cmd.Dir, cmd.Env = filepath.Join(root, "testenv/year"), append(os.Environ(), "DROVER_PROGRAMS="+programs, testseed.PartEnv+"=")
	said, err := cmd.CombinedOutput()
	traces, _ := filepath.Glob(filepath.Join(kept, "*.trace"))
	for _, path := range traces {
		trace, _ := os.ReadFile(path)
		said = append(said, trace...)
	}
	return string(said), err
}
