package inject

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"os/signal"

	"golang.org/x/sys/unix"

	"drover/engine/calls"
	"drover/internal/linux/mqueue"
)

// Serve is the injector's main loop. It handles requests one at a time until the client closes the socket or dies, and
// always finishes the current one. It ignores SIGHUP, SIGINT, SIGQUIT and SIGTERM.
func Serve(socket *os.File) error {
	signal.Ignore(unix.SIGHUP, unix.SIGINT, unix.SIGQUIT, unix.SIGTERM)
	conn, err := net.FileConn(socket)
	socket.Close()
	if err != nil {
		return fmt.Errorf("serve at descriptor %d: %w", SocketFD, err)
	}
	defer conn.Close()
	c, ok := conn.(*net.UnixConn)
	if !ok {
		return fmt.Errorf("serve at descriptor %d: it is a socket of another kind: %T", SocketFD, conn)
	}
	type asked struct {
		request
		pidfd int
	}
	ctx, gone := context.WithCancel(context.Background())
	all, failed := make(chan asked), make(chan error, 1)
	go func() {
		defer close(all)
		defer gone() // checked before each thread is tried
		for {
			var r request
			pidfd, err := receive(c, &r)
			if err != nil {
				failed <- err
				return
			}
			all <- asked{r, pidfd}
		}
	}()
	var tracerDone chan error
	for r := range all {
		a, fd := r.serve(ctx, r.pidfd, &tracerDone)
		// If the client is gone, closing the descriptors is all the cleanup needed.
		if fd >= 0 {
			_ = send(c, a, fd)
			unix.Close(fd)
		}
		_ = send(c, a, -1)
		if r.pidfd >= 0 {
			unix.Close(r.pidfd)
		}
	}
	held.outlast()
	if err := <-failed; !errors.Is(err, io.EOF) {
		return fmt.Errorf("read an injection request: %w", err)
	}
	return nil
}

// serve executes the request. The caller owns the returned descriptor, which is -1 if there is none. tracerDone keeps
// the result channel of a running restoreTracer from one request to the next.
func (r request) serve(ctx context.Context, pidfd int, tracerDone *chan error) (a answer, fd int) {
	fd = -1
	var err error
	if calls.NeedsWatcher && r.entersWorkload() {
		_ = watch() // without it, the injection ends some calls with EINTR
	}
	switch {
	case !Supported:
		err = ErrMachine
	case r.Nothing:
	case r.AwaitTracer && *tracerDone != nil:
		err, *tracerDone = <-*tracerDone, nil
	case r.Watch:
		err = watch()
	case r.Waits != 0:
		fd, err = inFile(waitsSince(r.Waits))
	case r.Hidden != 0:
		fd, err = serveHidden(r, pidfd, &a)
	case pidfd < 0:
		err = fmt.Errorf("the request for pid %d has no pidfd", r.Pid)
	case r.Resume:
		err = resume(pidfd)
	case r.SaveRegisters:
		fd, err = inFile(saveRegisters(ctx, r.Pid, pidfd))
	case r.PutRegisters:
		err = putRegisters(ctx, r.Pid, pidfd)
	case r.Messages:
		fd, err = inFile(mqueue.Peek(pidfd))
	case r.Stash:
		err = updateStash(r, pidfd, &a)
	case r.HideClones:
		fd, err = inFile(hideClones(pidfd))
	case r.LinkFiller:
		err = linkFiller(pidfd)
	case r.Offer:
		fd, err = inFile(offer(r.Pid, pidfd))
	case r.Clone:
		fd, err = inFile(cloneAll(r.Pid, pidfd))
	case r.Disarm:
		err = disarm(r.Pid, pidfd)
	case r.Rings:
		err = installRings(r.Pid, pidfd)
	case r.TaskState:
		err = setTaskState(pidfd)
	case r.HideBacklog:
		err = startHidingBacklog(r.Pid, pidfd)
	case r.Install:
		err = install(r.Pid, &a)
	case r.Peek != nil:
		err = peekSignals(ctx, r.Pid, pidfd, *r.Peek, &a)
	case r.Close != nil:
		err = closeIn(ctx, r.Pid, pidfd, *r.Close, &a)
	case r.Foothold != 0:
		err = mapSite(ctx, r.Pid, pidfd, r.Foothold, &a)
	case r.Locks != nil:
		err = lock(ctx, r.Pid, pidfd, r.Locks, &a)
	case r.Semaphore:
		err = semaphore(ctx, r.Pid, pidfd, &a)
	case r.CopyFDs != nil:
		err = copyFDs(ctx, r.Pid, pidfd, *r.CopyFDs, &a)
	case r.TraceRestore:
		*tracerDone, err = startTracer(r.Pid, pidfd)
	case r.Enter != nil:
		err = inThread(ctx, r.Pid, pidfd, func(t *thread) error { return t.enter(*r.Enter) }, &a.Stopped)
	case r.Locate != nil:
		err = numberFrom(ctx, r.Pid, pidfd, &a, func(t *thread) (int64, error) { return t.open(r.Locate, unix.O_PATH) })
	case r.DenyWriteExec != nil:
		err = numberFrom(ctx, r.Pid, pidfd, &a, func(t *thread) (int64, error) { return t.denyWriteExec(*r.DenyWriteExec) })
	case r.Reap:
		err = inThread(ctx, r.Pid, pidfd, (*thread).reapChildren, &a.Stopped)
	case r.Filter != nil:
		fd, err = listen(ctx, r.Pid, pidfd, r.Filter, &a)
	default:
		_ = watch() // without it, a timeout that the injection interrupts starts over
		fd, err = userfaultfd(ctx, r.Pid, pidfd, &a)
	}
	if err != nil {
		a.fail(err)
	}
	return a, fd
}

// entersWorkload reports whether the request is for a running process of a workload, and is not for a userfaultfd.
func (r request) entersWorkload() bool {
	return r.Close != nil || r.Foothold != 0 || r.DenyWriteExec != nil && *r.DenyWriteExec == 0
}
