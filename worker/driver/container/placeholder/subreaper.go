package placeholder

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"unsafe"

	"golang.org/x/sys/unix"

	"drover/engine/criu"
	"drover/internal/errs"
	"drover/internal/linux/proc"
	"drover/worker/driver/container/manager"
)

// The subreaper (PR_SET_CHILD_SUBREAPER) is a process between containerd's shim and the placeholder. It reaps the
// placeholder, so the shim does not see that die. When the subreaper exits, the shim inherits its children: the
// restored tree, or else a dead process with the placeholder's pid. Its standard streams are the container's, and it
// writes nothing to them.

// The subreaper inherits a pipe to the wrapper as readyFD, and the locked lockFile as lockFD.
const readyFD, lockFD = 3, 4

// runSubreaper is the main function of the subreaper. It returns the exit code.
func runSubreaper(d Dir, c call) int {
	unix.CloseOnExec(readyFD)
	unix.CloseOnExec(lockFD)
	ctx, stop := signal.NotifyContext(context.Background(), unix.SIGTERM)
	defer stop()
	var err error
	if r, is := d.role(); is {
		err = d.servePod(ctx, c, r)
	} else {
		err = d.serveContainer(ctx, c)
	}
	if err != nil {
		_ = os.WriteFile(d.file(logFile), []byte(err.Error()+"\n"), 0o600) // the worker has its own error
		return 1
	}
	return 0
}

// tellReady tells the wrapper whether the placeholder was created. It returns err, joined with any error of its own.
func tellReady(err error) error {
	said := ""
	if err != nil {
		said = err.Error()
	}
	ready := os.NewFile(readyFD, "ready")
	return errors.Join(err, json.NewEncoder(ready).Encode(said), ready.Close())
}

// serveContainer is the subreaper's work for a docker container, whose worker already waits in manager.ShimDir.Await.
func (d Dir) serveContainer(ctx context.Context, c call) error {
	var conn *net.UnixConn
	p, err := d.makePlaceholder(c)
	if err == nil {
		conn, err = manager.ShimDir(d).Call(manager.ShimRequest{Runtime: p.Subreaper})
	}
	if err = tellReady(err); err == nil {
		return d.replacePlaceholder(ctx, p, conn)
	} else if p.Pid != 0 {
		_ = unix.Kill(p.Pid, unix.SIGKILL) // it is a child that has not been reaped
	}
	return err
}

// makePlaceholder has runc create the container.
func (d Dir) makePlaceholder(c call) (p place, err error) {
	if err := unix.Prctl(unix.PR_SET_CHILD_SUBREAPER, 1, 0, 0, 0); err != nil {
		return p, err
	}
	create := exec.Command(runc(), c...)
	create.Stdin, create.Stdout, create.Stderr = os.Stdin, os.Stdout, os.Stderr
	if err := create.Run(); err != nil {
		log, _ := os.ReadFile(c.flag("--log")) // without it the exit status is the reason
		return p, fmt.Errorf("runc create: %w: %s", err, log[max(0, len(log)-1000):])
	}
	text, err := os.ReadFile(c.flag("--pid-file"))
	if err == nil {
		p.Pid, err = strconv.Atoi(strings.TrimSpace(string(text)))
	}
	if err != nil {
		return p, err
	}
	p.Subreaper, p.State = os.Getpid(), filepath.Join(c.flag("--root"), c[len(c)-1])
	return p, writeJSON(d.file(placeFile), p)
}

// replacePlaceholder starts CRIU, under the control of the workload's keeper, to restore the tree at the placeholder's
// pid. Once the tree runs, it updates runc's state. If the restore fails, the shim sees a container that was killed.
func (d Dir) replacePlaceholder(ctx context.Context, p place, conn *net.UnixConn) error {
	defer conn.Close()
	var mu sync.Mutex
	taken := true // the placeholder has its pid, dead or alive
	locked := func(f func()) func() {
		return func() {
			mu.Lock()
			defer mu.Unlock()
			if taken {
				f()
			}
		}
	}
	kill := locked(func() { _ = unix.Kill(p.Pid, unix.SIGKILL) }) // that cannot fail
	free := locked(func() {
		reap(p.Pid)
		taken = false
	})
	stop := context.AfterFunc(ctx, func() { conn.Close() })
	terms, err := manager.ReadTerms(conn)
	if stop(); err == nil {
		ctx, cancel := manager.WhileAlive(ctx, map[string]int{"shim": terms.Manager})
		defer cancel()
		_, err = criu.LaunchAt(ctx, conn, criu.Placeholder{Pid: p.Pid, End: kill, Reap: free})
	}
	if err == nil {
		return d.tellRunc(p)
	}
	kill()
	exitAs(p.Pid, killed)
	return err
}

func reap(child int) {
	for err := error(unix.EINTR); errors.Is(err, unix.EINTR); {
		_, err = unix.Wait4(child, nil, 0, nil)
	}
}

// tellRunc makes runc take the restored tree for the running container. runc identifies a container by its pid and
// start time in state.json, and counts it as not yet started while exec.fifo exists. These private files are alike from
// runc 1.1 to 1.5.
func (d Dir) tellRunc(p place) error {
	file := filepath.Join(p.State, "state.json")
	var state map[string]json.RawMessage
	b, err := os.ReadFile(file)
	if err == nil {
		err = json.Unmarshal(b, &state)
	}
	if err != nil {
		return err
	}
	first, err := proc.Stat(p.Pid)
	if err != nil {
		return err
	}
	const key = "init_process_start"
	if state[key] == nil {
		return fmt.Errorf("%s has no %s: drover does not know this version of runc", file, key)
	}
	state[key] = fmt.Append(nil, first.Birth)
	if err := errors.Join(writeJSON(file, state), errs.Except(os.Remove(filepath.Join(p.State, "exec.fifo")), fs.ErrNotExist)); err != nil {
		return err
	}
	return os.WriteFile(d.file(runsFile), nil, 0o600)
}

// writeJSON replaces a file that need not outlast a boot.
func writeJSON(path string, v any) error {
	b, err := json.Marshal(v)
	if err == nil {
		err = os.WriteFile(path+".new", b, 0o600)
	}
	if err != nil {
		return err
	}
	return os.Rename(path+".new", path)
}

// The arguments of exitAs's clone3. They are not on a stack, which may move.
var (
	wantedPid int32
	cloneArgs struct{ flags, pidfd, childTid, parentTid, exitSignal, stack, stackSize, tls, setTid, setTidSize uint64 }
)

// killed is the exit code that stands for SIGKILL.
const killed = 128 + uintptr(unix.SIGKILL)

// exitAs makes a child with that pid, which exits with a code, and does not reap it. It does nothing if the pid is taken.
func exitAs(pid int, code uintptr) {
	wantedPid = int32(pid) //nolint:gosec // it is a pid
	cloneArgs.exitSignal, cloneArgs.setTid, cloneArgs.setTidSize = uint64(unix.SIGCHLD), uint64(uintptr(unsafe.Pointer(&wantedPid))), 1
	cloneAndExit(code)
}

// cloneAndExit has no stack check, because the child has one thread and must not enter Go's runtime.
//
//go:nosplit
//go:norace
func cloneAndExit(code uintptr) {
	if child, _, e := syscall.RawSyscall(unix.SYS_CLONE3, uintptr(unsafe.Pointer(&cloneArgs)), unsafe.Sizeof(cloneArgs), 0); e == 0 && child == 0 {
		_, _, _ = syscall.RawSyscall(unix.SYS_EXIT_GROUP, code, 0, 0)
	}
}
