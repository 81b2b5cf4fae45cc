package pod

import (
	"context"
	"errors"
	"time"

	"golang.org/x/sys/unix"

	"drover/engine"
	"drover/internal/errs"
	"drover/internal/linux/proc"
	"drover/internal/wait"
	"drover/worker/driver/pod/kube"
	"drover/worker/keeper"
	"drover/worker/records"
)

// A `kubectl exec` cannot move, so it is killed just before the freeze. None of its processes may fall to the container's
// init: that may never reap them, or take their death for a crash of its own children, as PostgreSQL does. Nor may a shell
// go on to its next command. So all are stopped first, and each is made to reap its killed children before it dies.

// signalWithin bounds the wait for one process to stop or to die.
const signalWithin = time.Second

// endSessions kills what was started in r's container from outside. It spares what may be a probe: the freeze is repeated
// until that has ended, or is too old.
func endSessions(ctx context.Context, r records.Record) (err error) {
	ctx = context.WithoutCancel(ctx) // nothing is left stopped
	for _, p := range kube.Sessions(r.Pid, r.Place.Cgroup) {
		if len(r.Spec.Pod.Probes.Commands) == 0 || p.Age() > kube.ProbeTime {
			err = errors.Join(err, stopAll(ctx, p).kill(ctx))
		}
	}
	return errs.WrapAs(errs.Failed, err, "end its exec sessions")
}

// freezeBetweenProbes makes the freeze wait for the end of a probe that runs just then. On a busy node probes take so long
// that most freezes would meet one, and fail.
func freezeBetweenProbes(r records.Record, req *engine.DumpRequest) {
	ready := req.BeforeFreeze
	if ready == nil || len(r.Spec.Pod.Probes.Commands) == 0 {
		return
	}
	req.BeforeFreeze = func(ctx context.Context) error {
		if err := ready(ctx); err != nil {
			return err
		}
		ctx, cancel := context.WithTimeout(ctx, kube.ProbeTime)
		defer cancel()
		wait.Until(ctx, 5*time.Millisecond, func() bool { return len(kube.Sessions(r.Pid, r.Place.Cgroup)) == 0 })
		return nil
	}
}

// stopped is a stopped process with its descendants. It is nil for one that has gone.
type stopped struct {
	proc.Process
	pidfd    int
	children []*stopped
}

// stopAll stops a process and all below it.
func stopAll(ctx context.Context, p proc.Process) *stopped {
	pidfd, err := unix.PidfdOpen(p.Pid, 0)
	if err != nil {
		return nil
	}
	if now, err := proc.Stat(p.Pid); err != nil || now.Birth != p.Birth {
		unix.Close(pidfd)
		return nil
	}
	s := &stopped{Process: p, pidfd: pidfd}
	s.signal(ctx, unix.SIGSTOP, func(now proc.Process) bool { return now.State == "T" || now.Zombie() })
	for _, pid := range proc.Children(p.Pid) {
		if child, err := proc.Stat(pid); err == nil && child.Parent == p.Pid {
			s.children = append(s.children, stopAll(ctx, child))
		}
	}
	return s
}

// signal sends a signal, and waits until it has had its effect or the process is gone.
func (s *stopped) signal(ctx context.Context, signal unix.Signal, done func(proc.Process) bool) {
	ctx, cancel := context.WithTimeout(ctx, signalWithin)
	defer cancel()
	_ = unix.PidfdSendSignal(s.pidfd, signal, nil, 0) // it may have ended
	wait.Until(ctx, time.Millisecond, func() bool {
		now, err := proc.Stat(s.Pid)
		return err != nil || now.Birth != s.Birth || done(now)
	})
}

// kill kills the processes, children first.
func (s *stopped) kill(ctx context.Context) (err error) {
	if s == nil {
		return nil
	}
	defer unix.Close(s.pidfd)
	for _, child := range s.children {
		err = errors.Join(err, child.kill(ctx))
	}
	if len(s.children) > 0 {
		err = errors.Join(err, s.reap(ctx))
	}
	s.signal(ctx, unix.SIGKILL, func(now proc.Process) bool { return now.Zombie() && now.Threads <= 1 })
	return err
}

func (s *stopped) reap(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, 10*signalWithin)
	defer cancel()
	injector, err := keeper.StartInjector()
	if err != nil {
		return err
	}
	defer injector.Close()
	return injector.Reap(ctx, s.Pid, s.pidfd)
}
