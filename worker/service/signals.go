package service

import (
	"context"
	"slices"
	"time"

	"golang.org/x/sys/unix"

	"drover/internal/errs"
	"drover/internal/linux/proc"
	"drover/internal/wait"
	"drover/worker/records"
	"drover/worker/resources"
)

// When the first process of a pid namespace ends, the kernel kills the others. So the stop signal must reach each
// program that handles it before then.

// inits names the minimal init programs of containers. They only pass signals on to their first child, and end with it.
var inits = []string{"docker-init", "podman-init", "catatonit", "tini", "dumb-init"}

// endCheckEvery is how often a process is checked for its end.
const endCheckEvery = 10 * time.Millisecond

// endsWithin is how long a process that handles no stop signal gets to end by itself.
const endsWithin = time.Second

// stopProgram sends the stop signal to a command or a container. The kernel drops a signal for a pid 1 that has no
// handler; such a root is killed instead, and deaf is true. overdue reports whether the time for the stop is up.
func stopProgram(ctx context.Context, r records.Record, sig unix.Signal, overdue func() bool) (deaf bool, err error) {
	command := r.Pid
	if root, _ := proc.Stat(r.Pid); r.Spec.Init || slices.Contains(inits, root.Comm) {
		if children := proc.Children(r.Pid); len(children) > 0 { // orphans come later in the list
			command = children[0]
		}
	}
	if sig == unix.SIGTERM && isPrompt(command) {
		return hangUp(ctx, r, command, overdue)
	}
	if handles(command, sig) {
		return false, sendToRoot(r, sig)
	}
	if err := stopWrapped(ctx, r, sig, command, overdue); err != nil || overdue() {
		return false, err
	}
	spared := command == r.Pid && proc.InnerPid(r.Pid) == 1 && !inMask(proc.Status(r.Pid), "SigIgn", sig)
	if err := sendToRoot(r, sig); err != nil || !spared || endsSoon(ctx, r) || handles(r.Pid, sig) {
		return false, err
	}
	if err := ctx.Err(); err != nil {
		return false, err
	}
	return true, sendToRoot(r, unix.SIGKILL)
}

// stopWrapped stops the programs below a command, such as a shell without exec, that handle the signal. It returns when
// they have ended or are overdue.
func stopWrapped(ctx context.Context, r records.Record, sig unix.Signal, command int, overdue func() bool) error {
	var wrapped []records.Record
	for next := proc.Children(r.Pid); len(next) > 0; next = next[1:] {
		if p, err := proc.Stat(next[0]); err == nil && p.Pid != command && handles(p.Pid, sig) {
			wrapped = append(wrapped, records.Record{Spec: r.Spec, Pid: p.Pid, Birth: p.Birth})
		} else {
			next = append(next, proc.Children(next[0])...)
		}
	}
	for _, p := range wrapped {
		if err := sendToRoot(p, sig); err != nil {
			return err
		}
	}
	if wait.Until(ctx, endCheckEvery, func() bool { return !slices.ContainsFunc(wrapped, rootLives) || overdue() }) && len(wrapped) > 0 {
		endsSoon(ctx, r) // a wrapper that ends by itself passes their exit status on
	}
	return ctx.Err()
}

// endsSoon reports whether the root of r's tree ends within endsWithin.
func endsSoon(ctx context.Context, r records.Record) bool {
	ctx, cancel := context.WithTimeout(ctx, endsWithin)
	defer cancel()
	return wait.Until(ctx, endCheckEvery, func() bool { return !rootLives(r) })
}

// handles reports whether a process catches a signal, or may be waiting for it. sigwait(3) unblocks it meanwhile.
func handles(pid int, sig unix.Signal) bool {
	threads, _ := proc.Threads(pid) // one that has ended handles nothing
	return slices.ContainsFunc(threads, func(tid int) bool {
		status := proc.ThreadStatus(pid, tid)
		return inMask(status, "SigCgt", sig) || inMask(status, "SigBlk", sig) || proc.InCall(pid, tid, unix.SYS_RT_SIGTIMEDWAIT)
	})
}

// inMask reports whether a mask of signals in a process's status has sig.
func inMask(status proc.Fields, mask string, sig unix.Signal) bool {
	return sig > 0 && status.Bits(mask)>>(sig-1)&1 != 0
}

// sendToRoot sends a signal to the root of r's tree, unless that has ended.
func sendToRoot(r records.Record, sig unix.Signal) error {
	fd, err := unix.PidfdOpen(r.Pid, 0)
	if err != nil {
		return nil // it has ended
	}
	defer unix.Close(fd)
	if !resources.SameProcess(r.Pid, r.Birth) {
		return nil
	}
	if err := errs.Except(unix.PidfdSendSignal(fd, sig, nil, 0), unix.ESRCH); err != nil {
		return errs.New(errs.Forbidden, "signal the root of service %s, pid %d: %w", r.Spec.Name, r.Pid, err).
			WithNext("give the worker CAP_KILL")
	}
	return nil
}

// rootLives reports whether the root of r's tree is still there.
func rootLives(r records.Record) bool {
	return resources.SameProcess(r.Pid, r.Birth) && !resources.GonePid(r.Pid)
}
