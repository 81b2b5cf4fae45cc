package main

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strings"

	"drover/internal/errs"
	"drover/testenv/built"
	"drover/testenv/rootfs"
	"drover/testenv/testseed"
)

// casesFile has the command lines that have once failed in a soak. e2e runs them.
const casesFile = "testenv/suite/cases.txt"

// hostTest is one test of a package that needs test hosts or virtual machines.
type hostTest struct {
	pkg, file, name string // the paths begin at the module's root
	race            bool   // it runs with the race detector
}

func (t hostTest) String() string { return t.pkg + " " + t.name }

func (t hostTest) timeout() string {
	if slowTests.has(t) {
		return "30m"
	}
	return "15m"
}

func (t hostTest) task() task {
	var again []string
	for _, name := range []string{testseed.SeedEnv, built.KernelEnv, rootfs.WithEnv} {
		if value := os.Getenv(name); value != "" {
			again = append(again, name+"="+value)
		}
	}
	again = append(again, fmt.Sprintf("go test -v -count 1 -timeout %s ./%s -run '^%s$'", t.timeout(), t.pkg, t.name))
	if t.race {
		again = append(again, "-races")
	}
	return task{name: t.String(), again: strings.Join(again, " "), alone: aloneTests.has(t), test: &t}
}

// command builds the package's test binary, unless another test has, and returns the command for this test alone.
func (t hostTest) command(ctx context.Context) (*exec.Cmd, error) {
	binary, err := built.Tests(ctx, "./"+t.pkg)
	if err != nil {
		return nil, err
	}
	cmd := exec.CommandContext(ctx, binary, "-test.v", "-test.timeout", t.timeout(), "-test.run", "^"+t.name+"$")
	if t.race {
		cmd.Args = append(cmd.Args, "-races")
	}
	cmd.Dir = t.pkg
	return cmd, nil
}

func (s suite) core(ctx context.Context, r *results) error { return s.runOnHosts(ctx, r, inCore) }

func (s suite) oldKernel(ctx context.Context, r *results) error {
	defer setenv(built.KernelEnv, cmp.Or(os.Getenv(built.KernelEnv), oldKernel))()
	return s.runOnHosts(ctx, r, oldKernelTests.has)
}

func (s suite) runOnHosts(ctx context.Context, r *results, choose func(hostTest) bool) error {
	all, err := hostTests(s.packages)
	if err != nil {
		return err
	}
	var tasks []task
	for _, t := range filter(all, choose) {
		tasks = append(tasks, t.task())
	}
	r.expected = len(tasks)
	return runTasks(ctx, r, tasks, s.parallel)
}

func (s suite) e2e(ctx context.Context, r *results) error {
	tasks, err := s.e2eTasks()
	if err != nil {
		return err
	}
	r.expected = len(tasks)
	r.print("%d tests; the output of those that run or have failed is in %s\n", len(tasks), r.dir)
	return runTasks(ctx, r, tasks, s.parallel)
}

// e2eTasks returns the shard's tests on hosts and fixed cases.
func (s suite) e2eTasks() ([]task, error) {
	all, err := hostTests(s.packages)
	if err != nil {
		return nil, err
	}
	var tasks []task
	for _, t := range all {
		t.race = raceTests.has(t)
		leftOut := jobOnlyTests.has(t) || s.quick && (slowTests.has(t) || coreTests.has(t))
		if !leftOut && s.shard.has(t.String()) {
			tasks = append(tasks, t.task())
		}
	}
	// The tests of a package are alike. Mixing them keeps three clusters of Kubernetes from running at once.
	slices.SortFunc(tasks, func(a, b task) int { return cmp.Compare(hash(a.name), hash(b.name)) })
	if s.quick {
		return tasks, nil
	}
	cases, err := fixedCases()
	return append(tasks, filter(cases, func(t task) bool { return s.shard.has(t.again) })...), err
}

// fixedCases returns a task for each command line in casesFile.
func fixedCases() (cases []task, err error) {
	text, err := os.ReadFile(casesFile)
	if err != nil {
		return nil, errs.New(errs.Failed, "read the fixed cases: %w", err)
	}
	for i, line := range strings.Split(string(text), "\n") {
		line = strings.TrimSpace(line)
		if line != "" && !strings.HasPrefix(line, "#") {
			cases = append(cases, task{name: fmt.Sprint("cases.txt:", i+1), again: line, alone: true})
		}
	}
	return cases, nil
}
