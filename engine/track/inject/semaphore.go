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
	return inThread(ctx, pid, pidfd, func(t *thread) error {
		n, err := t.call(unix.SYS_EVENTFD2, 0, unix.EFD_SEMAPHORE)
		a.Number = int(n)
		return err
	}, &a.Stopped)
}
