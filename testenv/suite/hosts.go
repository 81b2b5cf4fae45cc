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
	"syscall"
	"time"

	"drover/internal/testseed"
	"drover/internal/wait"
	"drover/testenv/built"
	"drover/testenv/host"
)

// hostTest is one test of a package that needs test hosts or virtual machines.
type hostTest struct {
	pkg, file, name string // the paths begin at the module's root
	race            bool   // it runs with the race detector
	seed            int    // 0 leaves the seed to the environment
}

func (t hostTest) String() string {
	if t.race {
		return t.pkg + " " + t.name + " (race)"
	}
	return t.pkg + " " + t.name
}

// runOnHosts runs the tests in their order, some side by side, and then those that need the machine to themselves.
func runOnHosts(ctx context.Context, r *results, tests []hostTest, parallel int) error {
	programs, err := os.MkdirTemp("", "drover-programs-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(programs)
	if os.Getenv(built.DirEnv) == "" {
		if err := os.Setenv(built.DirEnv, programs); err != nil {
			return err
		}
		defer os.Unsetenv(built.DirEnv)
	}
	run := func(t hostTest) { t.run(ctx, r) }
	each(ctx, filter(tests, func(t hostTest) bool { return !aloneTests.has(t) }), parallel, run)
	each(ctx, filter(tests, aloneTests.has), 1, run)
	return errors.Join(ctx.Err(), host.Sweep(context.WithoutCancel(ctx))) // a test that was killed has left its bed
}

var skipped = regexp.MustCompile(`(?m)^\s*--- SKIP: `)

func (t hostTest) run(ctx context.Context, r *results) {
	binary, err := built.Tests(ctx, "./"+t.pkg)
	if err != nil {
		if ctx.Err() == nil {
			r.fail(t.String(), 0, err.Error())
		}
		return
	}
	cmd := exec.CommandContext(ctx, binary, "-test.v", "-test.timeout", "15m", "-test.run", "^"+t.name+"$")
	cmd.Dir, cmd.WaitDelay, cmd.Env = t.pkg, time.Minute, os.Environ()
	again := fmt.Sprintf("go test -v ./%s -run '^%s$'", t.pkg, t.name)
	if t.race {
		cmd.Args, again = append(cmd.Args, "-races"), again+" -races"
	}
	if t.seed != 0 {
		seed := fmt.Sprintf("%s=%d", testseed.SeedEnv, t.seed)
		cmd.Env, again = append(cmd.Env, seed), seed+" "+again
	}
	if kernel := os.Getenv(built.KernelEnv); kernel != "" {
		again = built.KernelEnv + "=" + kernel + " " + again
	}
	began := time.Now()
	said, err := cmd.CombinedOutput()
	seconds := time.Since(began).Seconds()
	if err == nil && (skipped.Match(said) || !strings.Contains(string(said), "--- PASS: "+t.name+" (")) {
		err = errors.New("it has not run to its end")
	}
	if cmd.ProcessState != nil {
		awaitInterrupt(ctx, cmd.ProcessState.Sys())
	}
	switch {
	case ctx.Err() != nil:
	case err != nil:
		r.fail(t.String(), seconds, fmt.Sprintf("%s%v\nto repeat it: %s", said, err, again))
	default:
		r.pass(t.String(), seconds)
		r.ok(t.String(), fmt.Sprintf("%.1fs\t%.1fs of CPU", seconds, (cmd.ProcessState.UserTime()+cmd.ProcessState.SystemTime()).Seconds()))
	}
}

// awaitInterrupt gives ctx a second to end if a test has died of SIGINT. ctrl-C reaches the tests and this program at
// once, and a test that it has ended must not count as failed. status is that of os.ProcessState.Sys.
func awaitInterrupt(ctx context.Context, status any) {
	if s, ok := status.(syscall.WaitStatus); ok && s.Signal() == syscall.SIGINT {
		wait.Sleep(ctx, time.Second)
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
