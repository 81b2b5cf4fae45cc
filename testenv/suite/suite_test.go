package main

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"drover/internal/errs"
	"drover/testenv/built"
)

// module makes a module of the files, enters it and returns its packages.
func module(t *testing.T, files map[string]string) []goPackage {
	t.Helper()
	t.Chdir(t.TempDir())
	t.Setenv(built.DirEnv, t.TempDir())
	files["go.mod"] = "module drover\ngo 1.26\n"
	for name, text := range files {
		if err := os.MkdirAll(filepath.Dir(name), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(name, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	all, err := listPackages(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	return all
}

const head = "package p\nimport (\"os\"; \"testing\")\nvar _ = os.Exit\n"

// mixed has a test that passes, and one for each way of not passing that a test binary survives.
const mixed = head + `
func TestGood(t *testing.T)    { t.Log("said by the good one") }
func TestBad(t *testing.T)     { t.Run("part", func(t *testing.T) { t.Error("said by the bad one") }) }
func TestSkipped(t *testing.T) { t.SkipNow() }
func TestPartly(t *testing.T)  { t.Run("part", func(t *testing.T) { t.SkipNow() }) }
`

func TestUnitTestsThatDoNotPassFailTheStage(t *testing.T) {
	all := module(t, map[string]string{
		"mixed/p_test.go":  mixed,
		"broken/p_test.go": head + "func TestIt(t *testing.T) { noSuchFunction() }",
		"exits/p_test.go":  head + `func TestIt(t *testing.T) { t.Log("last words"); os.Exit(3) }`,
	})
	var out strings.Builder
	r := &results{out: &out}
	if err := runUnits(t.Context(), r, all, false); err != nil {
		t.Fatal(err)
	}
	for _, want := range []string{"mixed TestBad", "mixed TestSkipped", "mixed TestPartly/part", "broken", "exits"} {
		if !slices.ContainsFunc(r.failed, func(name string) bool { return strings.HasPrefix(name, want) }) {
			t.Errorf("%s is not among the failures %q", want, r.failed)
		}
	}
	for text, want := range map[string]bool{"said by the bad one": true, "noSuchFunction": true, "last words": true, "said by the good one": false} {
		if strings.Contains(out.String(), text) != want {
			t.Errorf("%q is printed: %t\n%s", text, !want, &out)
		}
	}
	if r.conclude("unit") == nil {
		t.Error("the stage has passed")
	}
}

func TestTheSummaryHasTheLastWordsBeforeTheLogs(t *testing.T) {
	steps := strings.Repeat("    a_test.go:1: a step\n"+strings.Repeat("        its output\n", 20), 20)
	logs := "    logs.go:3: --- alpha: the journal\n" + strings.Repeat("    logs.go:3: noise\n", 20)
	for output, want := range map[string]string{
		steps + "    a_test.go:2: the cause\n" + logs:                                "the cause",
		steps + "panic: the cause\n" + logs:                                          "the cause",
		steps + "panic: test timed out\n\n\n\n\tos/exec.go:1\n\ta_test.go:77 +0x1\n": "a_test.go:77",
		"p.go:3:1: undefined\n" + strings.Repeat("more\n", 50):                       "undefined",
	} {
		if got := cause(output); len(got) > causeLines || !strings.Contains(strings.Join(got, "\n"), want) {
			t.Errorf("the summary should have %q, and is %q", want, got)
		}
	}
}

func TestEachTestOnHostsRunsOnceAndMustPass(t *testing.T) {
	all, err := listTests(t.Context(), module(t, map[string]string{"mixed/p_test.go": mixed + "func TestLeaves(*testing.T) { os.Exit(0) }"}), 2)
	if err != nil {
		t.Fatal(err)
	}
	r := &results{out: &strings.Builder{}}
	each(t.Context(), all, 2, func(one hostTest) { one.run(t.Context(), r) })
	slices.Sort(r.failed)
	if want := []string{"mixed TestBad", "mixed TestLeaves", "mixed TestPartly", "mixed TestSkipped"}; r.passed != 1 || !slices.Equal(r.failed, want) {
		t.Errorf("%d passed and %q failed, want 1 and %q", r.passed, r.failed, want)
	}
}

func TestEveryTestIsInOneOfTheTwoStagesOnHosts(t *testing.T) {
	var all []hostTest
	for _, pkg := range []string{"some", "whole", "none"} {
		for _, name := range []string{"TestA", "TestB"} {
			all = append(all, hostTest{pkg: goPackage{ImportPath: "drover/" + pkg}, name: name})
		}
	}
	for listed, want := range map[bool][]string{
		true:  {"some TestB", "whole TestA", "whole TestB"},
		false: {"some TestA", "none TestA", "none TestB"},
	} {
		got, err := choose(all, map[string][]string{"some": {"TestB"}, "whole": nil}, listed)
		if err != nil || !slices.EqualFunc(got, want, func(one hostTest, name string) bool { return one.String() == name }) {
			t.Errorf("listed %t: %v, %v; want %q", listed, got, err, want)
		}
	}
	for _, outdated := range []map[string][]string{{"some": {"TestRenamed"}}, {"moved": nil}} {
		if _, err := choose(all, outdated, true); errs.KindOf(err) != errs.NotFound {
			t.Errorf("with the list %v: %v", outdated, err)
		}
	}
}

func TestAPackagesStageFollowsFromItsSource(t *testing.T) {
	all := module(t, map[string]string{
		"testenv/host/p.go":  "package host",
		"testenv/vm/p.go":    "package vm",
		"pure/p_test.go":     "package p",
		"starts/p_test.go":   "package p\nfunc f() { go f() }",
		"group/p_test.go":    "package p\nimport \"sync\"\nfunc f(g *sync.WaitGroup) { g.Go(nil) }",
		"hosted/p_test.go":   "package p\nimport _ \"drover/testenv/host\"\nfunc f() { go f() }",
		"emulated/p_test.go": "package p\nimport (_ \"drover/testenv/host\"; _ \"drover/testenv/vm\")",
	})
	for want, got := range map[string][]goPackage{
		"group pure starts": unitPackages(all), "group starts": concurrentPackages(all), "hosted": hostPackages(all),
	} {
		if !slices.EqualFunc(got, strings.Fields(want), func(p goPackage, name string) bool { return p.name() == name }) {
			t.Errorf("got %v, want %s", got, want)
		}
	}
}
