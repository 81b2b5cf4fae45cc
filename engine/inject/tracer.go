package inject

import (
	"context"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"runtime"
	"slices"

	"golang.org/x/sys/unix"

	"drover/internal/linux/osfile"
)

// This file has the restore tracer, which attaches to a restoring CRIU with ptrace and changes how it creates processes
// and threads.
//
// Its main job is to restore a multi-threaded process into a user namespace. CRIU needs the host's privileges to
// rebuild a process, but only a process with one thread can enter a user namespace. So the tracer follows CRIU's
// children, without stopping at their system calls, until one of them creates its second thread. The tracer ends that
// thread before it has run, moves the process into the namespace, and makes it repeat the clone3.

// Ushering tells the restore tracer what to change in a restore.
type Ushering struct {
	Into Namespaces
	// Threads maps the pid of each multi-threaded process to the ids of its threads other than the leader.
	Threads map[int][]int
	// Sibling makes CRIU's next child a child of CRIU's parent (CLONE_PARENT). Otherwise pid 1 of their namespace would
	// inherit the child when CRIU exits.
	Sibling bool
	// Outer is the pid that pid 1 of a new pid namespace gets in CRIU's namespace, or 0 for any. It cannot be combined
	// with the other fields.
	Outer int
}

// Usher attaches the restore tracer to a CRIU that waits for the answer to its "pre-restore" notification. The caller
// must then call Ushered. If the injector dies meanwhile, so do CRIU and its children.
func (i *Injector) Usher(ctx context.Context, criu int, u Ushering) error {
	order, err := osfile.InMemory("usher") // a message is too small
	if err != nil {
		return err
	}
	defer order.Close()
	if err := json.NewEncoder(order).Encode(u); err != nil {
		return err
	}
	_, _, err = i.ask(ctx, request{Pid: criu, TraceRestore: true}, int(order.Fd()))
	return err
}

// Ushered waits for the restore tracer to finish: until the processes have all their threads, or CRIU has ended.
// Nothing is traced afterwards.
func (i *Injector) Ushered(ctx context.Context) error {
	_, _, err := i.ask(ctx, request{AwaitTracer: true}, -1)
	return err
}

// restoreTracer is the state of the tracer. Its methods run on one thread.
type restoreTracer struct {
	Ushering
	criu    int
	traced  map[int]bool // the processes
	threads map[int]bool // the ids in Threads
	waiting map[int]bool // new threads whose first stop has been seen
	early   []event      // events of other threads that arrived while cloneAs waited
	cpus    *spinners    // set by follow if there are threads to make
}

// event is what wait4(2) has reported.
type event struct {
	tid    int
	status unix.WaitStatus
}

// startTracer attaches to CRIU, and traces it in the background. order is the descriptor of a file with an Ushering in
// JSON. ended receives the result of the tracing.
func startTracer(criu, order int) (ended chan error, err error) {
	text, err := os.ReadFile(fmt.Sprintf("/proc/self/fd/%d", order))
	u := &restoreTracer{criu: criu, traced: map[int]bool{criu: true}, threads: map[int]bool{}, waiting: map[int]bool{}}
	if err := errors.Join(err, json.Unmarshal(text, &u.Ushering)); err != nil {
		return nil, err
	}
	for _, all := range u.Threads {
		for _, tid := range all {
			u.threads[tid] = true
		}
	}
	attached, ended := make(chan error), make(chan error, 1)
	go func() {
		runtime.LockOSThread() // never unlocked: after a failure its end kills what it traces
		options := uintptr(unix.PTRACE_O_TRACESYSGOOD | unix.PTRACE_O_EXITKILL)
		if u.Outer == 0 {
			options |= unix.PTRACE_O_TRACEFORK | unix.PTRACE_O_TRACECLONE
		}
		err := ptrace(unix.PTRACE_SEIZE, criu, 0, options)
		if err == nil && (u.Sibling || u.Outer != 0) {
			err = unix.PtraceInterrupt(criu)
		}
		if attached <- err; err == nil {
			if u.Sibling {
				err = u.makeSibling()
			} else if u.Outer != 0 {
				err = u.giveOuterPid()
			}
			if err == nil {
				err = u.follow()
			}
			if err != nil {
				u.killAll()
			}
			ended <- err
		}
	}()
	if err := <-attached; err != nil {
		return nil, fmt.Errorf("trace CRIU: %w", err)
	}
	return ended, nil
}

