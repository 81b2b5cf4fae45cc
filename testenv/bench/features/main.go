// Command features writes the figures of each feature. It fills page.md, which has the methods, with what the benchmarks
// named there report. Their output is kept by commit, so an interrupted run continues, and the page can be written again.
package main

import (
	"crypto/sha256"
	_ "embed"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"text/template"
	"time"

	"drover/internal/errs"
	"drover/testenv/rootfs"
)

//go:embed page.md
var pageText string

func main() {
	to := flag.String("to", "features.md", "the page to write")
	earlier := flag.String("commit", "", "measure nothing, and write the page from the run of this commit")
	flag.Parse()
	if err := write(*to, *earlier); err != nil {
		fmt.Fprintln(os.Stderr, "features:", err)
		os.Exit(1)
	}
}

// run is the measurements of one commit.
type run struct {
	Commit   string
	dir      string
	finished bool // nothing more may be measured
	failures []error
}

func write(to, earlier string) error {
	r := &run{Commit: earlier, finished: earlier != ""}
	if !r.finished {
		out, err := exec.Command("git", "describe", "--always", "--dirty", "--exclude", "*").Output()
		if r.Commit = strings.TrimSpace(string(out)); err != nil || strings.HasSuffix(r.Commit, "-dirty") {
			return errs.New(errs.Conflict, "figures are those of a commit: commit or undo your changes first")
		}
	}
	bed, err := rootfs.Testbed()
	if err != nil {
		return err
	}
	r.dir = filepath.Join(bed, "figures", r.Commit)
	if err := os.MkdirAll(r.dir, 0o755); err != nil {
		return err
	}
	page, err := template.New("").Parse(pageText)
	if err != nil {
		return err
	}
	var text strings.Builder
	if err := errors.Join(page.Execute(&text, r), errors.Join(r.failures...)); err != nil {
		return err
	}
	return os.WriteFile(to, []byte(text.String()), 0o644) //nolint:gosec // a page of the manual
}

// Machine describes where and when the run began.
func (r *run) Machine() string {
	return strings.TrimSpace(r.output(`echo "$(date -u +%F), $(nproc) ×$(grep -m1 'model name' /proc/cpuinfo | cut -d: -f2)` +
		`, $(free -g | awk '/Mem/ {print $2}') GiB of memory, Linux $(uname -r), $(go env GOVERSION)"`))
}

// Lines runs go test, and returns the command and the lines of its output that match a pattern.
func (r *run) Lines(args, pattern string) (string, error) { return r.show(args, pattern, lines) }

// Metrics runs go test, and returns the command and those results of its benchmarks that match a pattern.
func (r *run) Metrics(args, pattern string) (string, error) { return r.show(args, pattern, metrics) }

func (r *run) show(args, pattern string, pick func(output string, keep *regexp.Regexp) string) (string, error) {
	keep, err := regexp.Compile(pattern)
	if err != nil {
		return "", err
	}
	command := "go test " + args
	output := r.output("go test -count 1 -timeout 60m -v " + args)
	figures := pick(output, keep)
	if figures == "" && output != "" {
		r.failures = append(r.failures, errs.New(errs.Failed, "%s: its output has no figures", command))
	}
	return "    " + command + "\n\n" + figures, nil
}

// output returns what a command has printed in this run. A failure is noted, so that the other commands get their turn.
func (r *run) output(command string) string {
	file := filepath.Join(r.dir, fmt.Sprintf("%.6x", sha256.Sum256([]byte(command))))
	out, err := os.ReadFile(file)
	if err != nil && !r.finished {
		fmt.Println(time.Now().Format(time.TimeOnly), command)
		if out, err = exec.Command("sh", "-c", command).CombinedOutput(); err != nil {
			file += ".failed"
			err = errs.New(errs.Failed, "%w; its output is in %s", err, file)
		}
		err = errors.Join(err, os.WriteFile(file, out, 0o600))
	}
	if err != nil {
		r.failures = append(r.failures, errs.Wrap(err, "%s", command))
		return ""
	}
	return string(out)
}
