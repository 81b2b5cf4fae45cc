package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"

	"drover/testenv/built"
	"drover/testenv/rootfs"
)

// stage runs some tests, and gives their outcomes to the results. Its error is not that of a test.
type stage func(context.Context, *results) error

func (s suite) stages(ctx context.Context) map[string]stage {
	return map[string]stage{
		"unit": func(ctx context.Context, r *results) error { return runUnits(ctx, r, unitPackages(s.packages), false) },
		"race": s.withRace(func(ctx context.Context, all []raceUnit) ([]raceUnit, error) {
			t, err := turnAtHead(ctx)
			return t.races(all), err
		}),
		"core": s.onHosts(func(all []hostTest, rec record) ([]hostTest, error) {
			return rec.longestFirst(filter(all, rec.inCore)), nil
		}),
		"old-kernel": s.onHosts(func(all []hostTest, rec record) ([]hostTest, error) {
			return rec.longestFirst(filter(all, oldKernelTests.has)), os.Setenv(built.KernelEnv, cmp.Or(os.Getenv(built.KernelEnv), oldKernel))
		}),
		"fixed": s.onHosts(func(all []hostTest, _ record) ([]hostTest, error) {
			t, err := turnAtHead(ctx)
			return t.fixed(all), err
		}),
		"rotating": s.onHosts(func(all []hostTest, _ record) ([]hostTest, error) {
			t, err := turnAtHead(ctx)
			if err != nil {
				return nil, err
			}
			changed, share := t.rotating(all)
			fmt.Fprintf(s.out, "turn %d: %d tests of changed topics, and the %d of share %d\n", t.number, len(changed), len(share), t.share())
			return append(changed, share...), nil
		}),
	}
}

func (s suite) runStage(ctx context.Context, name string, run stage) error {
	r := &results{out: s.out}
	if err := errors.Join(run(ctx, r), r.save(s.bed, name)); err != nil {
		return err
	}
	return r.conclude(name)
}

// onHosts returns the stage of the tests on hosts that choose picks from all.
func (s suite) onHosts(choose func(all []hostTest, rec record) ([]hostTest, error)) stage {
	return func(ctx context.Context, r *results) error {
		all, err := hostTests(s.packages)
		if err != nil {
			return err
		}
		rec, err := readRecord()
		if err := errors.Join(err, coreTests.check(all), fixedTests.check(all), raceTests.check(all), aloneTests.check(all),
			oldKernelTests.check(all)); err != nil {
			return err
		}
		chosen, err := choose(all, rec)
		if err != nil {
			return err
		}
		if !s.recording || os.Getenv(built.KernelEnv)+os.Getenv(rootfs.WithEnv) != "" { // the record is of the ordinary code paths
			return runOnHosts(ctx, r, chosen, s.parallel)
		}
		commit, err := testedCommit(ctx)
		if err != nil {
			return err
		}
		err = runOnHosts(ctx, r, chosen, s.parallel)
		return errors.Join(err, updateRecord(func(rec record) { rec.noteTests(all, commit, r.outcomes) }))
	}
}
