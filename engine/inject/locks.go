package inject

import (
	"context"
	"fmt"
	"slices"
	"unsafe"

	"golang.org/x/sys/unix"
)

// Lock is a POSIX record lock on an open file of a process.
type Lock struct {
	FD    int   `json:"fd"`
	Type  int16 `json:"type"` // F_RDLCK or F_WRLCK
	Start int64 `json:"start"`
	Len   int64 `json:"len"`
}

// locksAtOnce is how many locks fit into one message.
const locksAtOnce = 64

// Lock makes a process take POSIX record locks, which no other process can take on its behalf. It fails if another
// process holds one of them. It writes below the stack pointer, so it is only for a process that CRIU is still
// restoring.
func (i *Injector) Lock(ctx context.Context, pid, pidfd int, locks []Lock) error {
	for some := range slices.Chunk(locks, locksAtOnce) {
		if _, _, err := i.ask(ctx, request{Pid: pid, Locks: some}, pidfd); err != nil {
			return err
		}
	}
	return nil
}

func lock(ctx context.Context, pid, pidfd int, locks []Lock, a *answer) error {
	return inThread(ctx, pid, pidfd, func(t *thread) error {
		for _, l := range locks {
			flock := unsafe.Slice((*byte)(unsafe.Pointer(&unix.Flock_t{Type: l.Type, Start: l.Start, Len: l.Len})), unsafe.Sizeof(unix.Flock_t{}))
			at := t.saved.freeStack() - uint64(len(flock))
			if _, err := unix.PtracePokeData(t.tid, uintptr(at), flock); err != nil {
				return err
			}
			if _, err := t.call(unix.SYS_FCNTL, uint64(l.FD), unix.F_SETLK, at); err != nil {
				return fmt.Errorf("lock descriptor %d from byte %d: %w", l.FD, l.Start, err)
			}
		}
		return nil
	}, &a.Stopped)
}
