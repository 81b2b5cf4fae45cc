// Command suite runs one stage of drover's tests; the Makefile puts the stages together into tiers.
//
//	suite unit    the packages that need no test hosts
//	suite race    those of them that start goroutines, with the race detector; race-slow has their slowest tests
//	suite core    the tests on hosts that `make test` has; see core.go
//	suite slow    those that `make test-long` has; see slow.go
//	suite rest    all other tests on hosts
//
// `go test` runs the tests of a package in turn, and most tests on hosts wait for half of their time. So each of them
// gets a process of its own here, and some run side by side. No test is run twice, and a skipped one has failed.
package main

import (
	"context"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"runtime"
	"syscall"

	"drover/internal/errs"
	"drover/testenv/rootfs"
)

func main() {
	parallel := flag.Int("parallel", runtime.NumCPU()+1, "how many tests on hosts run side by side")
	flag.Parse()
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	err := run(ctx, flag.Args(), *parallel)
	stop()
	if err != nil {
		fmt.Fprintln(os.Stderr, "suite:", err)
		if next := errs.NextOf(err); next != "" {
			fmt.Fprintln(os.Stderr, "  "+next)
		}
		os.Exit(errs.KindOf(err).ExitCode())
	}
}

func run(ctx context.Context, args []string, parallel int) error {
	r := &results{out: os.Stdout}
	stages := map[string]func([]goPackage) error{
		"unit": func(all []goPackage) error { return runUnits(ctx, r, unitPackages(all), false) },
		"race": func(all []goPackage) error {
			return runUnits(ctx, r, concurrentPackages(all), true, "-skip", slowWithRace)
		},
		"race-slow": func(all []goPackage) error {
			return runUnits(ctx, r, concurrentPackages(all), true, "-run", slowWithRace)
		},
	}
	for _, stage := range []string{"core", "rest", "slow"} {
		stages[stage] = func(all []goPackage) error { return runOnHosts(ctx, r, hostPackages(all), stage, parallel) }
	}
	if len(args) != 1 || stages[args[0]] == nil || parallel < 1 {
		return errs.New(errs.Invalid, "cannot run the stage %q, %d at once", args, parallel).
			WithNext("suite [-parallel N] unit|race|race-slow|core|rest|slow")
	}
	bed, err := rootfs.Testbed()
	if err != nil {
		return err
	}
	root, err := rootfs.ModuleRoot()
	if err != nil {
		return err
	}
	if err := os.Chdir(root); err != nil {
		return err
	}
	all, err := listPackages(ctx)
	if err != nil {
		return err
	}
	if err := stages[args[0]](all); err != nil {
		return err
	}
	if err := r.save(bed, args[0]); err != nil {
		return err
	}
	return r.conclude(args[0])
}
