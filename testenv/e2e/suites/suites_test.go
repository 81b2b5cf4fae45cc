package suites

import (
	"flag"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"drover/testenv/host/hosttest"
	"drover/testenv/internal/fixture"
	"drover/testenv/rootfs"
	"drover/testenv/testseed"
)

var (
	chosenNames = flag.String("suites", "", `suites and programs to run: "python,pipe,sigq", or "all"; "" is the next two stressors`)
	laneCount   = flag.Int("lanes", 4, "how many programs run at once, each on two hosts of its own")
)

// extrasOf names what the hosts need for each suite.
var extrasOf = map[string]string{stressSuite: rootfs.StressNG, pythonSuite: rootfs.PythonTests, postgresSuite: rootfs.PostgresTests}

// program is a command that checks itself.
type program struct {
	suite, name string
	// refusals are the words of the doctor's true objections. Any other refusal is a failure.
	refusals []string
	// try runs the program and its twin, disturbs the first, and returns the results of both.
	try func(t *testing.T, r *run) (undisturbed results, disturbed []results)
}

// allPrograms returns the programs in the order in which they start: the longest first.
func allPrograms() []program {
	return slices.Concat([]program{postgres()}, pythonModules(), stressors())
}

// choose returns the programs that are named, or whose suite is.
func choose(all []program, names string) ([]program, error) {
	list := strings.Split(names, ",")
	has := func(p program, name string) bool { return name == "all" || name == p.suite || name == p.name }
	for _, name := range list {
		if !slices.ContainsFunc(all, func(p program) bool { return has(p, name) }) {
			return nil, fmt.Errorf("there is no suite or program %q; `go doc ./testenv/e2e/suites` says which there are", name)
		}
	}
	return slices.DeleteFunc(slices.Clone(all), func(p program) bool {
		return !slices.ContainsFunc(list, func(name string) bool { return has(p, name) })
	}), nil
}

// TestSuites runs two stressors in turn. `make soak JOB=suites` runs all programs.
func TestSuites(t *testing.T) {
	chosen := testseed.Next(t, stressors(), 2)
	if *chosenNames != "" {
		named, err := choose(allPrograms(), *chosenNames)
		fixture.Check(t, err)
		chosen = testseed.Part(t, named)
	}
	var extras []string
	for _, p := range chosen {
		if !slices.Contains(extras, extrasOf[p.suite]) {
			extras = append(extras, extrasOf[p.suite])
		}
	}
	records := make([]record, len(chosen))
	commit, began := hosttest.Commit(t), time.Now()
	t.Cleanup(func() { // after the hosts' logs, which a failed test prints
		fmt.Printf("\n%s\n%d programs in %s, commit %s\n\n", summary(records), len(records), time.Since(began).Round(time.Second), commit)
	})
	waiting := make(chan int, len(chosen))
	for i, p := range chosen {
		records[i] = record{suite: p.suite, name: p.name}
		waiting <- i
	}
	close(waiting)
	var running sync.WaitGroup
	for _, l := range newLanes(t, min(*laneCount, len(chosen)), extras) {
		running.Go(func() {
			for i := range waiting {
				p, rec := chosen[i], &records[i]
				rec.failed = !t.Run(p.name, func(t *testing.T) { l.test(t, p, rec) })
			}
		})
	}
	running.Wait()
}

// test runs a program on the lane, and fills in its record.
func (l *lane) test(t *testing.T, p program, rec *record) {
	undisturbed, disturbed := p.try(t, &run{lane: l, program: p, record: rec})
	c := compare(undisturbed, disturbed)
	rec.comparison, rec.compared = c, true
	if c.tests == 0 {
		t.Error("nothing passes undisturbed")
	}
	for _, test := range c.noticed {
		if cause := knownCause(test.name, test.detail); cause != "" {
			rec.note("known cause: " + cause)
			continue
		}
		t.Errorf("%s: %s", test.name, test.detail)
	}
	for _, test := range c.unsound {
		t.Logf("%s fails undisturbed: %s", test.name, test.detail)
	}
	if len(c.unsound) > 0 && p.suite != pythonSuite { // some of CPython's tests need more than a test host has
		t.Error("it fails undisturbed")
	}
}

func TestSuitesAndProgramsAreChosenByName(t *testing.T) {
	all := allPrograms()
	for names, want := range map[string]int{"all": len(all), "stress-ng": 87, "postgresql,pipe,test_signal": 3, "pipe,stress-ng": 87, "timerfd": 1} {
		if got, err := choose(all, names); err != nil || len(got) != want {
			t.Errorf("%s are %d programs, want %d: %v", names, len(got), want, err)
		}
	}
	if _, err := choose(all, "pipe,pipes"); err == nil || !strings.Contains(err.Error(), `"pipes"`) {
		t.Errorf("an unknown name gives %v", err)
	}
	for _, p := range all {
		if same, _ := choose(all, p.name); len(same) != 1 {
			t.Errorf("%d programs are called %s", len(same), p.name)
		}
	}
}
