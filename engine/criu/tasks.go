package criu

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"

	"drover/engine"
	"drover/engine/image"
	"drover/engine/inject"
	"drover/engine/tasks"
	"drover/internal/errs"
	"drover/internal/linux/freezer"
	"drover/internal/linux/osfile"
	"drover/internal/linux/proc"
)

// hiddenTasks hides a tree's plain threads and forks from CRIU, and describes them in its place (see package tasks).
// They are chosen while the tree's cgroup is frozen, and the injector keeps them stopped while that is thawed for CRIU.
//
// All methods work on a nil hiddenTasks, which hides nothing.
type hiddenTasks struct {
	listings atomic.Pointer[taskListings] // nil unless tasks are hidden

	relies bool   // something was chosen that holds only while the tree does not run
	reason string // why CRIU dumps the tasks that are not hidden

	choice   *tasks.Choice // nil unless tasks are hidden
	hidden   map[int]bool  // their ids on this host
	injector *inject.Injector
	stopped  func() error // waits until the injector has stopped them
	contexts func() (map[int]image.Context, error)
	written  func() error // waits until their pages are in the images
	release  func()       // lets them go; idempotent
}

// newHiddenTasks returns nil if all tasks of the tree are left to CRIU.
func (d *dump) newHiddenTasks(req engine.DumpRequest) *hiddenTasks {
	if !req.Options.CarryTasks || d.whyNoHiding(d.countTasks()) != "" {
		return nil
	}
	return &hiddenTasks{reason: "the service could not be held for reading them"} // until hideTasks has
}

func (d *dump) countTasks() int {
	threads, _ := os.ReadFile(filepath.Join(d.tree.Cgroup, "cgroup.threads")) // a tree without a cgroup has none
	return bytes.Count(threads, []byte("\n"))
}

var fewPlainTasks = fmt.Sprintf("fewer than %d are plain", tasks.Least)

// whyNoHiding returns "" if the dump can look for plain tasks in a tree that has this many tasks.
func (d *dump) whyNoHiding(taskCount int) string {
	at, failed := d.engine.unplain.Load(d.tree)
	switch {
	case taskCount <= tasks.Least:
		return fewPlainTasks
	case d.hidden == nil || d.engine.resumer == nil:
		return "drover cannot answer CRIU's calls in this dump"
	case d.rings != nil:
		return "the service has an io_uring"
	case d.hidden.late != nil: // the interceptor comes after CRIU has listed the tasks
		return "the service has seccomp filters"
	case failed && time.Since(at.(time.Time)) < retryHidingAfter:
		return "a recent dump by drover has failed; see the keeper's log"
	}
	if err := tasks.Available(); err != nil {
		return err.Error()
	}
	return ""
}

// statsAtHold returns the statistics of a dump that has reached its hold.
func (d *dump) statsAtHold(o engine.Options) engine.Stats {
	stats := engine.Stats{Frozen: time.Since(d.frozen), CRIUTasks: d.countTasks()}
	if h := d.tasks; h != nil {
		stats.CRIUTasks, stats.CRIUReason = stats.CRIUTasks-len(h.hidden), h.reason
	} else if o.CarryTasks {
		stats.CRIUReason = d.whyNoHiding(stats.CRIUTasks)
	}
	return stats
}

// hideTasks chooses the tasks of the frozen tree, and begins to stop them.
func (d *dump) hideTasks(req engine.DumpRequest, external []string) (err error) {
	h := d.tasks
	if h == nil || !freezer.Frozen(d.tree.Cgroup) {
		return nil
	}
	if h.injector, _ = d.handover.Injector().(*inject.Injector); h.injector == nil {
		return nil
	}
	tree := tasks.Tree{Root: d.tree.Pid, External: external}
	if d.files != nil && !req.Options.InSet { // the connections of a set are not locked yet
		tree.Carry = func(pids []int, whole map[int]bool) map[int]image.Hidden {
			if h.relies, err = true, d.lockTraffic(); err != nil {
				return nil
			}
			d.startHidingFiles(func() error { return nil }, pids, whole)
			return d.files.chosen().Hidden
		}
	}
	choice, causes, unread := tasks.Choose(tree)
	if errors.Is(unread, tasks.ErrVfork) { // CRIU would wait until the cgroup thaws by itself
		return unread
	}
	if h.reason = causes.String(); unread != nil {
		h.reason = unread.Error()
		d.engine.log.Info("CRIU moves all threads and processes, which takes longer", "pid", d.tree.Pid, "reason", unread)
	} else if choice == nil {
		h.reason = fewPlainTasks + "; " + h.reason
	}
	if err != nil || choice == nil {
		return err
	}
	tids := choice.Hidden()
	h.relies, h.choice, h.hidden = true, choice, make(map[int]bool, len(tids))
	for _, tid := range tids {
		h.hidden[tid] = true
	}
	h.stopped = inBackground(func() error {
		return h.injector.StopHidden(context.Background(), tids, d.tree.Cgroup, d.s.cmd.Process.Pid)
	})
	h.release = sync.OnceFunc(func() {
		h.wait()
		_ = h.injector.ReleaseHidden(context.Background()) // the end of the injector does that too
	})
	d.handover.detachWith(h.release)
	images := osfile.Path(d.s.images, ".")
	h.written = inBackground(func() error { return choice.WritePages(images, scanAnonymous) })
	listings, err := newTaskListings(images, choice, d.insidePids)
	h.listings.Store(listings)
	return err
}

