package criu

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"net"
	"os"
	"os/exec"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/checkpoint-restore/go-criu/v8/rpc"
	"golang.org/x/sys/unix"

	"drover/engine"
	"drover/internal/linux/oldkernel"
	"drover/internal/linux/osfile"
	"drover/internal/linux/thread"
)

// maxMessage bounds one message from CRIU; error texts are the largest and stay below 4 KiB.
const maxMessage = 64 << 10

// swrk is one `criu swrk` process and its RPC connection (criu/cr-service.c). An exchange is one request, notifications
// that each need an answer, and one result. Only kill and gone are safe for concurrent use.
type swrk struct {
	cmd  *exec.Cmd
	conn *net.UnixConn
	gone chan struct{} // closed once the process is reaped and how is set
	how  string

	message [maxMessage]byte // buffer for receive

	images     *os.File    // a descriptor of our own for the images directory, nil without one
	stderr     *os.File    // CRIU's output from before it opened its log
	beside     []io.Closer // kept open while the process lives
	closeFiles sync.Once

	external []string // resources that the next answer adds to those of the request

	forked forked
}

// forked says what happens to CRIU's children if they outlive it. The zero value kills them, because they would wait
// for CRIU forever.
type forked struct {
	lives bool      // the children are a restored tree, and are not killed
	by    *launcher // starts CRIU and so inherits the survivors; nil if this process does
}

// firstFD is the descriptor number, in CRIU, of the first file passed to start. The RPC socket is 3.
const firstFD = 4

// start starts CRIU, which then waits for a request. CRIU gets files as descriptors from firstFD up, and inherits no
// others. images, if not nil, is duplicated and stays open until kill or close.
func start(path string, images *os.File, files ...*os.File) (*swrk, error) {
	return startFrom(nil, forked{}, path, images, files...)
}

// startFrom starts CRIU like start, but from a thread that first runs prepare. CRIU inherits that thread's state, such
// as namespaces and seccomp filters. The changes are not undone; the thread is discarded.
func startFrom(prepare []func() error, rest forked, path string, images *os.File, files ...*os.File) (_ *swrk, err error) {
	s := &swrk{gone: make(chan struct{}), forked: rest}
	defer func() {
		if err != nil {
			s.release()
		}
	}()
	if rest.by != nil {
		s.beside = append(s.beside, rest.by.conn)
	}
	theirs, err := s.connect()
	if err != nil {
		return nil, fmt.Errorf("make a socket for criu: %w", err)
	}
	defer theirs.Close()
	if images != nil {
		if s.images, err = osfile.Duplicate(images); err != nil {
			return nil, fmt.Errorf("keep the images directory open: %w", err)
		}
	}
	if s.stderr, err = osfile.InMemory("criu-stderr"); err != nil {
		return nil, fmt.Errorf("create a file for criu's standard error: %w", err)
	}
	// Skip CRIU's configuration files, because a request cannot clear their options (leave-running, lazy-pages). The
	// environment is replaced too, because it may name more files.
	s.cmd = exec.Command(path, "--no-default-config", "swrk", "3")
	s.cmd.Stderr = s.stderr
	s.cmd.ExtraFiles = append([]*os.File{theirs}, files...)
	s.cmd.Env = []string{"PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin", "LC_ALL=C"}
	if oldkernel.Lacks(6, 7) {
		s.cmd.Env = append(s.cmd.Env, "CRIU_FAULT=135") // FI_DONT_USE_PAGEMAP_SCAN
	}
	s.cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
	if err := keepDescriptors(); err != nil {
		return nil, err
	}
	if len(prepare) > 0 {
		err = onDoomedThread(append(slices.Clone(prepare), s.begin))
	} else {
		err = s.begin()
	}
	if err != nil {
		return nil, fmt.Errorf("start criu: %w", err)
	}
	go func() {
		s.how = s.wait()
		_ = s.conn.CloseRead() // its children keep the socket open, so force EOF; queued messages stay readable
		close(s.gone)
	}()
	return s, nil
}

// keepDescriptors marks the descriptors that this process inherited as close-on-exec, so that CRIU does not get them.
// Go's own descriptors are marked already.
func keepDescriptors() error {
	if err := unix.CloseRange(3, math.MaxInt32, unix.CLOSE_RANGE_CLOEXEC); err != nil {
		return fmt.Errorf("mark descriptors close-on-exec before starting criu: %w", err)
	}
	return nil
}

