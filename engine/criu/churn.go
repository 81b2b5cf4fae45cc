package criu

import (
	"bytes"
	"context"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"time"

	"drover/engine"
	"drover/internal/errs"
	"drover/internal/linux/osfile"
	"drover/internal/linux/proc"
	"drover/internal/wait"
)

// CRIU stops a tree's threads one by one, and fails if one ends meanwhile. The engine remembers the trees with such
// thread churn, and from then on freezes their cgroup while CRIU attaches to the threads. Other trees are spared the
// longer pause. CRIU's own --freeze-cgroup would poll every 100 ms, and would thaw a tree whose lease has ended.

// vanished matches CRIU's log if a thread was gone when CRIU came to it, or a SIGSTOP had reached only some threads.
var vanished = regexp.MustCompile(`Unable to interrupt task|Unseizable non-zombie|Zombie thread|No such (process|file)|Individually stopped threads`)

// persistent matches the causes that vanished also matches, but that another attempt would meet again.
var persistent = regexp.MustCompile(`found, state D|Zombies with threads`)

// raced returns an engine.ErrMoment if a dump has failed because a thread ended while CRIU stopped the tree, or nil.
func (d *dump) raced() error {
	log := errorLines(readTail(osfile.Path(d.s.images, dumpLog)))
	if d.stopped || !vanished.MatchString(log) || persistent.MatchString(log) || !onlyCRIUTraces(d.tree, d.s.cmd.Process.Pid) {
		return nil
	}
	if _, was := d.engine.churning.Swap(d.tree, true); was && strings.Contains(log, "Timeout reached") {
		return nil // the freeze has not helped, and each attempt takes ten seconds
	}
	return errs.New(errs.Failed, "dump pid %d: one of its threads ended or got SIGSTOP while they were being stopped: %w", d.tree.Pid, engine.ErrMoment).
		WithNext("try again: they are then stopped all at once")
}

// onlyCRIUTraces reports whether the tree's root lives and no thread has another tracer.
func onlyCRIUTraces(t engine.Tree, criu int) bool {
	if root := proc.Status(t.Pid); root == "" || root.First("State") == "Z" {
		return false
	}
	for status := range proc.ThreadStatuses(proc.Tree(t.Pid, t.Cgroup)) {
		if tracer := status.Int("TracerPid"); tracer != 0 && tracer != criu {
			return false
		}
	}
	return true
}

// frozenAtMost, plus frozenPerThread for each thread, limits both the wait for the cgroup freeze and its duration. The
// freeze must end by itself, because CRIU waits for a parent in vfork, whose child has to run first.
const frozenAtMost, frozenPerThread = 250 * time.Millisecond, 5 * time.Millisecond

// freezeWhileStopping freezes the tree's cgroup until thaw is called or the time limit has passed. It returns when all threads
// have stopped.
func (d *dump) freezeWhileStopping(ctx context.Context) (thaw func() error, err error) {
	cgroup := d.tree.Cgroup
	threads, _ := os.ReadFile(filepath.Join(cgroup, "cgroup.threads")) // the freeze reports a cgroup that is gone
	most := frozenAtMost + time.Duration(bytes.Count(threads, []byte("\n")))*frozenPerThread
	thaw = sync.OnceValue(func() error {
		if d.handover.holds() { // CRIU has given up
			return nil
		}
		return setFrozen(cgroup, false)
	})
	if err := setFrozen(cgroup, true); err != nil {
		return thaw, err
	}
	if awaitFrozen(ctx, cgroup, most); d.enterHandlers() {
		awaitFrozen(ctx, cgroup, frozenAtMost)
	}
	time.AfterFunc(most, func() { _ = thaw() }) // the caller gets its result
	return thaw, nil
}

// awaitFrozen waits until all threads of a cgroup have stopped, but no longer than most. CRIU tries to stop them either
// way.
func awaitFrozen(ctx context.Context, cgroup string, most time.Duration) {
	ctx, cancel := context.WithTimeout(ctx, most)
	defer cancel()
	tick := time.NewTicker(200 * time.Microsecond)
	defer tick.Stop()
	for {
		events, _ := os.ReadFile(filepath.Join(cgroup, "cgroup.events"))
		if bytes.Contains(events, []byte("frozen 1")) || wait.On(ctx, tick.C) != nil {
			return
		}
	}
}