// scanAnonymous implements tasks.Scan.
func scanAnonymous(file *os.File, anonymous []image.Range) (pages []image.Range, err error) {
	s := &hiddenSpace{may: anonymous}
	if proc.HasScan() {
		err = s.inspect(file, categories())
	} else {
		err = s.walk(file, nil)
	}
	if s.guarded {
		err = errors.New("it has guard pages")
	}
	return s.pages, err
}

// any reports whether tasks are hidden.
func (h *hiddenTasks) any() bool { return h != nil && h.choice != nil }

func (h *hiddenTasks) reliesOnFreeze() bool { return h != nil && h.relies }

// hides reports whether a thread, or a process with that pid, is hidden.
func (h *hiddenTasks) hides(tid int) bool { return h.any() && h.hidden[tid] }

// threads returns all threads of the stopped tree, hidden or not.
func (h *hiddenTasks) threads(root int) (all []stoppedThread) {
	if !h.any() {
		return stoppedThreads(proc.Below(root))
	}
	for _, threads := range h.choice.All {
		for _, t := range threads {
			all = append(all, stoppedThread{threads[0].OnHost, t.OnHost, threads[0].Inner, t.Inner})
		}
	}
	return all
}

// awaitStop returns when the hidden tasks are stopped. CRIU must have stopped the others, and the cgroup must still be frozen.
func (h *hiddenTasks) awaitStop(cgroup string) (err error) {
	if h.any() {
		err = errors.Join(h.stopped(), h.listings.Load().remove())
	}
	if err == nil && h.reliesOnFreeze() && !freezer.Frozen(cgroup) {
		err = errors.New("the service has run since they were chosen")
	}
	return err
}

// fetchContexts begins to fetch the contexts, when the injector has answered the request of before.
func (h *hiddenTasks) fetchContexts(before func()) {
	if h.any() {
		h.contexts = sync.OnceValues(func() (map[int]image.Context, error) {
			before()
			return h.injector.HiddenContexts(context.Background())
		})
		go h.contexts() //nolint:errcheck // describe gets the result
	}
}

// wait returns when nothing reads the tasks or writes to the images any more.
func (h *hiddenTasks) wait() {
	if !h.any() {
		return
	}
	_, _ = h.stopped(), h.written() // the dump has reported them, or has failed before
	if h.contexts != nil {
		_, _ = h.contexts()
	}
}

// describe adds the hidden tasks to the images of the finished dump in dir.
func (h *hiddenTasks) describe(dir string) error {
	if !h.any() {
		return nil
	}
	contexts, err := h.contexts()
	if err = cmp.Or(err, h.written()); err != nil {
		return err
	}
	families, err := h.choice.Describe(contexts)
	if err != nil {
		return err
	}
	return image.AddClones(dir, families, h.choice.Shown)
}

// check fails if a hidden task may have run. Call it when the tree's cgroup is frozen.
func (h *hiddenTasks) check() error {
	if !h.any() {
		return nil
	}
	return h.injector.CheckHidden(context.Background())
}

// applyFinal sends the hidden forks the signal that CRIU sends to the other processes, and lets all hidden tasks go. The tree's
// cgroup must be frozen. A signal of 0 is not sent.
func (h *hiddenTasks) applyFinal(signal unix.Signal) {
	if !h.any() {
		return
	}
	for _, pid := range h.choice.Forks() {
		if signal != 0 {
			_ = unix.Kill(pid, signal) // its frozen parent has not reaped it
		}
	}
	h.release()
}

// retryHidingAfter is how long a tree's tasks are left to CRIU after a dump that has failed while they were hidden.
const retryHidingAfter = 10 * time.Minute

// withoutHiding returns the error of a dump that has failed. If hiding tasks may be the cause, that is an engine.ErrMoment, and
// the next attempt hides none.
func (d *dump) withoutHiding(ctx context.Context, err error) error {
	if err == nil || !d.tasks.reliesOnFreeze() && !errors.Is(err, tasks.ErrVfork) || d.callerFailed.Load() || ctx.Err() != nil || errors.Is(err, engine.ErrMoment) {
		return err
	}
	d.engine.unplain.Store(d.tree, time.Now())
	d.engine.log.Warn("CRIU moves all threads and processes for a while, which takes longer", "pid", d.tree.Pid, "error", err)
	return errs.New(errs.Failed, "%s: %w", err.Error(), engine.ErrMoment).WithNext("try again: CRIU then dumps all threads and processes")
}