// begin starts the process.
func (s *swrk) begin() error {
	if s.forked.by != nil {
		return s.forked.by.start(s.cmd, s.stderr)
	}
	return s.cmd.Start()
}

// wait waits for the process and returns how it exited.
func (s *swrk) wait() string {
	if s.forked.by != nil {
		return s.forked.by.wait()
	}
	if !s.forked.lives {
		s.endGroup()
	}
	_ = s.cmd.Wait() // ProcessState has the result
	return s.cmd.ProcessState.String()
}

// endGroup waits for the process to exit, and kills the rest of its process group. It does not reap the process, so the
// group id cannot have been reused.
func (s *swrk) endGroup() {
	pid := s.cmd.Process.Pid
	for {
		if err := unix.Waitid(unix.P_PID, pid, nil, unix.WEXITED|unix.WNOWAIT, nil); !errors.Is(err, unix.EINTR) {
			break
		}
	}
	_ = unix.Kill(-pid, unix.SIGKILL) // the group still contains CRIU's zombie
}

// onDoomedThread runs steps on a thread that exits afterwards.
func onDoomedThread(steps []func() error) error { return thread.Doomed(steps...) }

// connect creates the RPC socket and returns CRIU's end.
func (s *swrk) connect() (theirs *os.File, err error) {
	ours, theirs, err := osfile.SocketPair(unix.SOCK_SEQPACKET, "criu")
	if err != nil {
		return nil, err
	}
	defer ours.Close()
	conn, err := net.FileConn(ours)
	if err != nil {
		theirs.Close()
		return nil, err
	}
	s.conn = conn.(*net.UnixConn)
	return theirs, nil
}

// release closes this process's end of the connection and all related files.
func (s *swrk) release() {
	s.closeFiles.Do(func() {
		if s.conn != nil {
			s.conn.Close()
		}
		osfile.CloseAll(s.beside)
		for _, f := range []*os.File{s.stderr, s.images} {
			if f != nil {
				f.Close()
			}
		}
	})
}

// withPath calls f with a path that leads to dir until f returns, even if dir is closed meanwhile. That Close does not
// wait for f. A goroutine that may outlast release uses withPath for the images, because their number may be reused.
func withPath(dir *os.File, f func(path string) error) error {
	return osfile.Control(dir, func(fd int) error { return f(osfile.FDPath(fd)) })
}

// send sends one request or answer. It fails with engine.ErrLost when CRIU has ended.
func (s *swrk) send(req *rpc.CriuReq) error {
	b, err := req.MarshalVT()
	if err != nil {
		return fmt.Errorf("encode criu request: %w", err)
	}
	_, err = s.conn.Write(b)
	if errors.Is(err, unix.EPIPE) || errors.Is(err, unix.ECONNRESET) {
		return s.lost(err)
	}
	if err != nil {
		return fmt.Errorf("send to criu: %w", err)
	}
	return nil
}

// lost returns engine.ErrLost with how CRIU exited or, if that is unknown, with err.
func (s *swrk) lost(err error) error {
	if how := s.end(); how != nil {
		err = how
	}
	return fmt.Errorf("%w: %v", engine.ErrLost, err) //nolint:errorlint // it is lost, whatever else its end may look like
}

// answer answers a notification. An abort must be sent as false, because parts of CRIU treat a closed socket as "go
// on".
func (s *swrk) answer(ok bool) error {
	req := &rpc.CriuReq{Type: rpc.CriuReqType_NOTIFY.Enum(), NotifySuccess: new(ok)}
	if len(s.external) > 0 {
		req.Opts, s.external = &rpc.CriuOpts{ImagesDirFd: new(int32(-1)), External: s.external}, nil
	}
	return s.send(req)
}

// receive waits for the next message until ctx is done. It fails with engine.ErrLost when CRIU has ended.
func (s *swrk) receive(ctx context.Context) (*rpc.CriuResp, error) {
	b := s.message[:]
	n, err := s.read(ctx, b)
	switch {
	case ctx.Err() != nil:
		return nil, context.Cause(ctx)
	case err != nil || n == 0:
		return nil, s.lost(err)
	}
	resp := new(rpc.CriuResp)
	if err := resp.UnmarshalVT(b[:n]); err != nil {
		return nil, fmt.Errorf("decode criu's answer: %w", err)
	}
	return resp, nil
}

