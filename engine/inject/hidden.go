package inject

import (
	"cmp"
	"context"
	"encoding/gob"
	"errors"
	"fmt"
	"io"
	"math"
	"os"
	"slices"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"

	"drover/engine/image"
	"drover/internal/linux/freezer"
	"drover/internal/linux/osfile"
	"drover/internal/wait"
)

// This file keeps the threads that a dump hides from CRIU stopped, while the tree's cgroup is thawed for CRIU's code. They are
// only read, so the end of this process cannot harm them. But they would run then, which is why the dump asks afterwards.

// hiding is the order of StopHidden.
type hiding struct {
	Threads []int
	Cgroup  string
	CRIU    int // its pid
}

// StopHidden stops threads of a frozen tree with ptrace, until ReleaseHidden is called. If the caller dies, they stay stopped
// until CRIU has ended or the cgroup is frozen.
func (i *Injector) StopHidden(ctx context.Context, threads []int, cgroup string, criu int) error {
	file, err := jsonFile(hiding{threads, cgroup, criu})
	if err != nil {
		return err
	}
	defer file.Close()
	_, _, err = i.ask(ctx, request{Hidden: stopHidden}, int(file.Fd()))
	return err
}

// HiddenContexts returns the contexts of the stopped threads.
func (i *Injector) HiddenContexts(ctx context.Context) (all map[int]image.Context, err error) {
	_, fd, err := i.ask(ctx, request{Hidden: readHidden}, -1)
	if err != nil {
		return nil, err
	}
	file := os.NewFile(uintptr(fd), "contexts")
	defer file.Close()
	err = gob.NewDecoder(io.NewSectionReader(file, 0, math.MaxInt64)).Decode(&all)
	return all, err
}

// HiddenSignals is PendingSignals for one of the stopped threads.
func (i *Injector) HiddenSignals(ctx context.Context, thread int, shared bool) (all [][]byte, err error) {
	for {
		a, _, err := i.ask(ctx, request{Hidden: peekHidden, Peek: &peek{thread, shared, len(all)}}, -1)
		if all = slices.AppendSeq(all, slices.Chunk(a.Signals, siginfoSize)); err != nil || len(a.Signals) < signalsAtOnce*siginfoSize {
			return all, err
		}
	}
}

// SignalledHidden returns the stopped threads for which HiddenSignals has a signal, shared or not.
func (i *Injector) SignalledHidden(ctx context.Context) (threads map[int]bool, err error) {
	err = i.askForFile(ctx, request{Hidden: findSignalled}, -1, &threads)
	return threads, err
}

// CheckHidden fails unless the threads are still stopped, which means that none has run since StopHidden.
func (i *Injector) CheckHidden(ctx context.Context) error {
	_, _, err := i.ask(ctx, request{Hidden: checkHidden}, -1)
	return err
}

// ReleaseHidden detaches from the threads. It is idempotent.
func (i *Injector) ReleaseHidden(ctx context.Context) error {
	_, _, err := i.ask(ctx, request{Hidden: releaseHidden}, -1)
	return err
}

// hiddenStep names one of those requests.
type hiddenStep int

const (
	stopHidden hiddenStep = iota + 1
	readHidden
	peekHidden
	findSignalled
	checkHidden
	releaseHidden
)

// holder is the tracer of the hidden threads.
type holder struct {
	hiding
	criu     int         // a pidfd
	work     chan func() // runs on the tracing thread, which ends when the channel is closed
	ended    chan struct{}
	contexts map[int]image.Context
	unread   error
	killed   error // names a thread that reap has found dead
}

// held is nil unless threads are stopped.
var held *holder

func serveHidden(r request, file int, a *answer) (fd int, err error) {
	switch {
	case r.Hidden == releaseHidden:
		held.release()
	case r.Hidden == stopHidden:
		held.release()
		err = startHolder(file)
	case held == nil:
		err = errors.New("no thread is stopped")
	case r.Hidden == readHidden:
		return held.contextsFile()
	case r.Hidden == findSignalled:
		return inFile(held.signalled())
	case r.Hidden == peekHidden:
		err = held.do(func() (err error) { a.Signals, err = peekOwn(*r.Peek, signalsAtOnce); return err })
	default:
		err = held.do(held.reap)
	}
	return -1, err
}

func startHolder(order int) (err error) {
	h := &holder{work: make(chan func(), 1), ended: make(chan struct{})}
	if err := readJSON(order, &h.hiding); err != nil {
		return err
	}
	if h.criu, err = unix.PidfdOpen(h.CRIU, 0); err != nil {
		return err
	}
	go func() {
		defer close(h.ended)
		_ = asTracer(h.trace)
	}()
	if held = h; h.do(h.stop) != nil {
		h.release()
		return h.unread
	}
	h.work <- h.read
	return nil
}

