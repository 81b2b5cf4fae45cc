package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/signal"
	"runtime"
	"syscall"

	"drover/internal/errs"
	"drover/testenv/rootfs"
	"drover/testenv/testseed"
)

func main() {
	s := suite{out: os.Stdout}
	flag.IntVar(&s.parallel, "parallel", runtime.NumCPU()+1, "how many tests on hosts run side by side")
	flag.Var(&s.shard, "shard", "e2e, race: run only the shard `i/n`")
	flag.BoolVar(&s.quick, "quick", false, "e2e, race: leave out the slow tests, and those on hosts that make test has")
	flag.Float64Var(&s.hours, "hours", 0, "soak: draw runs for this long; 0 runs the named jobs once, or draws for an hour")
	flag.StringVar(&s.jobs, "job", "", "soak: names of jobs or of their runs, with commas")
	flag.Uint64Var(&s.seed, "seed", 0, "the seed of the tests; 0 draws one for each run of soak, and means 1 otherwise")
	flag.StringVar(&s.args, "args", "", "soak: further flags for the tests of the named jobs, which then run unsplit")
	flag.BoolVar(&s.list, "list", false, "e2e, soak: print what there is to run, and run nothing")
	flag.Parse()

	// ctrl-C also ends a tee that reads the output. SIGPIPE must not cut the cleanup short then.
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM, syscall.SIGHUP, syscall.SIGPIPE)
	err := s.run(ctx, flag.Args())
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
	parallel int
	shard    shard
	quick    bool
	hours    float64
	jobs     string
	seed     uint64
	args     string
	list     bool

	out      io.Writer
	packages []goPackage
}

// stage runs some tests, and gives their outcomes to the results. Its error is not that of a test.
type stage func(suite, context.Context, *results) error

var stages = map[string]stage{
	"unit":       suite.unit,
	"race":       suite.race,
	"core":       suite.core,
	"old-kernel": suite.oldKernel,
	"e2e":        suite.e2e,
	"soak":       suite.soak,
}

func (s suite) run(ctx context.Context, args []string) error {
	if len(args) != 1 || stages[args[0]] == nil {
		return errs.New(errs.Invalid, "%q names no stage", args).WithNext("suite [FLAGS] unit|race|core|old-kernel|e2e|soak")
	}
	name := args[0]
	if s.parallel < 1 {
		return errs.New(errs.Invalid, "cannot run %d tests at once", s.parallel).WithNext("give PARALLEL=1 or more")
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
	s.packages, err = listPackages(ctx)
	if err != nil {
		return err
	}
	if s.list {
		return s.printList(name)
	}

	if s.seed != 0 {
		defer setenv(testseed.SeedEnv, fmt.Sprint(s.seed))()
	}
	r, err := newResults(s.out, bed, name)
	if err != nil {
		return err
	}
	// A CI system may keep nothing but the output.
	r.brief = (name == "e2e" || name == "soak") && os.Getenv("CI") == ""
	err = stages[name](s, ctx, r)
	verdict := r.conclude(name)
	if ctx.Err() != nil {
		return errs.New(errs.Failed, "interrupted")
	}
	if err != nil && len(r.failed) == 0 {
		return err
	}
	return errors.Join(err, verdict)
}

// printList prints the tests of e2e, or the runs of soak with their commands.
func (s suite) printList(stage string) error {
	switch stage {
	case "e2e":
		tasks, err := s.e2eTasks()
		for _, t := range tasks {
			fmt.Fprintln(s.out, t.name)
		}
		return err
	case "soak":
		chosen, err := s.chosenJobs()
		for _, j := range chosen {
			for _, one := range j.runs {
				fmt.Fprintf(s.out, "%-20s %s\n", one.name, one.line)
			}
		}
		return err
	}
	return errs.New(errs.Invalid, "the stage %s has no list", stage).WithNext("make e2e LIST=1, or make soak LIST=1")
}
