package main

import (
	"io"
	"slices"
	"strings"
	"testing"

	"drover/internal/errs"
)

// withJobs replaces the jobs, and enters an empty module.
func withJobs(t *testing.T, others ...job) {
	t.Helper()
	module(t, map[string]string{"p.go": "package p"})
	before := jobs
	t.Cleanup(func() { jobs = before })
	jobs = others
}

func soak(t *testing.T, s suite) (*results, error) {
	t.Helper()
	s.parallel = 3
	r := &results{out: io.Discard, dir: t.TempDir()}
	return r, s.soak(t.Context(), r)
}

func TestWhatASoakPrintsRepeatsItsFailureAsAFixedCase(t *testing.T) {
	// It passes only if the seed of its line or that of its environment is missing.
	withJobs(t, newJob("drawn", 1, []string{`sh -c 'echo seed $DROVER_SEED; test $0 != "$(printenv DROVER_SEED)"' $DROVER_SEED`}), newJob("never", 0, []string{"true"}))
	drawn, err := soak(t, suite{hours: 1e-9})
	if err != nil || len(drawn.failed) != 1 || drawn.passed != 0 {
		t.Fatalf("%d passed and %q failed: %v", drawn.passed, failedNames(drawn), err)
	}

	write(t, casesFile, "# what it has found\n\n"+drawn.failed[0].again+"\n")
	fixed := &results{out: io.Discard, dir: t.TempDir()}
	if err := (suite{parallel: 1}).e2e(t.Context(), fixed); err != nil || len(fixed.failed) != 1 {
		t.Fatalf("%q failed: %v", failedNames(fixed), err)
	}
	if first, again := read(t, drawn.failed[0].log), read(t, fixed.failed[0].log); first != again {
		t.Errorf("the soak said %q, and the fixed case %q", first, again)
	}
}

func TestNamedJobsRunOnceWithTheGivenSeed(t *testing.T) {
	withJobs(t, pairedJob("a", 0, []string{"test $DROVER_SEED = 7", "false"}), newJob("ab", 1, []string{"true"}))
	for name, want := range map[string][2]int{"a": {1, 1}, "a/1": {1, 0}, "a/2,ab": {1, 1}, "all": {2, 1}} {
		r, err := soak(t, suite{jobs: name, seed: 7})
		if got := [2]int{r.passed, len(r.failed)}; err != nil || got != want {
			t.Errorf("with JOB=%s the passes and failures are %v, want %v: %v", name, got, want, err)
		}
	}
	for _, wrong := range []suite{{jobs: "b"}, {jobs: "a,"}, {hours: -1}, {seed: 7}, {args: "-all"}, {jobs: "a", hours: 1, seed: 7}} {
		if r, err := soak(t, wrong); errs.NextOf(err) == "" || r.passed+len(r.failed) > 0 {
			t.Errorf("%+v is not refused with advice: %v", wrong, err)
		}
	}
}

func TestARunThatSkipsOrMatchesNoTestHasFailed(t *testing.T) {
	withJobs(t, newJob("a", 1, []string{"echo '--- SKIP: TestA'", "echo 'testing: warning: no tests to run'"}))
	if r, err := soak(t, suite{jobs: "a"}); err != nil || len(r.failed) != 2 {
		t.Errorf("%q failed: %v", failedNames(r), err)
	}
}

func TestFurtherFlagsJoinTheParts(t *testing.T) {
	j := newJob("a", 1, split(3, "./p"), with("A=1", split(2, "./p")))
	got := withArgs(j.runs, "-all")
	if len(got) != 2 || slices.ContainsFunc(got, func(one run) bool {
		return strings.Contains(one.line, "PART") || !strings.HasSuffix(one.line, "./p -all")
	}) {
		t.Errorf("the runs are %q", got)
	}
}
