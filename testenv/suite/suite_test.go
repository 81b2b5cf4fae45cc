package main

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"drover/internal/errs"
	"drover/testenv/built"
)

// module makes a module of the files, enters it and returns its packages.
func module(t *testing.T, files map[string]string) []goPackage {
	t.Helper()
	t.Chdir(t.TempDir())
	t.Setenv(built.DirEnv, t.TempDir())
	files["go.mod"] = "module drover\ngo 1.27\n"
	for name, text := range files {
		write(t, name, text)
	}
	all, err := listPackages(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	return all
}

func write(t *testing.T, name, text string) {
	t.Helper()
	if err := errors.Join(os.MkdirAll(filepath.Dir(name), 0o755), os.WriteFile(name, []byte(text), 0o600)); err != nil {
		t.Fatal(err)
	}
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
	all, err := module(t, map[string]string{"mixed/p_test.go": mixed + "func TestLeaves(*testing.T) { os.Exit(0) }\nfunc Testimony() {}"})[0].tests()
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

func TestOnlyATestThatDiedOfSIGINTWaitsForTheInterrupt(t *testing.T) {
	for signal, waits := range map[syscall.Signal]bool{syscall.SIGINT: true, syscall.SIGKILL: false} {
		synctest.Test(t, func(t *testing.T) {
			ctx, cancel := context.WithTimeout(t.Context(), time.Millisecond)
			defer cancel()
			if awaitInterrupt(ctx, syscall.WaitStatus(signal)); (ctx.Err() != nil) != waits {
				t.Errorf("after signal %d the context says %v", signal, ctx.Err())
			}
		})
	}
}

func TestAListMayNameOnlyTestsThatExist(t *testing.T) {
	all := []hostTest{{pkg: "some", name: "TestA"}, {pkg: "some", name: "TestB"}, {pkg: "whole", name: "TestA"}, {pkg: "none", name: "TestA"}}
	list := testList{"some": {"TestB"}, "whole": nil}
	if got := names(filter(all, list.has)); list.check(all) != nil || !slices.Equal(got, []string{"some TestB", "whole TestA"}) {
		t.Errorf("the list has %q: %v", got, list.check(all))
	}
	for _, outdated := range []testList{{"some": {"TestRenamed"}}, {"moved": nil}} {
		if err := outdated.check(all); errs.KindOf(err) != errs.NotFound {
			t.Errorf("with the list %v: %v", outdated, err)
		}
	}
}

func names(tests []hostTest) (all []string) {
	for _, one := range tests {
		all = append(all, one.String())
	}
	return all
}

func TestAPackagesStageFollowsFromItsSource(t *testing.T) {
	all := module(t, map[string]string{
		"testenv/host/p.go":  "package host",
		"testenv/vm/p.go":    "package vm",
		"pure/p_test.go":     "package p",
		"starts/p_test.go":   "package p\nfunc f() { go f() }",
		"group/p_test.go":    "package p\nimport \"sync\"\nfunc f(g *sync.WaitGroup) { g.Go(nil) }",
		"hosted/p_test.go":   "package p\nimport _ \"drover/testenv/host\"\nfunc TestA() { go f() }\nfunc TestMain() {}",
		"emulated/p_test.go": "package p\nimport _ \"drover/testenv/vm\"\nfunc TestB() {}",
	})
	for want, got := range map[string][]goPackage{
		"group pure starts": unitPackages(all), "group starts": concurrentPackages(all),
	} {
		if !slices.EqualFunc(got, strings.Fields(want), func(p goPackage, name string) bool { return p.name() == name }) {
			t.Errorf("got %v, want %s", got, want)
		}
	}
	if got, err := hostTests(all); err != nil || !slices.Equal(names(got), []string{"emulated TestB", "hosted TestA"}) {
		t.Errorf("the tests on hosts are %q: %v", names(got), err)
	}
}
