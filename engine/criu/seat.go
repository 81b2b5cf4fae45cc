package criu

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"slices"

	"github.com/checkpoint-restore/go-criu/v8/rpc"
	"golang.org/x/sys/unix"

	"drover/engine/image"
	"drover/engine/track/inject"
	"drover/internal/errs"
	"drover/internal/proc"
)

// confiner gives a restored tree the confinement that its images describe.
type confiner struct {
	engine *Engine
	image.Confinement
	tasks []image.Task // those that live; only known if there is anything to do

	seat     int               // 0 if there is none
	spaces   map[string]string // the seat's namespaces, by kind
	injector *inject.Injector  // nil until it is needed
	ushers   bool              // its usher is at work
}

// ownKeyring gives the calling thread a new session keyring, unless the kernel has no keys.
func ownKeyring() error {
	if _, _, e := unix.Syscall(unix.SYS_KEYCTL, unix.KEYCTL_JOIN_SESSION_KEYRING, 0, 0); e != 0 && e != unix.ENOSYS {
		return fmt.Errorf("make a session keyring: %w", e)
	}
	return nil
}

var errSeatGone = errors.New("the process that holds its sandbox has ended")

// begin prepares what needs no images: it moves CRIU into the sandbox of the seat, which may be nil.
func (c *confiner) begin(ctx context.Context, s *swrk, seat *os.File) error {
	if seat == nil {
		return nil
	}
	if c.seat = proc.FDInfo(os.Getpid(), int(seat.Fd())).Int("Pid"); c.seat <= 0 {
		return errSeatGone
	}
	if err := c.startInjector(); err != nil {
		return err
	}
	c.spaces = map[string]string{"mnt": proc.Namespace(c.seat, "mnt"), "user": proc.Namespace(c.seat, "user")}
	c.engine.noteKernel(ctx) // in the sandbox it would find less
	err := s.enter(ctx, c.injector, inject.Namespaces{Of: c.seat, Kinds: sandboxKinds | unix.CLONE_NEWIPC})
	if unix.PidfdSendSignal(int(seat.Fd()), 0, nil, 0) != nil { // its pid may be another's
		return errSeatGone
	}
	return err
}

func (c *confiner) startInjector() (err error) {
	if c.injector == nil {
		c.injector, err = c.engine.startInjector()
	}
	return err
}

// Close ends the injector. It may be called again.
func (c *confiner) Close() error {
	if c.injector != nil {
		c.injector.Close()
	}
	return nil
}

// entersUsers reports whether the tree goes into the seat's user namespace.
func (c *confiner) entersUsers() bool { return c.seat != 0 && c.Users != nil }

func (c *confiner) users() inject.Namespaces {
	return inject.Namespaces{Of: c.seat, Kinds: unix.CLONE_NEWUSER, Groups: c.Users.Groups}
}

// prepare reads the images, and readies a CRIU that waits for its request. It returns the files that the tree inherits.
func (c *confiner) prepare(ctx context.Context, criu int, images string) (inherit []*rpc.InheritFd, err error) {
	if c.Confinement, err = image.ReadConfinement(images); err != nil || c.seat == 0 && c.DenyWriteExec == 0 && len(c.Outside) == 0 {
		return nil, err
	}
	if err := c.startInjector(); err != nil {
		return nil, err
	}
	if c.tasks, err = image.ReadTasks(images); err != nil {
		return nil, err
	}
	c.tasks = slices.DeleteFunc(c.tasks, func(t image.Task) bool { return t.State == image.Zombie })
	for _, key := range slices.Sorted(maps.Keys(c.Outside)) {
		err := withPidfd(criu, func(pid, pidfd int) error {
			fd, err := c.injector.Locate(ctx, pid, pidfd, proc.Path(os.Getpid(), "root")+string(c.Outside[key]))
			inherit = append(inherit, &rpc.InheritFd{Key: new(key), Fd: new(int32(fd))})
			return err
		})
		if err != nil {
			return nil, fmt.Errorf("open %s: %w", c.Outside[key], err)
		}
	}
	if !c.entersUsers() {
		return inherit, nil
	}
	if here, err := usersOf(c.seat); err != nil || here == nil || here.Maps != c.Users.Maps {
		return nil, errs.New(errs.Refused, "its unit gives it other users on this host than it had").WithNext("make PrivateUsers=, User= and their ids the same")
	}
	order := inject.Ushering{Into: c.users(), Threads: map[int][]int{}}
	for _, t := range c.tasks {
		if len(t.Threads) > 1 {
			order.Threads[t.Pid] = t.Threads[1:]
		}
	}
	if c.ushers = len(order.Threads) > 0; c.ushers {
		err = c.injector.Usher(ctx, criu, order)
	}
	return inherit, err
}

// ushered waits for the usher, and returns its failure.
func (c *confiner) ushered(ctx context.Context) error {
	if !c.ushers {
		return nil
	}
	c.ushers = false
	return c.injector.Ushered(ctx)
}

// apply confines the tree, which CRIU has rebuilt and holds, and checks each process.
func (c *confiner) apply(ctx context.Context) error {
	defer c.Close()
	if err := c.ushered(ctx); err != nil {
		return err
	}
	for i, t := range c.tasks {
		err := withPidfd(t.Pid, func(pid, pidfd int) (err error) {
			if c.entersUsers() && len(t.Threads) == 1 {
				err = c.injector.Enter(ctx, pid, pidfd, c.users())
			}
			if err == nil && c.DenyWriteExec != 0 && (i == 0 || c.DenyWriteExec&unix.PR_MDWE_NO_INHERIT == 0) {
				_, err = c.injector.DenyWriteExec(ctx, pid, pidfd, c.DenyWriteExec)
			}
			return err
		})
		if err != nil {
			return err
		}
		if c.entersUsers() && proc.Namespace(t.Pid, "user") != c.spaces["user"] || c.seat != 0 && proc.Namespace(t.Pid, "mnt") != c.spaces["mnt"] {
			return fmt.Errorf("pid %d is not in its sandbox", t.Pid)
		}
	}
	return nil
}

// release does what the tree may not do in a user namespace: it takes its sockets out of repair mode. It fails if the
// manager has taken the sandbox apart.
func (c *confiner) release() (err error) {
	if c.seat != 0 && proc.Namespace(c.seat, "mnt") != c.spaces["mnt"] {
		return errSeatGone
	}
	for _, t := range c.tasks {
		if c.entersUsers() {
			err = errors.Join(err, Unrepair(t.Pid))
		}
	}
	return err
}

func unconfined(err error) error { return errs.Wrap(err, "restore: confine it as it was") }
