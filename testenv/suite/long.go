package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"slices"
	"strings"
	"syscall"
	"time"

	"drover/internal/errs"
	"drover/internal/testseed"
	"drover/testenv/host"
)

// sliceLimit is what a slice may take on two cores.
const sliceLimit = 10 * time.Minute

// slice is one command of the long tier.
type slice struct {
	name    string  // its group's name, a slash, and its number
	command string  // for sh, which has the seed in $DROVER_SEED
	part    string  // the value of DROVER_PART; may be ""
	place   float64 // where it stands in its group, from 0 up to 1
}

// named returns the slices of a group, one slice, or for "" all.
func named(all []slice, name string) ([]slice, error) {
	chosen := filter(all, func(one slice) bool { return name == "" || one.name == name || strings.HasPrefix(one.name, name+"/") })
	if len(chosen) == 0 {
		return nil, errs.New(errs.NotFound, "the long tier has no slice %q", name).WithNext("`make test-list` lists the slices, and `make help` the targets")
	}
	return chosen, nil
}

// overdue returns the slices that have no pass that counts, those whose last pass is oldest first. Slices that have
// failed on this commit come last, so that they do not hold up the others. Among equals the groups take turns.
func (l longRun) overdue(all []slice) []slice {
	rec, commit := l.record, l.commit
	due := filter(all, func(one slice) bool { return !l.hasPassed(rec[one.name]) })
	failed := func(r row) int { return map[bool]int{true: 1}[r.tried == commit] }
	slices.SortStableFunc(due, func(a, b slice) int {
		ra, rb := rec[a.name], rec[b.name]
		return cmp.Or(cmp.Compare(failed(ra), failed(rb)), ra.when.Compare(rb.when), cmp.Compare(a.place, b.place))
	})
	return due
}

// hasPassed reports whether a slice has passed on a commit that counts, and has not failed since.
func (l longRun) hasPassed(r row) bool {
	return r.seed == 0 && r.tried == r.passed && (r.passed == l.commit || slices.Contains(l.earlier, r.passed))
}

// expected is what a slice has taken, or the limit if it has never passed.
func (rec record) expected(name string) time.Duration {
	if rec[name].when.IsZero() {
		return sliceLimit
	}
	return time.Duration(rec[name].seconds) * time.Second
}

// longRun is one run of slices.
type longRun struct {
	suite
	commit   string
	earlier  []string // the other commits whose passes count
	record   record   // as it was when the run began
	deadline time.Time
}

func (s suite) beginLong(ctx context.Context) (l longRun, all []slice, err error) {
	l.suite = s
	var failures [4]error
	all, failures[0] = allSlices(s.packages)
	l.commit, failures[1] = testedCommit(ctx)
	l.record, failures[2] = readRecord()
	if s.since != "" {
		l.earlier, failures[3] = commitsFrom(ctx, s.since)
	}
	return l, all, errors.Join(failures[:]...)
}

// runLong runs the slices of a name that are due. If none of a named group is, all of it runs again.
func (s suite) runLong(ctx context.Context, name string) error {
	l, all, err := s.beginLong(ctx)
	if err != nil {
		return err
	}
	if all, err = named(all, name); err != nil {
		return err
	}
	if s.args != "" {
		if name == "" {
			return errs.New(errs.Invalid, "flags for tests need the name of their slices").WithNext("make NAME ARGS='%s'", s.args)
		}
		fmt.Fprintln(s.out, "a run with ARGS is not recorded")
		return l.runAll(ctx, withArgs(all, s.args))
	}
	due := l.overdue(all)
	if len(due) == 0 && name != "" {
		due = all
	}
	return l.runAll(ctx, due)
}

// withArgs returns each command of the slices once, with all of its cases and with further flags.
func withArgs(all []slice, args string) []slice {
	all = slices.CompactFunc(all, func(a, b slice) bool { return a.command == b.command })
	for i := range all {
		all[i].command, all[i].part = all[i].command+" "+args, ""
	}
	return all
}

// runDue runs the most overdue slices that are expected to end within the time.
func (s suite) runDue(ctx context.Context, within time.Duration) error {
	l, all, err := s.beginLong(ctx)
	if err != nil {
		return err
	}
	l.deadline = time.Now().Add(within)
	return l.runAll(ctx, l.overdue(all))
}

