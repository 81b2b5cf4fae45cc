package main

import (
	"cmp"
	"context"
	"fmt"
	"math/rand/v2"
	"regexp"
	"slices"
	"strings"
	"time"

	"drover/internal/errs"
	"drover/testenv/testseed"
)

// seedVariable stands for the seed in a job's command line.
const seedVariable = "$" + testseed.SeedEnv

// soak runs the named jobs once, or draws runs until the hours are over.
func (s suite) soak(ctx context.Context, r *results) error {
	if !(s.hours >= 0 && s.hours < 1e4) {
		return errs.New(errs.Invalid, "cannot soak for %v hours", s.hours).WithNext("make soak HOURS=0.5")
	}
	if s.jobs == "" && (s.args != "" || s.seed != 0) {
		return errs.New(errs.Invalid, "a seed or flags for tests need the name of their job").WithNext("make soak JOB=year SEED=7")
	}
	if s.hours > 0 && s.seed != 0 {
		return errs.New(errs.Invalid, "a soak of some hours draws its seeds").WithNext("give HOURS or SEED, not both")
	}
	chosen, err := s.chosenJobs()
	if err != nil {
		return err
	}
	r.print("the output of each run is in %s\n", r.dir)
	if s.jobs != "" && s.hours == 0 {
		return s.runOnce(ctx, r, chosen)
	}

	// A run that has begun is never cut short, so the last ones end after the time.
	end := time.Now().Add(time.Duration(cmp.Or(s.hours, 1) * float64(time.Hour)))
	for {
		if err := runTasks(ctx, r, s.draw(chosen), s.pair()); err != nil {
			return err
		}
		if !time.Now().Before(end) {
			return nil
		}
	}
}

// pair is how many runs of a paired job go side by side.
func (s suite) pair() int { return min(2, s.parallel) }

func (s suite) runOnce(ctx context.Context, r *results, chosen []job) error {
	var tasks []task
	for _, j := range chosen {
		for _, one := range j.runs {
			tasks = append(tasks, s.taskOf(j, one))
		}
	}
	for i := range tasks {
		tasks[i].echo = len(tasks) == 1 || s.args != ""
	}
	r.expected = len(tasks)
	return runTasks(ctx, r, tasks, s.pair())
}

// draw picks a job by its weight, and returns one of its runs, or two of a paired job.
func (s suite) draw(jobs []job) []task {
	var lots []job
	for _, j := range jobs {
		weight := j.weight
		if s.jobs != "" {
			weight = max(1, weight)
		}
		lots = append(lots, slices.Repeat([]job{j}, weight)...)
	}
	j := lots[rand.N(len(lots))]
	tasks := []task{s.taskOf(j, j.runs[rand.N(len(j.runs))])}
	if !tasks[0].alone && s.pair() > 1 {
		tasks = append(tasks, s.taskOf(j, j.runs[rand.N(len(j.runs))]))
	}
	return tasks
}

// taskOf gives a run its seed.
func (s suite) taskOf(j job, one run) task {
	seed := fmt.Sprint(cmp.Or(s.seed, 1+rand.Uint64N(1e9)))
	line := testseed.SeedEnv + "=" + seed + " " + strings.ReplaceAll(one.line, seedVariable, seed)
	t := task{name: one.name, again: line, alone: !j.paired || s.args != ""}
	t.advice = "to keep it as a fixed case, add that line to " + casesFile
	if j.name == fuzzJob {
		t.advice = "to keep it as a fixed case, commit the input that the fuzzer has written to testdata/fuzz"
	}
	return t
}

// chosenJobs returns the jobs that the flags name, or all.
func (s suite) chosenJobs() ([]job, error) {
	all, err := allJobs(s.packages)
	if err != nil || s.jobs == "" {
		return all, err
	}
	chosen, err := named(all, s.jobs)
	if s.args != "" {
		for i := range chosen {
			chosen[i].runs = withArgs(chosen[i].runs, s.args)
		}
	}
	return chosen, err
}

// named returns jobs with only the named runs. The names, with commas between them, are of jobs or of runs, or "all".
func named(all []job, names string) (chosen []job, _ error) {
	for name := range strings.SplitSeq(names, ",") {
		found := false
		for _, j := range all {
			j.runs = filter(j.runs, func(one run) bool { return name == "all" || one.name == name || strings.HasPrefix(one.name, name+"/") })
			if len(j.runs) > 0 {
				chosen = append(chosen, j)
				found = true
			}
		}
		if !found {
			return nil, errs.New(errs.NotFound, "there is no job %q", name).WithNext("make soak LIST=1")
		}
	}
	return chosen, nil
}

var partVariable = regexp.MustCompile(testseed.PartEnv + `=\S+ `)

// withArgs returns each command of the runs once, with all of its cases, further flags and time for them.
func withArgs(runs []run, args string) []run {
	for i, one := range runs {
		unsplit := partVariable.ReplaceAllString(one.line, "")
		runs[i].line = strings.Replace(unsplit, runTimeout, "-timeout 24h", 1) + " " + args
	}
	return slices.CompactFunc(runs, func(a, b run) bool { return a.line == b.line })
}
