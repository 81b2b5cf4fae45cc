package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"runtime"
	"strconv"
	"strings"
	"time"

	"drover/internal/errs"
	"drover/testenv/internal/race"
	"drover/testenv/testseed"
)

func (s suite) unit(ctx context.Context, r *results) error {
	return runUnits(ctx, r, unitPackages(s.packages), false)
}

// runUnits runs the packages with `go test`, and further flags for that.
func runUnits(ctx context.Context, r *results, packages []goPackage, withRace bool, flags ...string) error {
	cmd := exec.CommandContext(ctx, "go", "test", "-json", "-count", "1", "-vet", "off", "-timeout", "20m", "-ldflags", "-w",
		"-p", strconv.Itoa(2*runtime.NumCPU())) // they wait for half of their time
	cmd.Env = append(os.Environ(), "GOGC=400")
	if withRace {
		cmd.Args = append(append(cmd.Args, race.Flags()...), "-short") // the unit stage has drawn all inputs
		cmd.Env = append(append(cmd.Env, race.Env()...), "GORACE=atexit_sleep_ms=0")
	}
	cmd.Args = append(cmd.Args, flags...)
	for _, p := range packages {
		cmd.Args = append(cmd.Args, p.ImportPath)
	}
	cmd.Stderr = os.Stderr
	cmd.Cancel = func() error { return cmd.Process.Signal(os.Interrupt) } // so that it removes its files
	events, err := cmd.StdoutPipe()
	if err != nil {
		return err
	}
	if err := cmd.Start(); err != nil {
		return err
	}
	unread := count(r, events, withRace)
	_, _ = io.Copy(io.Discard, events) // it could not end otherwise
	if err := cmd.Wait(); unread != nil || err != nil && len(r.failed) == 0 {
		return errs.New(errs.Failed, "go test: %w", errors.Join(unread, err))
	}
	return ctx.Err()
}

// event is a line of `go test -json`.
type event struct {
	Time                    time.Time
	Action, Package         string
	Test, Output            string  `json:",omitempty"`
	ImportPath, FailedBuild string  `json:",omitempty"`
	Elapsed                 float64 `json:",omitempty"`
}

// count reads the events of `go test -json` to their end.
func count(r *results, events io.Reader, withRace bool) error {
	type key struct{ pkg, test string }
	said, blamed := map[key][]string{}, map[string]bool{}
	for dec := json.NewDecoder(events); dec.More(); {
		var e event
		if err := dec.Decode(&e); err != nil {
			return err
		}
		test, _, sub := strings.Cut(e.Test, "/")
		k, name := key{e.Package + e.ImportPath, test}, strings.TrimSpace(shortName(e.Package)+" "+e.Test)
		switch {
		case e.Output != "":
			said[k] = append(said[k], e.Output)
		case e.Action == "pass" && test == "":
			r.ok(name, e.Elapsed)
		case e.Action == "pass" && !sub:
			r.pass(name, e.Elapsed)
			delete(said, k)
		case test != "" && (e.Action == "skip" || e.Action == "fail" && !sub):
			r.fail(failure{name: name, again: repeatUnit(e.Package, test, withRace)}, e.Elapsed, strings.Join(said[k], ""))
			delete(said, k)
			blamed[e.Package] = true
		case e.Action == "fail" && test == "": // also after a crash or a timeout, whose test never ends
			var rest []string
			for of, lines := range said {
				if of.pkg == e.FailedBuild || of.pkg == e.Package && (of.test != "" || !blamed[e.Package]) {
					rest = append(rest, lines...)
				}
			}
			if len(rest) > 0 || !blamed[e.Package] {
				r.fail(failure{name: name, again: repeatUnit(e.Package, test, withRace)}, e.Elapsed, strings.Join(rest, ""))
			}
		}
	}
	return nil
}

// repeatUnit returns the command line that runs a unit test alone, or for "" its package.
func repeatUnit(importPath, test string, withRace bool) string {
	line := "go test -v -count 1 ./" + shortName(importPath)
	if test != "" {
		line += fmt.Sprintf(" -run '^%s$'", test)
	}
	if withRace {
		line = "CGO_ENABLED=1 " + line + " -race -short"
	}
	if seed := os.Getenv(testseed.SeedEnv); seed != "" {
		line = testseed.SeedEnv + "=" + seed + " " + line
	}
	return line
}