func (l longRun) runAll(ctx context.Context, due []slice) error {
	var passed, failed []string
	for next, left := l.next(due); len(next) > 0; next, left = l.next(left) {
		for i, one := range next {
			fmt.Fprintf(l.out, "=== %s, %d of %d that are due\n", one.name, len(passed)+len(failed)+i+1, len(due))
		}
		ok, err := l.runTogether(ctx, next)
		if err != nil {
			return err
		}
		for i, one := range next {
			if ok[i] {
				passed = append(passed, one.name)
			} else {
				failed = append(failed, one.name)
			}
		}
	}
	fmt.Fprintf(l.out, "slices on %s: %d passed, %d failed, %d not begun\n", l.commit, len(passed), len(failed), len(due)-len(passed)-len(failed))
	if len(failed) > 0 {
		return errs.New(errs.Failed, "failed: %s", strings.Join(failed, ", ")).WithNext("their output is in %s/logs", l.bed)
	}
	if len(due) > 0 && len(passed) == 0 {
		return errs.New(errs.Invalid, "no slice that is due fits into the time; one that has never passed counts as %s", sliceLimit).
			WithNext("make test-due MINUTES=%.0f", sliceLimit.Minutes()+1)
	}
	return nil
}

// runOne runs a slice and records its result. An interrupted slice has none.
func (l longRun) runOne(ctx context.Context, one slice) (passed bool, err error) {
	seed := cmp.Or(l.seed, l.record[one.name].seed, uint64(time.Now().UnixMicro())+uint64(one.place*1e6)) // those of a pair differ
	timeout := 3 * sliceLimit
	if l.args != "" {
		timeout = 24 * time.Hour
	}
	env := []string{fmt.Sprintf("%s=%d", testseed.SeedEnv, seed), testseed.PartEnv + "=" + one.part, "TIMEOUT=" + timeout.String()}
	var said strings.Builder
	out := io.MultiWriter(l.out, &said)
	fmt.Fprintln(out, strings.Join(env, " "), one.command)

	cmd := exec.CommandContext(ctx, "sh", "-c", "exec "+one.command)
	cmd.Env, cmd.Stdout, cmd.Stderr = append(os.Environ(), env...), out, out
	// `go test` passes no signal on to its tests, so the whole process group gets them. It removes its files only after
	// SIGINT. SIGTERM follows, because a script's background jobs ignore SIGINT.
	cmd.SysProcAttr, cmd.WaitDelay = &syscall.SysProcAttr{Setpgid: true}, time.Minute
	var terminate *time.Timer
	cmd.Cancel = func() error {
		terminate = time.AfterFunc(2*time.Second, func() { _ = syscall.Kill(-cmd.Process.Pid, syscall.SIGTERM) })
		return syscall.Kill(-cmd.Process.Pid, syscall.SIGINT)
	}
	began := time.Now()
	failure := cmd.Run()
	took := time.Since(began)
	if terminate != nil {
		terminate.Stop()
	}
	if failure == nil && (skipped.MatchString(said.String()) || strings.Contains(said.String(), "no tests to run")) {
		failure = errors.New("a test was skipped, or none has run")
	}
	if failure != nil && os.Geteuid() == 0 {
		err = host.Sweep(context.WithoutCancel(ctx)) // a test that was killed has left its bed
	}
	if err := errors.Join(ctx.Err(), err); err != nil {
		return false, err
	}

	if failure != nil {
		fmt.Fprintf(out, "FAIL\t%s\t%s: %v\nto repeat it: make test-long SLICE=%s SEED=%d\n", one.name, took.Round(time.Second), failure, one.name, seed)
		err = keepLog(l.out, l.bed, one.name, said.String())
	} else {
		fmt.Fprintf(out, "ok  \t%s\t%s\n", one.name, took.Round(time.Second))
	}
	if l.args == "" {
		if took > sliceLimit {
			fmt.Fprintf(out, "%s takes over %s: if the machine was idle, split it in testenv/suite/slices.go\n", one.name, sliceLimit)
		}
		err = errors.Join(err, updateRecord(func(rec record) {
			rec.note(one.name, l.commit, took, failure == nil)
			rec.noteSeed(one.name, seed, failure == nil)
		}))
	}
	return failure == nil, err
}