// reapEvery is how often the holder looks for threads that were killed.
const reapEvery = 100 * time.Millisecond

// trace does the holder's work until that channel is closed.
func (h *holder) trace() error {
	for {
		select {
		case f, isOpen := <-h.work:
			if !isOpen {
				return nil
			}
			f()
		case <-time.After(reapEvery):
			_ = h.reap() // CheckHidden reports it
		}
	}
}

func (h *holder) do(f func() error) error {
	done := make(chan error)
	h.work <- func() { done <- f() }
	return <-done
}

func (h *holder) stop() error {
	for _, tid := range h.Threads {
		if h.unread = errors.Join(ptrace(unix.PTRACE_SEIZE, tid, 0, 0), unix.PtraceInterrupt(tid)); h.unread != nil {
			return h.failAt(tid)
		}
	}
	for _, tid := range h.Threads {
		t := &thread{tid: tid, yields: true}
		if h.unread = t.awaitStop(stopWithin); h.unread == nil && t.halted {
			h.unread = errors.New("a signal has stopped it")
		}
		if h.unread != nil {
			return h.failAt(tid)
		}
	}
	return nil
}

func (h *holder) failAt(tid int) error {
	h.unread = fmt.Errorf("thread %d: %w", tid, h.unread)
	return h.unread
}

func (h *holder) read() {
	h.contexts = make(map[int]image.Context, len(h.Threads))
	for _, tid := range h.Threads {
		if h.contexts[tid], h.unread = (&thread{tid: tid}).context(); h.unread != nil {
			_ = h.failAt(tid)
			return
		}
	}
}

func (h *holder) contextsFile() (int, error) {
	if err := h.do(func() error { return h.unread }); err != nil {
		return -1, err
	}
	file, err := osfile.InMemory("contexts")
	if err != nil {
		return -1, err
	}
	defer file.Close()
	if err := gob.NewEncoder(file).Encode(h.contexts); err != nil {
		return -1, err
	}
	return unix.FcntlInt(file.Fd(), unix.F_DUPFD_CLOEXEC, 0)
}

func (h *holder) signalled() (map[int]bool, error) {
	found := map[int]bool{}
	return found, h.do(func() error {
		for _, tid := range h.Threads {
			for _, shared := range []bool{false, true} {
				first, err := peekOwn(peek{Thread: tid, Shared: shared}, 1)
				if err != nil {
					return fmt.Errorf("thread %d: %w", tid, err)
				}
				if len(first) > 0 {
					found[tid] = true
				}
			}
		}
		return nil
	})
}

func peekOwn(p peek, most uint32) ([]byte, error) {
	args := struct {
		from         uint64
		flags, count uint32
	}{from: uint64(p.From), count: most}
	if p.Shared {
		args.flags = unix.PTRACE_PEEKSIGINFO_SHARED
	}
	into := make([]byte, most*siginfoSize)
	n, _, e := unix.Syscall6(unix.SYS_PTRACE, unix.PTRACE_PEEKSIGINFO, uintptr(p.Thread), uintptr(unsafe.Pointer(&args)), uintptr(unsafe.Pointer(&into[0])), 0, 0)
	if e != 0 {
		return nil, e
	}
	return into[:n*siginfoSize], nil
}

// reap waits for the threads that were killed, and fails if there has ever been one. Such a thread stays a zombie until its
// tracer has done so, and keeps its process and its pid namespace from ending.
func (h *holder) reap() error {
	for {
		tid, err := unix.Wait4(-1, nil, unix.WALL|unix.WNOHANG|unix.WNOTHREAD, nil)
		if tid <= 0 {
			return cmp.Or(h.killed, err)
		}
		h.killed = fmt.Errorf("thread %d has ended: %w", tid, unix.ESRCH)
	}
}

// release ends the tracing thread, which detaches from all threads at once. h may be nil.
func (h *holder) release() {
	if h != nil {
		close(h.work)
		<-h.ended
		unix.Close(h.criu)
		held = nil
	}
}

// rollbackWithin is how long a CRIU whose caller has died may take to roll its dump back.
const rollbackWithin = 10 * time.Second

// outlast waits until the threads may run although the client is gone. Until CRIU has rolled back, they would find sockets in
// repair mode. h may be nil.
func (h *holder) outlast() {
	for begun := time.Now(); h != nil && time.Since(begun) < rollbackWithin && !freezer.Frozen(h.Cgroup); wait.For(time.Millisecond) {
		if n, _ := unix.Poll([]unix.PollFd{{Fd: int32(h.criu), Events: unix.POLLIN}}, 0); n > 0 {
			return
		}
	}
}
