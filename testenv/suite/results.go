package main

import (
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"sync"

	"drover/internal/errs"
)

// results counts the tests of a stage and prints its progress. It is safe for concurrent use.
type results struct {
	out io.Writer

	mu     sync.Mutex
	passed int
	failed []string
	times  strings.Builder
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
	fmt.Fprintf(r.out, "%s\nFAIL\t%s\t%.1fs\n", strings.TrimRight(output, "\n"), name, seconds)
}

// ok prints that a package or a test on hosts has passed.
func (r *results) ok(name string, seconds float64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	fmt.Fprintf(r.out, "ok  \t%s\t%.1fs\n", name, seconds)
}

// saveTimes writes a line for each test, with its seconds first.
func (r *results) saveTimes(file string) error {
	if err := os.MkdirAll(filepath.Dir(file), 0o755); err != nil {
		return err
	}
	return os.WriteFile(file, []byte(r.times.String()), 0o644)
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
