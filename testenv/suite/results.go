package main

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"time"

	"drover/internal/errs"
)

// causeLines is how many lines of a failed test's output the summary repeats.
const causeLines = 15

// testFrame matches a line of a stack that lies in a test.
var testFrame = regexp.MustCompile(`\t\S+_test\.go:\d+`)

var (
	message = regexp.MustCompile(`^\s+\w+\.go:\d+: `) // begins what a test has logged
	hostLog = regexp.MustCompile(`^\s+(\w+\.go:\d+: )?--- [a-z]`)
)

// cause picks the lines of a test's output that most likely say why it has failed: the beginnings of its last messages
// before the logs of its hosts. Output without messages, as the compiler's, gives its first lines.
func cause(output string) []string {
	const each = 3
	lines := strings.Split(strings.TrimRight(output, "\n"), "\n")
	var picked []string
	left := 0
	for _, line := range lines {
		if hostLog.MatchString(line) {
			break
		}
		if message.MatchString(line) || strings.HasPrefix(line, "panic: ") {
			left = each
		}
		if left > 0 {
			picked, left = append(picked, line), left-1
		}
	}
	if _, stacks, hangs := strings.Cut(output, "panic: test timed out"); hangs {
		picked = append(picked, testFrame.FindAllString(stacks, causeLines/2)...)
	}
	if picked == nil {
		return lines[:min(len(lines), causeLines)]
	}
	return picked[max(0, len(picked)-causeLines):]
}

// results counts the tests of a stage and prints its progress. It is safe for concurrent use.
type results struct {
	out io.Writer

	mu       sync.Mutex
	passed   int
	failed   []string
	outcomes []outcome
	causes   strings.Builder // a few lines of each failure
	outputs  strings.Builder // all that the failed tests said
}

// outcome is the result of one test.
type outcome struct {
	name   string
	took   time.Duration
	passed bool
}

// pass counts a test.
func (r *results) pass(name string, seconds float64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.passed++
	r.outcomes = append(r.outcomes, outcome{name, time.Duration(seconds * float64(time.Second)), true})
}

// fail counts a test, or a package that failed outside its tests, and prints all that it said.
func (r *results) fail(name string, seconds float64, output string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.failed = append(r.failed, name)
	r.outcomes = append(r.outcomes, outcome{name, time.Duration(seconds * float64(time.Second)), false})
	fmt.Fprintf(&r.causes, "%s:\n", name)
	for _, line := range cause(output) {
		fmt.Fprintf(&r.causes, "    %.400s\n", line)
	}
	fmt.Fprintf(io.MultiWriter(r.out, &r.outputs), "%s\nFAIL\t%s\t%.1fs\n", strings.TrimRight(output, "\n"), name, seconds)
}

// ok prints that a package or a test on hosts has passed, and what that took.
func (r *results) ok(name, took string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	fmt.Fprintf(r.out, "ok  \t%s\t%s\n", name, took)
}

// save writes two files named after the stage: in times/ a line for each test, with its seconds first, and in
// failures/ a few lines of each failure. It adds the whole output of the failures to logs/, where no later run removes it.
func (r *results) save(bed, stage string) error {
	var times strings.Builder
	for _, o := range r.outcomes {
		fmt.Fprintf(&times, "%7.1f s  %s\n", o.took.Seconds(), o.name)
	}
	if len(r.failed) > 0 {
		if err := keepLog(r.out, bed, stage, r.outputs.String()); err != nil {
			return err
		}
	}
	for dir, text := range map[string]string{"times": times.String(), "failures": r.causes.String()} {
		if err := os.MkdirAll(filepath.Join(bed, dir), 0o755); err != nil {
			return err
		}
		if err := os.WriteFile(filepath.Join(bed, dir, stage), []byte(text), 0o644); err != nil {
			return err
		}
	}
	return nil
}

// keepLog writes the output of a failure to a new file in the test bed's folder, and prints its path.
func keepLog(out io.Writer, bed, name, text string) error {
	file := filepath.Join(bed, "logs", time.Now().UTC().Format("20060102-150405-")+strings.ReplaceAll(name, "/", "-")+".log")
	if err := errors.Join(os.MkdirAll(filepath.Dir(file), 0o755), os.WriteFile(file, []byte(text), 0o644)); err != nil {
		return errs.New(errs.Failed, "keep the output of a failure: %w", err)
	}
	fmt.Fprintf(out, "the output of what has failed is in %s\n", file)
	return nil
}

// conclude prints the totals. It returns an error if a test has failed or none has run.
func (r *results) conclude(stage string) error {
	fmt.Fprintf(r.out, "%s: %d passed, %d failed\n", stage, r.passed, len(r.failed))
	if len(r.failed) > 0 {
		return errs.New(errs.Failed, "failed: %s", strings.Join(r.failed, ", ")).WithNext("run one alone: go test -v ./PACKAGE -run TEST")
	}
	if r.passed == 0 {
		return errs.New(errs.Failed, "the stage %s has no tests", stage)
	}
	return nil
}
