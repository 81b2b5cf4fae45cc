package main

import (
	"fmt"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"sync"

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

	mu     sync.Mutex
	passed int
	failed []string
	times  strings.Builder
	causes strings.Builder // a few lines of each failure
}

// pass counts a test.
func (r *results) pass(name string, seconds float64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.passed++
	fmt.Fprintf(&r.times, "%7.1f s  %s\n", seconds, name)
}

// fail counts a test, or a package that failed outside its tests, and prints all that it said.
func (r *results) fail(name string, seconds float64, output string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.failed = append(r.failed, name)
	fmt.Fprintf(&r.times, "%7.1f s  %s (failed)\n", seconds, name)
	fmt.Fprintf(&r.causes, "%s:\n", name)
	for _, line := range cause(output) {
		fmt.Fprintf(&r.causes, "    %.400s\n", line)
	}
	fmt.Fprintf(r.out, "%s\nFAIL\t%s\t%.1fs\n", strings.TrimRight(output, "\n"), name, seconds)
}

// ok prints that a package or a test on hosts has passed, and what that took.
func (r *results) ok(name, took string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	fmt.Fprintf(r.out, "ok  \t%s\t%s\n", name, took)
}

// save writes two files named after the stage: in times/ a line for each test, with its seconds first, and in
// failures/ a few lines of each failure.
func (r *results) save(bed, stage string) error {
	for dir, text := range map[string]string{"times": r.times.String(), "failures": r.causes.String()} {
		if err := os.MkdirAll(filepath.Join(bed, dir), 0o755); err != nil {
			return err
		}
		if err := os.WriteFile(filepath.Join(bed, dir, stage), []byte(text), 0o644); err != nil {
			return err
		}
	}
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
