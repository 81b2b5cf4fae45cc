package inject

import (
	"context"
	"encoding/binary"
	"slices"

	"golang.org/x/sys/unix"
)

// peek names pending signals of a thread, or of its process if Shared is set.
type peek struct {
	Thread int  `json:"thread"`
	Shared bool `json:"shared,omitempty"`
	From   int  `json:"from,omitempty"`
}

const (
	siginfoSize   = 128
	signalsAtOnce = 32 // fit into one message
)

// PendingSignals returns the siginfo_t of the signals that are pending for a thread, or for its process if shared is
// set. The kernel tells only the thread's tracer, so the query is injected into the tracer, and writes below its stack
// pointer. thread is the id in the tracer's pid namespace.
func (i *Injector) PendingSignals(ctx context.Context, tracer, pidfd, thread int, shared bool) (all [][]byte, err error) {
	for {
		a, _, err := i.ask(ctx, request{Pid: tracer, Peek: &peek{thread, shared, len(all)}}, pidfd)
		if err != nil {
			return nil, err
		}
		if all = slices.AppendSeq(all, slices.Chunk(a.Signals, siginfoSize)); len(a.Signals) < signalsAtOnce*siginfoSize {
			return all, nil
		}
	}
}

func peekSignals(ctx context.Context, pid, pidfd int, p peek, a *answer) error {
	var flags uint32
	if p.Shared {
		flags = unix.PTRACE_PEEKSIGINFO_SHARED
	}
	args := binary.NativeEndian.AppendUint64(nil, uint64(p.From)) // struct ptrace_peeksiginfo_args
	args = binary.NativeEndian.AppendUint32(binary.NativeEndian.AppendUint32(args, flags), signalsAtOnce)
	return inThread(ctx, pid, pidfd, func(t *thread) error {
		at := t.saved.freeStack() - uint64(len(args))
		into := at - signalsAtOnce*siginfoSize
		if err := t.writeMemory(at, args); err != nil {
			return err
		}
		n, err := t.call(unix.SYS_PTRACE, unix.PTRACE_PEEKSIGINFO, uint64(p.Thread), at, into)
		if err != nil || n == 0 {
			return err
		}
		a.Signals = make([]byte, n*siginfoSize)
		_, err = unix.PtracePeekData(t.tid, uintptr(into), a.Signals)
		return err
	}, &a.Stopped)
}
