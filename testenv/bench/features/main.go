// Command features runs the commands in docs/benchmarks/features.json, stores their figures there, and rewrites the page
// after each. It skips what was measured at this commit, so an interrupted run continues. Run it in the repository's root.
package main

import (
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strings"
	"time"

	"drover/internal/errs"
	"drover/testenv/bench/report"
	"drover/testenv/bench/sample"
)

func main() {
	dir := flag.String("dir", "docs/benchmarks", "the folder to update")
	only := flag.String("only", "", "the measurements to make, even if they are of this commit, as docker,pods")
	flag.Parse()
	origin, err := here()
	if err == nil {
		err = update(*dir, strings.FieldsFunc(*only, func(r rune) bool { return r == ',' }), origin)
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "features:", err)
		os.Exit(1)
	}
}

// here describes this commit and this machine.
func here() (report.Origin, error) {
	changes, err := exec.Command("git", "status", "--porcelain", "--untracked-files=no", "--", ":!docs/benchmarks").Output()
	if err != nil || len(changes) > 0 {
		return report.Origin{}, errs.New(errs.Conflict, "figures are those of a commit: commit or undo your changes first")
	}
	out, err := exec.Command("sh", "-ec", `git rev-parse --short=8 HEAD
echo "$(nproc) ×$(grep -m1 'model name' /proc/cpuinfo | cut -d: -f2), Linux $(uname -r)"
echo "$(date -u +%F), $(free -g | awk '/Mem/ {print $2}') GiB of memory, $(go env GOVERSION), load $(cut -d' ' -f1 /proc/loadavg)"`).Output()
	if err != nil {
		return report.Origin{}, errs.Wrap(err, "describe this machine")
	}
	lines := strings.Split(string(out), "\n")
	return report.Origin{Commit: lines[0], Machine: lines[1], Details: lines[2]}, nil
}

// update makes the named measurements, or all that are due. One that fails keeps its old figures, and the others go on.
func update(dir string, names []string, origin report.Origin) error {
	r, err := report.Read(dir)
	if err != nil {
		return err
	}
	var known, due []string
	for _, m := range r.Features {
		if m.Once {
			continue
		}
		if known = append(known, m.Name); m.Commit != origin.Commit || m.Machine != origin.Machine {
			due = append(due, m.Name)
		}
	}
	if known == nil {
		return errs.New(errs.NotFound, "%s has no measurements: copy docs/benchmarks/features.json there", dir)
	}
	if len(names) == 0 {
		names = due
	}
	for _, name := range names {
		if !slices.Contains(known, name) {
			return errs.New(errs.NotFound, "%q cannot be measured: choose among %s", name, strings.Join(known, ", "))
		}
	}
	var failures error
	for i, m := range r.Features {
		if !slices.Contains(names, m.Name) {
			continue
		}
		fmt.Printf("%s %s: %s\n", time.Now().Format(time.TimeOnly), m.Name, m.Command)
		figures, err := measure(m.Command)
		if err != nil {
			failures = errors.Join(failures, errs.Wrap(err, "measure %s", m.Name))
			continue
		}
		r.Features[i].Origin, r.Features[i].Figures = origin, figures
		if err := report.Write(dir, r); err != nil {
			return errors.Join(failures, err)
		}
	}
	return failures
}

// measure runs a command and returns its figures. It shows the output only if the command fails.
func measure(command string) ([]sample.Figure, error) {
	out, err := exec.Command("sh", "-c", strings.Replace(command, "go test ", "go test -count 1 -timeout 60m -v ", 1)).CombinedOutput()
	if err != nil {
		fmt.Fprint(os.Stderr, string(out))
		return nil, err
	}
	figures, err := sample.Parse(string(out))
	if err == nil && figures == nil {
		err = errs.New(errs.Failed, "its output has no figures")
	}
	return figures, err
}
