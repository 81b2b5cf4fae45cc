package inject

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"time"

	"golang.org/x/sys/unix"

	"drover/engine/calls"
	"drover/internal/errs"
	"drover/internal/linux/freezer"
	"drover/internal/linux/osfile"
	"drover/internal/linux/proc"
	"drover/internal/wait"
)

// Resume thaws a frozen tree, and continues the system calls that the freeze has interrupted. It skips threads that
// another process traces. After an error the tree may still be frozen. It does nothing if r has no pids.
func (i *Injector) Resume(ctx context.Context, r calls.Resumption) error {
	file, err := jsonFile(r)
	if err != nil {
		return err
	}
	defer file.Close()
	_, _, err = i.ask(ctx, request{Resume: true}, int(file.Fd()))
	return err
}

// sleeper is a thread of a tree that is being resumed.
type sleeper struct {
	thread
	pid   int
	alone bool // its process has no other thread
	plan  calls.Plan
}

// resume holds all threads by ptrace from before the thaw until their calls are ready, and then lets them go together.
func resume(file int) error {
	var r calls.Resumption
	if err := readJSON(file, &r); err != nil {
		return err
	}
	if len(r.Pids) == 0 {
		return nil
	}
	defer exitIfKilled(r.Pids)()
	var err error
	inRealTime(func() { // the tree waits for this process, so it should not wait for other programs
		err = asTracer(func() error { return handOver(r) })
	})
	return err
}

// handOver is the part of resume that runs on the tracing thread.
func handOver(r calls.Resumption) error {
	all := stopAll(r.Pids, r.Detaching)
	if r.Faulted != nil {
		return enterHandlers(all, r)
	}
	if r.Cloned {
		if err := unparkClones(all, r.Stopped); err != nil {
			return err
		}
	}
	err := putAllRegisters(all, r)
	if err != nil && r.Restored != nil {
		return err
	}
	err = errors.Join(err, setAllRegisters(all, r))
	if err := freezer.Release(r.Cgroup); err != nil {
		return fmt.Errorf("thaw the cgroup: %w", err)
	}
	if freezer.Lapsed(r.Cgroup) { // it is still frozen, so its threads can make no call
		return err
	}
	return errors.Join(err, finishCalls(all))
}

// exitIfKilled ends the injector if all the processes are killed before stop is called. Its tracing thread may be waiting
// for a page that a filler will never supply. Until that thread reaps the dead threads, their init cannot end, and the
// kill never completes.
func exitIfKilled(pids []int) (stop func()) {
	const every = 500 * time.Millisecond
	alive := func(pid int) bool {
		p, err := proc.Stat(pid)
		return err == nil && p.RSS > 0 // an init that waits for its children has no memory, but is no zombie yet
	}
	ctx, stop := context.WithCancel(context.Background())
	go func() {
		for wait.Sleep(ctx, every) {
			if !slices.ContainsFunc(pids, alive) && ctx.Err() == nil {
				fmt.Fprintln(os.Stderr, "the service was killed during its handover")
				os.Exit(1) //nolint:forbidigo // nothing else ends the blocked thread
			}
		}
	}()
	return stop
}

// enterHandlers thaws the stopped tree for as long as its faulted threads need to take their signals.
func enterHandlers(all []*sleeper, r calls.Resumption) error {
	err := freezer.Release(r.Cgroup)
	for _, s := range all {
		if err == nil && slices.Contains(r.Faulted, s.tid) && !freezer.Lapsed(r.Cgroup) {
			err = errs.Except(s.takeSignals(), unix.ESRCH)
		}
	}
	return errors.Join(err, freezer.Hold(r.Cgroup))
}

// stopAll traces and stops the threads of frozen processes.
func stopAll(pids []int, detaching bool) (all []*sleeper) {
	var until time.Time // another tracer is waited for
	if detaching {
		until = time.Now().Add(callWithin)
	}
	var interrupted []*sleeper
	for _, pid := range pids {
		tids, _ := proc.Threads(pid) // it may have been killed
		for _, tid := range tids {
			s := &sleeper{thread: thread{tid: tid, yields: true}, pid: pid, alone: len(tids) == 1}
			if s.seizeBy(until) == nil && unix.PtraceInterrupt(tid) == nil { // else it has ended, or has a tracer
				interrupted = append(interrupted, s)
			}
		}
	}
	timeout := stopWithin
	for _, s := range interrupted {
		switch err := s.awaitStop(timeout); {
		case err == nil:
			all = append(all, s)
		case errors.Is(err, ErrStuck): // it sleeps uninterruptibly, as during vfork, and so has no call to continue
			timeout = 0
		}
	}
	return all
}

