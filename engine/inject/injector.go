package inject

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"time"

	"golang.org/x/sys/unix"

	"drover/internal/linux/osfile"
)

// SocketFD is the descriptor on which the injector process inherits the socket for Serve.
const SocketFD = 3

// answerWithin exceeds the worst case for one request: four threads that do not stop, plus each timeout in thread.go
// once. Only an injector that is itself stopped or starved takes longer.
const answerWithin = 5 * time.Minute

// Injector is the client of an injector process. If the client dies, the process finishes its current request and
// exits. An Injector is not safe for concurrent use, and is unusable after ErrEnded.
type Injector struct {
	conn   *net.UnixConn
	cmd    *exec.Cmd
	stderr bytes.Buffer  // its standard error
	ended  chan struct{} // closed when it has exited
}

// Start runs cmd as an injector. cmd must call Serve on SocketFD. It needs its own session and cgroup, so that it is
// not killed together with this process. The caller closes the Injector.
func Start(cmd *exec.Cmd) (*Injector, error) {
	ours, theirs, err := osfile.SocketPair(unix.SOCK_SEQPACKET, "injector")
	if err != nil {
		return nil, fmt.Errorf("create the injector's socket: %w", err)
	}
	defer ours.Close()
	defer theirs.Close()
	conn, err := net.FileConn(ours)
	if err != nil {
		return nil, fmt.Errorf("create the injector's socket: %w", err)
	}
	i := &Injector{conn: conn.(*net.UnixConn), cmd: cmd, ended: make(chan struct{})}
	cmd.ExtraFiles, cmd.Stderr = []*os.File{theirs}, &i.stderr
	if err := cmd.Start(); err != nil {
		conn.Close()
		return nil, fmt.Errorf("start the injector: %w", err)
	}
	go func() {
		defer close(i.ended)
		_ = cmd.Wait() // the result is in cmd.ProcessState
	}()
	return i, nil
}

// Pid returns the pid of the injector process.
func (i *Injector) Pid() int { return i.cmd.Process.Pid }

// Close disconnects from the injector, which then exits. Descriptors that it returned stay valid.
func (i *Injector) Close() { i.conn.Close() }

// Uffd is a userfaultfd of another process's memory.
type Uffd struct {
	FD      int           // in this process, close-on-exec; closing it ends the tracking
	Number  int           // its number in the other process, for Stray
	Stopped time.Duration // how long a thread was stopped to create it
}

// Userfaultfd creates a userfaultfd in the process that pid and pidfd identify. The descriptor is neither enabled
// (UFFDIO_API) nor registered. The call needs permission to trace the process, and returns unix.ESRCH if it has exited.
//
// It blocks until a thread stops, usually for microseconds. If ctx ends, it finishes with the current thread, and the
// Injector is unusable afterwards.
//
// If another thread forks while the descriptor exists in the process, the child inherits a copy. See Stray.
func (i *Injector) Userfaultfd(ctx context.Context, pid, pidfd int) (Uffd, error) {
	a, fd, err := i.ask(ctx, request{Pid: pid}, pidfd)
	return Uffd{FD: fd, Number: a.Number, Stopped: a.Stopped}, err
}

// CloseStray closes a copy that Stray found. It blocks and fails like Userfaultfd.
func (i *Injector) CloseStray(ctx context.Context, pid, pidfd int, u Uffd) error {
	_, _, err := i.ask(ctx, request{Pid: pid, Close: &u.Number}, pidfd)
	return err
}

// ask sends a request and waits for the answer. It returns a descriptor only on success, and only if the request
// creates one.
func (i *Injector) ask(ctx context.Context, r request, pidfd int) (a answer, fd int, err error) {
	if err := ctx.Err(); err != nil {
		return a, -1, err
	}
	// The injector notices the cancellation before it tries the next thread. Wait for its answer anyway, because a
	// thread may be traced until then.
	stop := context.AfterFunc(ctx, func() { _ = i.conn.CloseWrite() })
	defer stop()
	_ = i.conn.SetDeadline(time.Now().Add(answerWithin))
	if err = send(i.conn, r, pidfd); err == nil {
		fd, err = i.answered(&a)
	}
	if err != nil {
		return a, -1, errors.Join(i.broken(err), ctx.Err())
	}
	return a, fd, a.err()
}

// answered waits for the answer. A descriptor arrives in an earlier message, so the injector has closed its copy by the
// time of the answer.
func (i *Injector) answered(a *answer) (fd int, err error) {
	fd, err = receive(i.conn, a)
	if err != nil || fd < 0 {
		return fd, err
	}
	_, err = receive(i.conn, a)
	if err != nil {
		unix.Close(fd)
		return -1, err
	}
	return fd, nil
}

// broken returns an error that describes the injector's state. It does not kill a hung injector, which may have a
// thread stopped.
func (i *Injector) broken(err error) error {
	if errors.Is(err, os.ErrDeadlineExceeded) {
		return fmt.Errorf("the injector (pid %d) has not answered within %s: %w", i.Pid(), answerWithin, ErrEnded)
	}
	select {
	case <-i.ended:
		first, _, _ := bytes.Cut(i.stderr.Bytes(), []byte("\n"))
		return fmt.Errorf("the injector (pid %d): %w: %s %s", i.Pid(), ErrEnded, i.cmd.ProcessState, first)
	case <-time.After(time.Second): // if its exit closed the socket, Wait returns well before this
		return fmt.Errorf("the injector (pid %d): %w: %w", i.Pid(), ErrEnded, err)
	}
}
