package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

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

func read(t *testing.T, name string) string {
	t.Helper()
	text, err := os.ReadFile(name)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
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
	r := &results{out: &out, dir: t.TempDir()}
	if err := runUnits(t.Context(), r, all, false); err != nil {
		t.Fatal(err)
	}
	for _, want := range []string{"mixed TestBad", "mixed TestSkipped", "mixed TestPartly/part", "broken", "exits"} {
		if !slices.ContainsFunc(r.failed, func(f failure) bool { return strings.HasPrefix(f.name, want) }) {
			t.Errorf("%s is not among the failures %q", want, failedNames(r))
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

func failedNames(r *results) (names []string) {
	for _, f := range r.failed {
		names = append(names, f.name)
	}
	slices.Sort(names)
	return names
}

func TestEachTestOnHostsRunsOnceAndMustPass(t *testing.T) {
	all, err := module(t, map[string]string{"mixed/p_test.go": mixed + "func TestLeaves(*testing.T) { os.Exit(0) }\nfunc Testimony() {}"})[0].tests()
	if err != nil {
		t.Fatal(err)
	}
	var tasks []task
	for _, one := range all {
		tasks = append(tasks, one.task())
	}
	var out strings.Builder
	r := &results{out: &out, dir: t.TempDir(), brief: true, expected: len(tasks)}
	if err := runTasks(t.Context(), r, tasks, 2); err != nil {
		t.Fatal(err)
	}
	want := []string{"mixed TestBad", "mixed TestLeaves", "mixed TestPartly", "mixed TestSkipped"}
	if r.passed != 1 || !slices.Equal(failedNames(r), want) {
		t.Fatalf("%d passed and %q failed, want 1 and %q", r.passed, failedNames(r), want)
	}

	bad := r.failed[slices.IndexFunc(r.failed, func(f failure) bool { return f.name == "mixed TestBad" })]
	for _, text := range []string{"said by the bad one", bad.log, bad.again, "[5/5, 4 failed"} {
		if !strings.Contains(out.String(), text) {
			t.Errorf("%q is not printed before the end:\n%s", text, &out)
		}
	}
	if logs, _ := filepath.Glob(filepath.Join(r.dir, "*.log")); len(logs) != len(want) || !strings.Contains(read(t, bad.log), "said by the bad one") {
		t.Errorf("the logs are %q, and one has: %s", logs, read(t, bad.log))
	}
	said, err := exec.CommandContext(t.Context(), "sh", "-c", bad.again).CombinedOutput()
	if err == nil || !strings.Contains(string(said), "said by the bad one") || strings.Contains(string(said), "TestGood") {
		t.Errorf("%s does not repeat the failure alone: %v\n%s", bad.again, err, said)
	}
	again := &results{out: io.Discard, dir: t.TempDir()}
	err = count(again, strings.NewReader(read(t, filepath.Join(r.dir, "results.json"))), false)
	if err != nil || again.passed != 1 || !slices.Equal(failedNames(again), want) {
		t.Errorf("results.json has %d passes and the failures %q: %v", again.passed, failedNames(again), err)
	}
}

func TestAnInterruptedTaskLeavesNoChildNoFileAndNoResult(t *testing.T) {
	pipe := filepath.Join(t.TempDir(), "pipe")
	if err := unix.Mkfifo(pipe, 0o600); err != nil {
		t.Fatal(err)
	}
	ctx, interrupt := context.WithCancel(t.Context())
	defer interrupt()
	scratch := make(chan string)
	go func() { // the task's child holds the pipe open for as long as it lives
		var dir string
		if f, err := os.Open(pipe); err == nil {
			_, _ = fmt.Fscanln(f, &dir)
			interrupt()
			_, _ = io.Copy(io.Discard, f)
			f.Close()
		}
		scratch <- dir
	}()
	r := &results{out: io.Discard, dir: t.TempDir()}
	err := runTasks(ctx, r, []task{
		{name: "before", again: "true"},
		{name: "hangs", again: `sh -c '(touch "$GOTMPDIR/left"; echo "$GOTMPDIR"; exec sleep 3600) >` + pipe + ` & wait'`},
		{name: "after", again: "true"},
	}, 1)
	if !errors.Is(err, context.Canceled) || r.passed != 1 || len(r.failed) != 0 {
		t.Errorf("%d passed and %q failed: %v", r.passed, failedNames(r), err)
	}
	dir := <-scratch
	if _, err := os.Stat(dir); dir == "" || err == nil {
		t.Errorf("the temporary folder %q is left", dir)
	}
}

func TestAShardIsANumberAndACount(t *testing.T) {
	for text, valid := range map[string]bool{"1/1": true, "2/5": true, "0/5": false, "6/5": false, "2": false, "2/5x": false, "": false} {
		var s shard
		if err := s.Set(text); (err == nil) != valid || valid && s.String() != text {
			t.Errorf("%q is read as %v: %v", text, s, err)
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