// seizeBy attaches to the thread like seize. If another tracer still has the thread, it tries again until the given
// time.
func (s *sleeper) seizeBy(until time.Time) error {
	for time.Now().Before(until) {
		if ptrace(unix.PTRACE_SEIZE, s.tid, 0, unix.PTRACE_O_TRACESYSGOOD|ptraceSuspendSeccomp) == nil {
			return nil
		}
		if proc.StatusHead(s.tid).Int("TracerPid") == 0 {
			break
		}
		nap()
	}
	return s.seize()
}

func setAllRegisters(all []*sleeper, r calls.Resumption) (failed error) {
	if r.Since != 0 {
		r.Waits, _ = waitsSince(r.Since) // the client knows if there is no Watcher
	}
	for _, s := range all {
		failed = cmp.Or(failed, errs.Except(s.setRegisters(r), unix.ESRCH))
	}
	return failed
}

func (s *sleeper) setRegisters(r calls.Resumption) (err error) {
	if err := s.saved.read(s.tid); err != nil {
		return err
	}
	if call, was := r.Restored[s.tid]; was {
		s.saved.setCall(call)
	}
	known := calls.Thread{
		Wait: r.Waits[s.tid], Watched: r.Waits != nil, KeptBlock: r.Restored == nil && s.tid != s.pid, Untouched: r.Since != 0,
	}
	if r.Restored != nil {
		known.HasPeer = s.hasPeer
	}
	s.plan, err = s.decide(known)
	if r.Restored != nil {
		for _, address := range s.saved.lockWords(s.plan) {
			s.readMemory(address, make([]byte, 1)) // which the filler answers
		}
	}
	return err
}

// hasPeer reports whether a descriptor of the thread's process has a connected socket.
func (s *sleeper) hasPeer(number int) bool {
	fd, err := osfile.DuplicateFrom(s.pid, number)
	if err != nil {
		return false
	}
	defer unix.Close(fd)
	_, err = unix.Getpeername(fd)
	return err == nil
}

// finishCalls carries out the plans of a thawed tree. No thread runs its own code meanwhile.
func finishCalls(all []*sleeper) (failed error) {
	stopping := map[int]bool{}
	shorten := func(scratch bool) func(*sleeper) error {
		return func(s *sleeper) error {
			if s.plan.Timeout == nil || s.plan.Timeout.Scratch != scratch {
				return nil
			}
			return s.shorten(s.pid, *s.plan.Timeout, !stopping[s.pid])
		}
	}
	steps := []func(*sleeper) error{
		// A thread that makes a call can take SIGSTOP, which would hide that its process is to stop.
		func(s *sleeper) error {
			if s.tid == s.pid && (!s.alone || s.plan.Timeout != nil && !s.plan.Timeout.Scratch) {
				stopping[s.pid] = s.halted || stopPending(proc.Status(s.pid))
			}
			return nil
		},
		func(s *sleeper) error { return errors.Join(s.rearm(s.plan.Rearm), s.reenter(s.plan.Reenter)) },
		// The kernel gives a process's signal to its first thread if it can, and programs rely on that. After a stop it
		// goes to whichever thread runs first.
		func(s *sleeper) error {
			if s.tid != s.pid || s.alone || stopping[s.pid] {
				return nil
			}
			return s.takeSignals()
		},
		shorten(false),
		shorten(true), // these timeouts begin when the threads are let go
	}
	for _, step := range steps {
		for _, s := range all {
			err := errs.Except(step(s), unix.ESRCH)
			if errors.Is(err, ErrStuck) { // the cgroup has been frozen again
				return err
			}
			if failed == nil && err != nil {
				failed = fmt.Errorf("continue the call of thread %d: %w", s.tid, err)
			}
		}
	}
	return failed
}
