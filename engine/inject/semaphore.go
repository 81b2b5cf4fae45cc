package inject

import (
	"context"

	"golang.org/x/sys/unix"
)

// Semaphore makes a process create an eventfd with EFD_SEMAPHORE and the count 0, and returns its number there.
func (i *Injector) Semaphore(ctx context.Context, pid, pidfd int) (number int, err error) {
	a, _, err := i.ask(ctx, request{Pid: pid, Semaphore: true}, pidfd)
	return a.Number, err
}

func semaphore(ctx context.Context, pid, pidfd int, a *answer) error {
	return numberFrom(ctx, pid, pidfd, a, func(t *thread) (int64, error) { return t.call(unix.SYS_EVENTFD2, 0, unix.EFD_SEMAPHORE) })
}
