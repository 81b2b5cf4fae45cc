package main

import (
	"context"
	"errors"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"drover/internal/errs"
	"drover/testenv/rootfs"
)

// runSlices runs what is due of the slices, and returns the names of those that have begun.
func runSlices(ctx context.Context, t *testing.T, all []slice, deadline time.Time) (begun []string, err error) {
	t.Helper()
	out, bed := &strings.Builder{}, t.TempDir()
	t.Setenv(rootfs.TestbedEnv, bed) // a failed slice sweeps it
	l, _, err := suite{out: out, bed: bed, parallel: 3}.beginLong(ctx)
	if err != nil {
		t.Fatal(err)
	}
	l.deadline = deadline
	err = l.runAll(ctx, l.overdue(all))
	for _, line := range regexp.MustCompile(`(?m)^=== (\S+),`).FindAllStringSubmatch(out.String(), -1) {
		begun = append(begun, line[1])
	}
	return begun, err
}

func TestTheLongTierGoesOnWhereItStoppedAndCountsFailures(t *testing.T) {
	commit := repository(t)
	all := of("g", command{"true", 1, false}, command{"false", 1, false}, command{"echo '--- SKIP: TestA'", 1, false}, command{`test "$DROVER_PART" = 1/1`, 1, true}).slices()
	expect := func(of []slice, want ...string) {
		t.Helper()
		if got, err := runSlices(t.Context(), t, of, time.Time{}); err == nil || !slices.Equal(got, want) {
			t.Errorf("%q have begun, want %q and a failure: %v", got, want, err)
		}
	}
	expect(all[:2], "g/1", "g/2")
	commit(nil) // the record alone is no new source
	expect(all, "g/3", "g/4", "g/2")
	commit(map[string]string{"new.go": ""})
	expect(all, "g/2", "g/3", "g/1", "g/4")
	rec, err := readRecord()
	if good, bad := rec["g/4"], rec["g/2"]; err != nil || good.runs != 2 || good.failures != 0 || bad.runs != 3 || bad.failures != 3 || bad.passed != never {
		t.Errorf("%+v, %v", rec, err)
	}
}

func TestAPassCountsFromANamedCommitOnUntilTheSliceFails(t *testing.T) {
	commit := repository(t)
	all := of("g", command{"true", 3, false}, command{"test ! -e c.go", 1, false}).slices()
	for i, tried := range [][]slice{all[:1], all[1:], all[2:]} {
		commit(map[string]string{"abc"[i:i+1] + ".go": ""})
		if _, err := runSlices(t.Context(), t, tried, time.Time{}); (err != nil) != (i == 2) {
			t.Fatalf("on commit %d: %v", i, err)
		}
	}
	l, _, err := suite{since: "HEAD~1"}.beginLong(t.Context())
	if got := l.overdue(all); err != nil || !slices.Equal(got, []slice{all[0], all[3]}) {
		t.Errorf("%v are due: %v", got, err)
	}
	if _, _, err := (suite{since: "--all"}).beginLong(t.Context()); errs.KindOf(err) != errs.Invalid {
		t.Errorf("what is no commit: %v", err)
	}
}

func TestAFailedSliceIsDueUntilItsSeedPasses(t *testing.T) {
	commit := repository(t)
	t.Setenv("SEEDS", filepath.Join(t.TempDir(), "seeds"))
	// It fails for its first seed alone, until there is a mend.
	all := of("g", command{`sh -c 'echo $DROVER_SEED >>"$SEEDS"; test -e mend.go || test $DROVER_SEED != $(head -1 "$SEEDS")'`, 1, false}).slices()
	for range 2 {
		if got, err := runSlices(t.Context(), t, all, time.Time{}); err == nil || len(got) != 1 {
			t.Fatalf("%q have begun, want a failure: %v", got, err)
		}
	}
	l, _, err := suite{out: io.Discard, seed: 7}.beginLong(t.Context())
	if err := errors.Join(err, l.runAll(t.Context(), all)); err != nil {
		t.Fatal(err)
	}
	if got, err := runSlices(t.Context(), t, all, time.Time{}); err == nil || len(got) != 1 {
		t.Fatalf("after a pass with another seed %q have begun, want a failure: %v", got, err)
	}
	commit(map[string]string{"mend.go": ""})
	for _, want := range []int{1, 0} {
		if got, err := runSlices(t.Context(), t, all, time.Time{}); err != nil || len(got) != want {
			t.Fatalf("after the mend %q have begun, want %d: %v", got, want, err)
		}
	}
}

