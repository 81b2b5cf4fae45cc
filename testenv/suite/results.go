package main

import (
	"cmp"
	"encoding/json"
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

// results counts the tests of a stage, prints its progress and keeps its files. It is safe for concurrent use.
type results struct {
	out      io.Writer
	dir      string // has results.json and the logs
	began    time.Time
	brief    bool // a failure prints its cause, and not all of its output
	expected int  // the number of tasks; 0 if it is not known

	mu     sync.Mutex
	passed int
	failed []failure
	logs   int   // numbers the log files
	lost   error // why a result or a log could not be written
}

// failure is a test that has failed, or a package that has failed outside its tests.
type failure struct {
	name   string
	again  string // the command line that repeats it
	advice string // may be ""
	log    string // the file with its output
	cause  []string
}

// newResults makes a folder for the stage in the test bed's logs.
func newResults(out io.Writer, bed, stage string) (*results, error) {
	now := time.Now()
	dir := filepath.Join(bed, "logs", fmt.Sprintf("%s-%s-%d", now.UTC().Format("20060102-150405"), stage, os.Getpid()))
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return nil, errs.New(errs.Failed, "make the folder of the results: %w", err)
	}
	return &results{out: out, dir: dir, began: now}, nil
}

var notInFileName = regexp.MustCompile(`[^\w.]+`)

// logFile returns a new path for the output of a test.
func (r *results) logFile(name string) string {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.logs++
	return filepath.Join(r.dir, fmt.Sprintf("%03d-%.200s.log", r.logs, notInFileName.ReplaceAllString(name, "-")))
}

func (r *results) print(format string, args ...any) {
	r.mu.Lock()
	defer r.mu.Unlock()
	fmt.Fprintf(r.out, format, args...)
}

// pass counts a test.
func (r *results) pass(name string, seconds float64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.passed++
	r.record(name, "pass", seconds, "")
}

// ok prints that a package or a task has passed.
func (r *results) ok(name string, seconds float64) {
	r.mu.Lock()
	defer r.mu.Unlock()
	fmt.Fprintf(r.out, "ok  \t%s\t%.1fs%s\n", name, seconds, r.progress())
}

// fail counts and prints a failure, and writes its log.
func (r *results) fail(f failure, seconds float64, output string) {
	if f.log == "" {
		f.log = r.logFile(f.name)
	}
	f.cause = cause(output)
	output = strings.TrimRight(output, "\n") + "\n"

	r.mu.Lock()
	defer r.mu.Unlock()
	r.failed = append(r.failed, f)
	r.lost = cmp.Or(r.lost, os.WriteFile(f.log, []byte(output), 0o644))
	r.record(f.name, "fail", seconds, output)
	if !r.brief {
		fmt.Fprint(r.out, output)
	}
	fmt.Fprintf(r.out, "FAIL\t%s\t%.1fs%s\n", f.name, seconds, r.progress())
	if r.brief {
		f.describe(r.out)
	}
}

func (f failure) describe(out io.Writer) {
	for _, line := range f.cause {
		fmt.Fprintf(out, "    | %.400s\n", line)
	}
	fmt.Fprintf(out, "    its output: %s\n    to repeat it: %s\n", f.log, f.again)
	if f.advice != "" {
		fmt.Fprintf(out, "    %s\n", f.advice)
	}
}

// progress returns the end of a task's line. The caller holds the lock.
func (r *results) progress() string {
	if r.expected == 0 {
		return ""
	}
	return fmt.Sprintf("\t[%d/%d, %d failed, %.0f min]", r.passed+len(r.failed), r.expected, len(r.failed), time.Since(r.began).Minutes())
}

// record adds a test to results.json, as events of `go test -json`. The caller holds the lock.
func (r *results) record(name, action string, seconds float64, output string) {
	pkg, test, _ := strings.Cut(name, " ")
	pkg = "drover/" + pkg
	now := time.Now()
	events := []event{{Time: now.Add(-time.Duration(seconds * float64(time.Second))), Action: "run", Package: pkg, Test: test}}
	for line := range strings.Lines(output) {
		events = append(events, event{Time: now, Action: "output", Package: pkg, Test: test, Output: line})
	}
	events = append(events, event{Time: now, Action: action, Package: pkg, Test: test, Elapsed: seconds})

	file, err := os.OpenFile(filepath.Join(r.dir, "results.json"), os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o644)
	if err != nil {
		r.lost = cmp.Or(r.lost, err)
		return
	}
	defer file.Close()
	for _, e := range events {
		r.lost = cmp.Or(r.lost, json.NewEncoder(file).Encode(e))
	}
}

// conclude prints the failures again, and the totals. It returns an error if a test has failed or none has run.
func (r *results) conclude(stage string) error {
	for _, f := range r.failed {
		fmt.Fprintf(r.out, "\nFAIL\t%s\n", f.name)
		f.describe(r.out)
	}
	if r.passed+len(r.failed) == 0 {
		os.Remove(r.dir) // unless an interrupted test has a log in it
		return errs.New(errs.Failed, "the stage %s has run no test", stage)
	}
	fmt.Fprintf(r.out, "%s: %d passed, %d failed\n", stage, r.passed, len(r.failed))
	if len(r.failed) > 0 {
		return errs.New(errs.Failed, "the stage %s has failed", stage).WithNext("its results and logs are in %s", r.dir)
	}
	if r.lost != nil {
		return errs.New(errs.Failed, "keep the results: %w", r.lost)
	}
	return nil
}