// read reads one message into b, until ctx is done.
func (s *swrk) read(ctx context.Context, b []byte) (int, error) {
	stop := context.AfterFunc(ctx, func() { _ = s.conn.SetReadDeadline(time.Unix(1, 0)) })
	defer stop()
	for {
		n, err := osfile.ReadMessage(s.conn, b)
		if !errors.Is(err, os.ErrDeadlineExceeded) || ctx.Err() != nil {
			return n, err
		}
		_ = s.conn.SetReadDeadline(time.Time{}) // left by an earlier context; on failure the next read reports it
		if ctx.Err() != nil {                   // ctx ended just now, and its deadline may have been cleared
			return 0, ctx.Err()
		}
	}
}

// ended reports whether the process has exited.
func (s *swrk) ended() bool {
	select {
	case <-s.gone:
		return true
	default:
		return false
	}
}

// end waits up to a second for the process to exit after its socket has closed. It returns how it exited, with its
// standard error, or nil if it is still running.
func (s *swrk) end() error {
	select {
	case <-s.gone:
	case <-time.After(time.Second):
		return nil
	}
	how := s.how
	said := make([]byte, 4096)
	n, _ := s.stderr.ReadAt(said, 0)
	if text := strings.TrimSpace(string(said[:n])); text != "" {
		how += ": " + text
	}
	return errors.New(how)
}

// talk sends a request and returns its result. It passes each notification to on and sends ok as the answer. If on
// returns hold, talk instead returns that notification unanswered.
func (s *swrk) talk(ctx context.Context, req *rpc.CriuReq, on func(*rpc.CriuNotify) (ok, hold bool)) (*rpc.CriuResp, error) {
	if err := s.send(req); err != nil {
		return nil, err
	}
	return s.listen(ctx, on)
}

// listen receives notifications and the result like talk, for a request that was already sent.
func (s *swrk) listen(ctx context.Context, on func(*rpc.CriuNotify) (ok, hold bool)) (*rpc.CriuResp, error) {
	for {
		resp, err := s.receive(ctx)
		if err != nil {
			return nil, err
		}
		if resp.GetType() != rpc.CriuReqType_NOTIFY {
			return resp, nil
		}
		ok, hold := on(resp.GetNotify())
		if hold {
			return resp, nil
		}
		if err := s.answer(ok); err != nil {
			return nil, err
		}
	}
}

// result waits for the result after a held notification was answered. It answers further notifications with ok. It
// ignores the cancellation of ctx, because a verdict must be carried out.
func (s *swrk) result(ctx context.Context, ok bool) (*rpc.CriuResp, error) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), defaultTimeout)
	defer cancel()
	return s.listen(ctx, func(*rpc.CriuNotify) (bool, bool) { return ok, false })
}

// leave lets CRIU roll back and exit, by answering every notification with false. It reports whether CRIU exited by
// itself in time.
func (s *swrk) leave(within time.Duration) bool {
	ctx, cancel := context.WithTimeout(context.Background(), within)
	defer cancel()
	for {
		resp, err := s.receive(ctx)
		if errors.Is(err, engine.ErrLost) {
			return s.exited()
		}
		if err != nil {
			return false
		}
		if resp.GetType() == rpc.CriuReqType_NOTIFY {
			_ = s.answer(false) // if this fails, the next receive reports why
		}
	}
}

// exited reports whether the process has exited with any code, as opposed to running or killed by a signal.
func (s *swrk) exited() bool {
	return s.ended() && s.cmd.ProcessState.Exited()
}

// close closes the connection and waits for the process. It kills the process if it has not exited within a second.
func (s *swrk) close() {
	s.conn.Close()
	select {
	case <-s.gone:
	case <-time.After(time.Second):
	}
	s.kill()
}

// kill kills the process and waits for it.
func (s *swrk) kill() {
	s.conn.Close()
	_ = s.cmd.Process.Kill() // it may have ended
	<-s.gone
	s.release()
}
