package inject

import (
	"context"

	"golang.org/x/sys/unix"

	"drover/internal/errs"
)

// Reap makes a process wait for all its children that have ended. It never learns of them, so Reap is only for a process
// that is about to be killed, and whose zombies must not fall to its init.
func (i *Injector) Reap(ctx context.Context, pid, pidfd int) error {
	_, _, err := i.ask(ctx, request{Pid: pid, Reap: true}, pidfd)
	return err
}

func (t *thread) reapChildren() error {
	const anyChild = ^uint64(0)
	for {
		if child, err := t.call(unix.SYS_WAIT4, anyChild, 0, unix.WNOHANG|unix.WALL, 0); err != nil || child == 0 {
			return errs.Except(err, unix.ECHILD)
		}
	}
}
