package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"sync"
	"time"

	"drover/internal/errs"
	"drover/testenv/built"
	"drover/testenv/host"
)

// hostTest is one test of a package that needs test hosts.
type hostTest struct {
	pkg          goPackage
	binary, name string
}

func (t hostTest) String() string { return t.pkg.name() + " " + t.name }

// runOnHosts runs those tests of the packages that belong to a stage.
func runOnHosts(ctx context.Context, r *results, packages []goPackage, stage string, parallel int) (err error) {
	programs, err := os.MkdirTemp("", "drover-programs-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(programs)
	if err := os.Setenv(built.DirEnv, programs); err != nil {
		return err
	}
	if stage == "core" {
		packages = filter(packages, hasCoreTests)
	}
	all, err := listTests(ctx, packages, parallel)
	if err != nil {
		return err
	}
	chosen, err := chooseFor(stage, all)
	if err != nil {
		return err
	}
	each(ctx, chosen, parallel, func(t hostTest) { t.run(ctx, r) })
	return errors.Join(ctx.Err(), host.Sweep(context.WithoutCancel(ctx))) // a test that was killed has left its bed
}

// listTests builds the packages' test binaries and asks them for their tests.
func listTests(ctx context.Context, packages []goPackage, parallel int) (all []hostTest, err error) {
	var mu sync.Mutex
	found := map[string][]hostTest{}
	each(ctx, packages, parallel, func(p goPackage) {
		tests, failed := testsOf(ctx, p)
		mu.Lock()
		defer mu.Unlock()
		found[p.ImportPath], err = tests, errors.Join(err, failed)
	})
	for _, p := range packages {
		all = append(all, found[p.ImportPath]...)
	}
	return all, errors.Join(err, ctx.Err())
}

func testsOf(ctx context.Context, p goPackage) (tests []hostTest, err error) {
	binary, err := built.Tests(ctx, "./"+p.name())
	if err != nil {
		return nil, err
	}
	cmd := exec.CommandContext(ctx, binary, "-test.list", "^(Test|Fuzz|Example)")
	cmd.Dir, cmd.Stderr = p.Dir, os.Stderr
	names, err := cmd.Output()
	if err != nil {
		return nil, errs.New(errs.Failed, "list the tests of %s: %w", p.name(), err)
	}
	for name := range strings.FieldsSeq(string(names)) {
		tests = append(tests, hostTest{p, binary, name})
	}
	return tests, nil
}

var skipped = regexp.MustCompile(`(?m)^\s*--- SKIP: `)

func (t hostTest) run(ctx context.Context, r *results) {
	cmd := exec.CommandContext(ctx, t.binary, "-test.v", "-test.timeout", "20m", "-test.run", "^"+t.name+"$")
	cmd.Dir, cmd.WaitDelay = t.pkg.Dir, time.Minute
	began := time.Now()
	said, err := cmd.CombinedOutput()
	seconds := time.Since(began).Seconds()
	switch {
	case ctx.Err() != nil:
	case err != nil:
		r.fail(t.String(), seconds, fmt.Sprintf("%s%v", said, err))
	case skipped.Match(said) || !strings.Contains(string(said), "--- PASS: "+t.name+" ("):
		r.fail(t.String(), seconds, fmt.Sprintf("%sit has not run to its end", said))
	default:
		r.pass(t.String(), seconds)
		r.ok(t.String(), fmt.Sprintf("%.1fs\t%.1fs of CPU", seconds, (cmd.ProcessState.UserTime()+cmd.ProcessState.SystemTime()).Seconds()))
	}
}

// each calls f with the items in their order, n at once, until ctx ends.
func each[T any](ctx context.Context, items []T, n int, f func(T)) {
	var running sync.WaitGroup
	slots := make(chan struct{}, n)
	for _, item := range items {
		if slots <- struct{}{}; ctx.Err() != nil {
			break
		}
		running.Go(func() {
			defer func() { <-slots }()
			f(item)
		})
	}
	running.Wait()
}
