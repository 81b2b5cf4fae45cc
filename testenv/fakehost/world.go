package fakehost

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"sync"
	"testing"

	"golang.org/x/sys/unix"

	"drover/engine"
	"drover/worker/tree/cgroup"
)

// State is the run state of a copy.
type State string

const (
	Running State = "running"
	Frozen  State = "frozen" // held: no thread runs
	Stopped State = "stopped"
	Dead    State = "dead"
)

// World is a set of hosts and every copy of a tree that ever existed on them.
type World struct {
	t       testing.TB
	cgroups string
	dirs    string // of the hosts; in memory, because each move flushes their file system

	mu     sync.Mutex
	copies []*Copy
	wrong  []string
	faults map[string]error
	hooks  map[string]func()
	steps  []string
	opts   engine.Options
}

// NewWorld makes an empty world. At the end of the test it fails that if two copies could ever run at once, and removes all
// processes and cgroups.
func NewWorld(t testing.TB) *World {
	t.Helper()
	mount, err := cgroup.Mount()
	if err != nil {
		t.Fatal(err)
	}
	dir, err := os.MkdirTemp(mount, "drover-test-")
	if err != nil {
		t.Fatalf("this test needs root: %v", err)
	}
	w := &World{t: t, cgroups: dir, faults: map[string]error{}, hooks: map[string]func(){}}
	t.Cleanup(w.end)
	if w.dirs, err = os.MkdirTemp("/dev/shm", "drover-test-"); err != nil {
		t.Fatal(err)
	}
	return w
}

func (w *World) end() {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, c := range w.copies {
		c.killLocked(unix.SIGKILL)
	}
	if err := errors.Join(cgroup.Group(w.cgroups).Remove(context.Background()), os.RemoveAll(w.dirs)); err != nil {
		w.t.Error(err)
	}
	for _, what := range w.wrong {
		w.t.Error(what)
	}
	if w.t.Failed() {
		w.t.Logf("steps: %v", w.steps[max(0, len(w.steps)-200):])
	}
}

// Fail makes the step of that name ("alpha:dump", "beta:restore", …) fail from now on; nil lets it succeed again. Steps
// lists the names of those that were done.
func (w *World) Fail(step string, err error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.faults[step] = err
}

// Need sets the options that dumps require from now on.
func (w *World) Need(o engine.Options) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.opts = o
}

func (w *World) options() engine.Options {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.opts
}

// Before calls f each time the step of that name is about to be done.
func (w *World) Before(step string, f func()) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.hooks[step] = f
}

// step does what Before and Fail asked for.
func (w *World) step(name string) error {
	w.mu.Lock()
	hook := w.hooks[name]
	w.steps = append(w.steps, name)
	w.checkLocked()
	w.mu.Unlock()
	if hook != nil {
		hook()
	}
	return w.fault(name)
}

// fault returns the error that Fail set for a step.
func (w *World) fault(name string) error {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.faults[name]
}

// Steps returns the names of the steps begun so far, in order.
func (w *World) Steps() []string {
	w.mu.Lock()
	defer w.mu.Unlock()
	return slices.Clone(w.steps)
}

// Running lists the hosts on which a copy of the workload can run.
func (w *World) Running(workload string) []string { return w.in(workload, Running) }

// Held lists the hosts on which a copy of the workload is frozen.
func (w *World) Held(workload string) []string { return w.in(workload, Frozen) }

// Living lists the hosts on which there is a copy of the workload, whatever it does.
func (w *World) Living(workload string) []string { return w.in(workload, Running, Frozen, Stopped) }

func (w *World) in(workload string, states ...State) []string {
	w.mu.Lock()
	defer w.mu.Unlock()
	var hosts []string
	for _, c := range w.copies {
		if c.Workload == workload && slices.Contains(states, c.stateLocked()) {
			hosts = append(hosts, c.Host)
		}
	}
	slices.Sort(hosts)
	return hosts
}

// checkLocked notes it if two copies of a workload can run.
func (w *World) checkLocked() {
	runs := map[string]*Copy{}
	for _, c := range w.copies {
		if c.stateLocked() != Running {
			continue
		}
		if other := runs[c.Workload]; other != nil {
			w.wrong = append(w.wrong, fmt.Sprintf("%s runs on %s and on %s", c.Workload, other.Host, c.Host))
		}
		runs[c.Workload] = c
	}
}
