package main

import (
	"context"
	"flag"
	"fmt"
	"io"
	"os"
	"os/signal"
	"runtime"
	"strconv"
	"strings"
	"syscall"
	"time"

	"drover/internal/errs"
	"drover/testenv/rootfs"
)

func main() {
	s := suite{out: os.Stdout}
	flag.IntVar(&s.parallel, "parallel", runtime.NumCPU()+1, "how many tests on hosts run side by side")
	flag.BoolVar(&s.recording, "record", false, "add the results of tests on hosts to "+recordFile)
	flag.Uint64Var(&s.seed, "seed", 0, "the seed of the slices; 0 gives each a new one, or the one with which it has failed")
	flag.StringVar(&s.args, "args", "", "further flags for the slices' tests, which then run whole and are not recorded")
	flag.StringVar(&s.since, "since", "", "count the slices' passes on this commit and later ones, and not only those on HEAD")
	flag.Parse()
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM, syscall.SIGHUP)
	err := s.run(ctx, flag.Arg(0), strings.Join(flag.Args()[min(1, flag.NArg()):], " "))
	if ctx.Err() != nil {
		err = errs.New(errs.Failed, "interrupted")
	}
	stop()
	if err != nil {
		fmt.Fprintln(os.Stderr, "suite:", err)
		if next := errs.NextOf(err); next != "" {
			fmt.Fprintln(os.Stderr, "  "+next)
		}
		os.Exit(errs.KindOf(err).ExitCode())
	}
}

// suite holds the flags, and what all stages need.
type suite struct {
	parallel  int
	recording bool
	seed      uint64
	args      string
	since     string

	out      io.Writer
	bed      string // the test bed's folder
	packages []goPackage
}

func (s suite) run(ctx context.Context, verb, argument string) (err error) {
	if s.bed, err = rootfs.Testbed(); err != nil {
		return err
	}
	root, err := rootfs.ModuleRoot()
	if err != nil {
		return err
	}
	if err := os.Chdir(root); err != nil {
		return err
	}
	if s.packages, err = listPackages(ctx); err != nil {
		return err
	}
	number, _ := strconv.Atoi(argument) // 0 is refused below
	switch {
	case s.parallel < 1:
	case verb == "long":
		return s.runLong(ctx, argument)
	case verb == "due" && number > 0:
		return s.runDue(ctx, time.Duration(number)*time.Minute)
	case verb == "due":
		return errs.New(errs.Invalid, "%q is no whole number of minutes above 0", argument).WithNext("make test-due MINUTES=60")
	case verb == "list" && argument == "":
		return s.list(ctx)
	case verb == "share" && number > 0 && number <= shares:
		return s.runStage(ctx, verb, s.onHosts(func(all []hostTest, rec record) ([]hostTest, error) { return rec.inShare(number, all), nil }))
	case verb == "race" && number > 0 && number <= raceShares:
		return s.runStage(ctx, verb, s.withRace(func(_ context.Context, all []raceUnit) ([]raceUnit, error) {
			return filter(all, func(u raceUnit) bool { return u.share() == number }), nil
		}))
	case argument == "" && s.stages(ctx)[verb] != nil:
		return s.runStage(ctx, verb, s.stages(ctx)[verb])
	}
	return errs.New(errs.Invalid, "cannot run %q, %d at once", strings.TrimSpace(verb+" "+argument), s.parallel).
		WithNext("suite unit|race [1…%d]|core|fixed|rotating|old-kernel|share 1…%d|long [NAME]|due MINUTES|list", raceShares, shares)
}
