package inject

import (
	"context"
	"fmt"

	"golang.org/x/sys/unix"

	"drover/engine/conns"
	"drover/engine/iouring"
)

// RingOrder tells a process which io_uring to take from another, and where to put it.
type RingOrder struct {
	Ring       iouring.Ring // its memory is not used
	Holder, FD int          // who has its copy
}

// InstallRings replaces the placeholders of rings in a process that CRIU is still restoring. After an error the tree
// must be killed.
func (i *Injector) InstallRings(ctx context.Context, pid int, orders []RingOrder) error {
	file, err := jsonFile(orders)
	if err != nil {
		return err
	}
	defer file.Close()
	_, _, err = i.ask(ctx, request{Pid: pid, Rings: true}, int(file.Fd()))
	return err
}

func installRings(pid, list int) error {
	var orders []RingOrder
	if err := readJSON(list, &orders); err != nil {
		return err
	}
	return inRestored(pid, func(r *runner) error {
		return r.whileFull(func() error {
			for _, o := range orders {
				if err := r.installRing(o); err != nil {
					return fmt.Errorf("give descriptor %d its io_uring: %w", o.Ring.FD, err)
				}
			}
			return nil
		})
	})
}

func (r *runner) installRing(o RingOrder) error {
	if err := r.takeRing(o); err != nil {
		return err
	}
	for _, m := range o.Ring.Mappings {
		if err := r.mapRing(o.Ring.FD, m); err != nil {
			return err
		}
	}
	return nil
}

// takeRing lets the process take the ring with pidfd_getfd, because no socket passes one on. It still has CRIU's
// capabilities.
func (r *runner) takeRing(o RingOrder) error {
	pidfd, err := unix.PidfdOpen(o.Holder, 0)
	if err != nil {
		return err
	}
	if err := conns.Give(r, pidfd, o.Ring.FD); err != nil {
		return err
	}
	number, flags := uint64(o.Ring.FD), uint64(0)
	if o.Ring.CloseOnExec {
		flags = unix.O_CLOEXEC
	}
	taken, err := r.t.call(unix.SYS_PIDFD_GETFD, number, uint64(o.FD), 0)
	if err != nil {
		return err
	}
	if _, err := r.t.call(unix.SYS_DUP3, uint64(taken), number, flags); err != nil {
		return err
	}
	_, err = r.t.call(unix.SYS_CLOSE, uint64(taken))
	return err
}