// makeSibling runs the interrupted CRIU up to its next clone3, and adds CLONE_PARENT.
func (u *restoreTracer) makeSibling() error {
	if _, _, err := nextEvent(u.criu); err != nil {
		return err
	}
	t := &thread{tid: u.criu}
	args, err := t.toClone()
	var flags uint64
	if err != nil || !t.peek(args, &flags) {
		return errors.Join(errors.New("CRIU has made no process"), err)
	}
	_, err1 := unix.PtracePokeData(u.criu, uintptr(args), binary.LittleEndian.AppendUint64(nil, flags|unix.CLONE_PARENT))
	_, err2 := unix.PtracePokeData(u.criu, uintptr(args+cloneExitSignal), make([]byte, 8)) // it gets CRIU's
	if err := errors.Join(err1, err2); err != nil {
		return err
	}
	if len(u.Threads) > 0 {
		return unix.PtraceCont(u.criu, 0)
	}
	delete(u.traced, u.criu)
	return t.detach()
}

func (u *restoreTracer) follow() error {
	if len(u.Threads) > 0 {
		u.cpus = startSpinners()
		defer u.cpus.close()
	}
	for len(u.Threads) > 0 {
		pid, ws, err := u.next(-1)
		switch kind := int(ws) >> 16; {
		case err != nil:
			return err
		case !ws.Stopped() && pid == u.criu:
			delete(u.traced, pid)
			u.killAll()
			return nil // the restore says why
		case !ws.Stopped():
			delete(u.traced, pid)
		case u.threads[pid] && !u.traced[pid] && u.isThread(pid):
			u.waiting[pid] = true
		case kind == unix.PTRACE_EVENT_CLONE && u.Threads[pid] != nil:
			if err := u.makeThreads(pid); err != nil {
				return err
			}
			delete(u.Threads, pid)
			delete(u.traced, pid)
		default:
			u.traced[pid] = true
			_ = unix.PtraceCont(pid, signalOf(ws)) // its end is the next event
		}
	}
	return u.leaveAll()
}

// isThread tells a thread from a helper of CRIU that has got a thread's id.
func (u *restoreTracer) isThread(tid int) bool {
	return errors.Is(unix.Tgkill(tid, tid, 0), unix.ESRCH)
}

// next is nextEvent, but first returns the early events.
func (u *restoreTracer) next(tid int) (int, unix.WaitStatus, error) {
	i := slices.IndexFunc(u.early, func(e event) bool { return tid == -1 || e.tid == tid })
	if i < 0 {
		return nextEvent(tid)
	}
	e := u.early[i]
	u.early = slices.Delete(u.early, i, i+1)
	return e.tid, e.status, nil
}

// nextEvent waits for a traced thread, or for any with -1.
func nextEvent(tid int) (int, unix.WaitStatus, error) {
	for {
		var ws unix.WaitStatus
		if pid, err := unix.Wait4(tid, &ws, unix.WALL, nil); !errors.Is(err, unix.EINTR) {
			return pid, ws, err
		}
	}
}

// leaveAll detaches from the processes. They have all been forked by now.
func (u *restoreTracer) leaveAll() error {
	for pid := range u.traced {
		_ = unix.PtraceInterrupt(pid) // its end is the next event
	}
	for len(u.traced) > 0 {
		pid, ws, err := u.next(-1)
		if err != nil {
			return err
		}
		if delete(u.traced, pid); ws.Stopped() {
			_ = ptrace(unix.PTRACE_DETACH, pid, 0, uintptr(signalOf(ws))) // it may have been killed
		}
	}
	return nil
}

// killAll kills the processes, none of which may run outside the namespace, and lets their parents see that.
func (u *restoreTracer) killAll() {
	for pid := range u.traced {
		_ = unix.Kill(pid, unix.SIGKILL) // it may have ended
	}
	for err := error(nil); err == nil; {
		var pid int
		var ws unix.WaitStatus
		if pid, ws, err = u.next(-1); err == nil && ws.Stopped() { // it has just been forked
			_ = unix.Kill(pid, unix.SIGKILL)
		}
	}
}