func TestSlicesOfAPairedGroupRunSideBySideAndCountApart(t *testing.T) {
	repository(t)
	pipe := filepath.Join(t.TempDir(), "pipe") // neither end opens without the other
	if err := unix.Mkfifo(pipe, 0o600); err != nil {
		t.Fatal(err)
	}
	all := slices.Concat(
		of("chaos", command{"true <" + pipe, 1, false}, command{"false >" + pipe, 1, false}, command{"true", 1, false}).slices(),
		of("g", command{"true", 2, false}).slices())
	got, err := runSlices(t.Context(), t, all, time.Time{})
	if want := []string{"chaos/1", "chaos/2", "g/1", "g/2", "chaos/3"}; err == nil || !slices.Equal(got, want) {
		t.Errorf("%q have begun, want %q and a failure: %v", got, want, err)
	}
	if rec, err := readRecord(); err != nil || len(rec) != len(all) || rec["chaos/1"].failures != 0 || rec["chaos/2"].failures != 1 {
		t.Errorf("%+v, %v", rec, err)
	}
}

func TestOnlySlicesThatFitIntoTheTimeBegin(t *testing.T) {
	repository(t)
	if err := updateRecord(func(rec record) { rec.note("g/2", "older", time.Minute, true) }); err != nil {
		t.Fatal(err)
	}
	all, soon := of("g", command{"true", 2, false}).slices(), time.Now().Add(sliceLimit-time.Second)
	if got, err := runSlices(t.Context(), t, all, soon); err != nil || !slices.Equal(got, []string{"g/2"}) {
		t.Errorf("%q have begun: %v", got, err)
	}
	if got, err := runSlices(t.Context(), t, all, soon); errs.KindOf(err) != errs.Invalid || len(got) > 0 {
		t.Errorf("%q have begun: %v", got, err)
	}
}

func TestAnInterruptedSliceEndsWithItsChildrenAndStaysDue(t *testing.T) {
	repository(t)
	pipe := filepath.Join(t.TempDir(), "pipe")
	if err := unix.Mkfifo(pipe, 0o600); err != nil {
		t.Fatal(err)
	}
	ctx, interrupt := context.WithCancel(t.Context())
	ended := make(chan error)
	go func() { // the slice's child holds the pipe open for as long as it lives
		f, err := os.Open(pipe)
		interrupt()
		if err == nil {
			_, err = io.Copy(io.Discard, f)
			f.Close()
		}
		ended <- err
	}()
	all := of("g", command{"true", 1, false}, command{"sh -c 'sleep 3600 >" + pipe + "; true'", 1, false}, command{"true", 1, false}).slices()
	got, err := runSlices(ctx, t, all, time.Time{})
	if err := <-ended; err != nil {
		t.Fatal(err)
	}
	if rec, unread := readRecord(); err == nil || unread != nil || len(got) != 2 || len(rec) != 1 || rec["g/1"].runs != 1 {
		t.Errorf("%q have begun, and the record has %+v: %v, %v", got, rec, err, unread)
	}
}

// A slice may not run for weeks, so a renamed test or flag has to be noticed here.
func TestEachSliceNamesTestsAndFlagsThatExistAndIsInTheManual(t *testing.T) {
	packages, _, _ := project(t)
	manual, err := os.ReadFile("docs/testing.md")
	if err != nil {
		t.Fatal(err)
	}
	for _, g := range groups {
		if !strings.Contains(string(manual), "`"+g.name+"`") {
			t.Errorf("docs/testing.md does not describe %s", g.name)
		}
		for _, c := range g.commands {
			if args, is := strings.CutPrefix(c.line, goTest); is {
				checkArgs(t, packages, strings.Fields(strings.ReplaceAll(args, "'", "")))
			}
		}
	}
}

func checkArgs(t *testing.T, packages []goPackage, args []string) {
	t.Helper()
	at := slices.IndexFunc(packages, func(p goPackage) bool { return "./"+p.name() == args[0] })
	if at < 0 {
		t.Fatalf("%q: no such package", args)
	}
	p := packages[at]
	tests, err := p.tests()
	var source []byte
	for _, file := range slices.Concat(p.TestGoFiles, p.XTestGoFiles) {
		text, unread := os.ReadFile(filepath.Join(p.Dir, file))
		source, err = append(source, text...), errors.Join(err, unread)
	}
	if err != nil {
		t.Fatal(err)
	}
	for i, arg := range args {
		switch {
		case arg == "-run":
			top, _, _ := strings.Cut(args[i+1], "/")
			patterns := strings.Split(top, "|")
			if strings.Contains(top, "(") {
				patterns = []string{top}
			}
			for _, pattern := range patterns {
				if !slices.ContainsFunc(tests, func(one hostTest) bool { return regexp.MustCompile(pattern).MatchString(one.name) }) {
					t.Errorf("%q: no test matches %s", args, pattern)
				}
			}
		case arg[0] == '-' && arg != "-parallel" && !regexp.MustCompile(`\w\("`+arg[1:]+`", `).Match(source):
			t.Errorf("%q: the package has no flag %s", args, arg)
		}
	}
}
