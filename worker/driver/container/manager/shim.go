package manager

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"

	"github.com/checkpoint-restore/go-criu/v8/rpc"
	"golang.org/x/sys/unix"

	"drover/engine/criu"
	"drover/internal/linux/proc"
)

// This file is the program that a container's runtime finds first in its PATH under the name criu: drover itself.
//
// Asked for a dump, it reports success and touches nothing, so that the container's manager exports its records. Asked
// for a restore, it waits for drover, starts the real CRIU for the workload's keeper process to control, and reports the
// restored tree to the runtime once the move is committed. Without drover it fails. Only questions about versions and
// features reach the real CRIU.
//
// Main is the program; ShimDir is the worker's side.

// ShimName is the argv[0] under which drover's executable acts as the CRIU shim.
const ShimName = "criu"

// maxRequest bounds a runtime's request.
const maxRequest = 1 << 20

// ShimMain answers one request of a runtime. args are those after the program's name. It returns the exit code.
func ShimMain(args []string) int {
	first, _, _ := strings.Cut(os.Getenv("PATH"), ":")
	if err := serve(ShimDir(first), args); err != nil {
		fmt.Fprintln(os.Stderr, "drover, standing in for criu:", err)
		return 1
	}
	return 0
}

func serve(dir ShimDir, args []string) error {
	if len(args) != 2 || args[0] != "swrk" {
		return errors.New("only a container's runtime starts it")
	}
	fd, err := strconv.Atoi(args[1])
	if err != nil {
		return err
	}
	runtime := client(fd)
	req, err := runtime.receive(unix.MSG_PEEK)
	if err != nil {
		return err
	}
	kind := req.GetType()
	if (kind == rpc.CriuReqType_VERSION || kind == rpc.CriuReqType_FEATURE_CHECK) && !req.GetKeepOpen() {
		return syscall.Exec(dir.real(), append([]string{ShimName}, args...), os.Environ())
	}
	if _, err := runtime.receive(0); err != nil {
		return err
	}
	resp := &rpc.CriuResp{Type: req.Type}
	switch {
	case kind == rpc.CriuReqType_DUMP && req.GetOpts().GetLeaveRunning(): // else the runtime would end the container
		resp.Dump = &rpc.CriuDumpResp{}
	case kind == rpc.CriuReqType_RESTORE:
		resp.Restore, err = restore(dir, runtime, req.GetOpts())
	default:
		err = fmt.Errorf("it does not answer this request (%s)", kind)
	}
	resp.Success = new(err == nil)
	return errors.Join(err, runtime.send(resp))
}

// restore returns when drover has rebuilt and released the tree.
func restore(dir ShimDir, runtime client, opts *rpc.CriuOpts) (*rpc.CriuRestoreResp, error) {
	parent, err := proc.Stat(os.Getppid())
	if err != nil {
		return nil, err
	}
	conn, err := dir.Call(ShimRequest{Root: filepath.Clean(opts.GetRoot()), Runtime: parent.Pid})
	if err != nil {
		return nil, err
	}
	defer conn.Close()
	terms, err := ReadTerms(conn)
	if err != nil {
		return nil, err
	}
	ctx, cancel := WhileAlive(context.Background(), map[string]int{"manager": terms.Manager, "monitor": parent.Parent, "runtime": parent.Pid})
	defer cancel()
	pid, err := criu.Launch(ctx, conn)
	if err == nil && opts.GetNotifyScripts() {
		err = runtime.notify("post-restore", pid) // at which runc records the container
	}
	if err != nil {
		return nil, err
	}
	return &rpc.CriuRestoreResp{Pid: new(int32(pid))}, nil
}

// Call connects to the worker that waits in Await, and tells it that a runtime has asked for a restore.
func (d ShimDir) Call(req ShimRequest) (conn *net.UnixConn, err error) {
	if err := d.atSocket(func(a *net.UnixAddr) (err error) {
		conn, err = net.DialUnix(a.Net, nil, a)
		return err
	}); err != nil {
		return nil, fmt.Errorf("no worker waits for this restore: %w", err)
	}
	if err := json.NewEncoder(conn).Encode(req); err != nil {
		return nil, errors.Join(err, conn.Close())
	}
	return conn, nil
}

// ReadTerms waits for the worker's answer to Call.
func ReadTerms(conn *net.UnixConn) (terms ShimTerms, err error) {
	if err := receive(conn, &terms); err != nil {
		return terms, fmt.Errorf("the restore was called off: %w", err)
	}
	return terms, nil
}

// WhileAlive returns a context that ends with any of the container's processes, which are named by their roles.
func WhileAlive(ctx context.Context, pids map[string]int) (_ context.Context, stop func()) {
	ctx, cancel := context.WithCancelCause(ctx)
	for who, pid := range pids {
		go func() {
			awaitEnd(pid)
			cancel(fmt.Errorf("the container's %s has died", who))
		}()
	}
	return ctx, func() { cancel(nil) }
}

// awaitEnd returns when a process has ended.
func awaitEnd(pid int) {
	fd, err := unix.PidfdOpen(pid, 0)
	if err != nil {
		return
	}
	defer unix.Close(fd)
	for err = unix.EINTR; errors.Is(err, unix.EINTR); {
		_, err = unix.Poll([]unix.PollFd{{Fd: int32(fd), Events: unix.POLLIN}}, -1)
	}
}

// client is the socket to the runtime.
type client int

func (c client) receive(flags int) (*rpc.CriuReq, error) {
	b := make([]byte, maxRequest)
	n, _, err := unix.Recvfrom(int(c), b, flags)
	if err != nil {
		return nil, fmt.Errorf("read the runtime's request: %w", err)
	}
	req := new(rpc.CriuReq)
	return req, req.UnmarshalVT(b[:n])
}

func (c client) send(resp *rpc.CriuResp) error {
	b, err := resp.MarshalVT()
	if err == nil {
		_, err = unix.Write(int(c), b)
	}
	return err
}

// notify tells the runtime of a step, as CRIU would.
func (c client) notify(step string, pid int) error {
	note := &rpc.CriuNotify{Script: &step, Pid: new(int32(pid))}
	if err := c.send(&rpc.CriuResp{Type: rpc.CriuReqType_NOTIFY.Enum(), Success: new(true), Notify: note}); err != nil {
		return err
	}
	answer, err := c.receive(0)
	if err == nil && !answer.GetNotifySuccess() {
		err = fmt.Errorf("the runtime has failed at %s", step)
	}
	return err
}
