package criu

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"slices"

	"github.com/checkpoint-restore/go-criu/v8/rpc"
	"golang.org/x/sys/unix"

	"drover/engine"
	"drover/engine/image"
	"drover/engine/inject"
	"drover/internal/errs"
	"drover/internal/linux/proc"
)

// confiner gives a restored tree the confinement that its images describe: the namespaces of a hardened service, a pid
// namespace, and the ban on writable code. systemd makes a service's namespaces for a placeholder, an idle process that
// it starts in place of the service's program. CRIU then restores the tree inside them.
type confiner struct {
	engine *Engine
	image.Confinement
	tasks []image.Task // the tree's processes without zombies; read only if the tree is confined
	pids  map[int]int  // maps the pids in the images to this host's, once the processes exist

	placeholder int               // its pid, or 0 if there is none
	spaces      map[string]string // the placeholder's namespaces, by kind
	emptyIPC    bool              // the placeholder has an IPC namespace of its own, without System V objects
	injector    *inject.Injector  // nil until it is needed
	tracer      *inject.Injector  // follows CRIU's forks; nil unless that is needed
	outer       int               // the pid that the root must get on this host, or 0
	tracing     bool              // the tracer is following CRIU

	init      int   // the first process of the tree's pid namespace, 0 if that is the host's
	depth     int   // how many nested pid namespaces init is in
	older     []int // this process's children before the restore
	useImages func(*rpc.CriuOpts)
}

var errPlaceholderGone = errors.New("the process that holds its sandbox has ended")

// begin prepares what needs no images. It moves CRIU into the placeholder's namespaces, or else into the mount
// namespace of the init of the tree's pid namespace. given is engine.RestoreRequest.Inherit.
func (c *confiner) begin(ctx context.Context, s *swrk, given map[string]*os.File) (err error) {
	placeholder, init := given[engine.Seat], given[engine.Init]
	if c.outer = s.forked.by.wantedPid(); c.outer != 0 {
		return errors.Join(c.startInjector(), c.startTracer())
	}
	if placeholder == nil && init == nil {
		return nil
	}
	c.placeholder, c.init = pidOf(placeholder), pidOf(init)
	if err := errors.Join(lives(placeholder, errPlaceholderGone), lives(init, errInitGone), c.startInjector()); err != nil {
		return err
	}
	c.spaces = map[string]string{"mnt": proc.Namespace(cmp.Or(c.init, c.placeholder), "mnt"), "user": proc.Namespace(c.placeholder, "user")}
	c.engine.noteKernel(ctx) // in the sandbox it would find less
	if err := s.started(ctx); err != nil {
		return err
	}
	into := inject.Namespaces{Of: c.placeholder, Kinds: sandboxKinds | ownIPC(c.placeholder)}
	c.emptyIPC = placeholder != nil && !sharesIPC(c.placeholder) && noOwnSystemV(c.placeholder) == nil
	if init != nil {
		c.depth, c.older = len(proc.Status(c.init).Words("NSpid")), proc.Children(os.Getpid())
		if c.useImages, err = s.openImages(ctx, c.injector); err != nil {
			return err
		}
	}
	if placeholder == nil {
		into = inject.Namespaces{Of: c.init, Kinds: unix.CLONE_NEWNS}
	}
	err = errors.Join(s.enter(ctx, c.injector, into), c.startTracer())
	return cmp.Or(lives(placeholder, errPlaceholderGone), lives(init, errInitGone), err) // else their pids may be others'
}

// join returns the namespaces that the tree joins. CRIU would make a new IPC namespace, and the commands that the manager
// starts later would not see the tree's objects. So the tree gets the placeholder's, in which CRIU runs, unless another unit has
// objects there that might be in the way.
func (c *confiner) join(criu int) []*rpc.JoinNamespace {
	if !c.emptyIPC || c.entersUsers() { // such images describe no IPC namespace, and the tree stays in CRIU's
		return nil
	}
	return []*rpc.JoinNamespace{{Ns: new("ipc"), NsFile: new(proc.Path(proc.InnerPid(criu), "ns/ipc"))}}
}

// lives returns gone if the process of a pidfd has ended. pidfd may be nil.
func lives(pidfd *os.File, gone error) error {
	if pidfd != nil && unix.PidfdSendSignal(int(pidfd.Fd()), 0, nil, 0) != nil {
		return gone
	}
	return nil
}

func (c *confiner) startInjector() (err error) {
	if c.injector == nil {
		c.injector, err = c.engine.startInjector()
	}
	return err
}

// Close ends the injectors. It may be called again.
func (c *confiner) Close() error {
	for _, i := range []*inject.Injector{c.injector, c.tracer} {
		if i != nil {
			i.Close()
		}
	}
	return nil
}

// entersUsers reports whether the tree goes into the placeholder's user namespace.
func (c *confiner) entersUsers() bool { return c.placeholder != 0 && c.Users != nil }

func (c *confiner) users() inject.Namespaces {
	into := inject.Namespaces{Of: c.placeholder, Kinds: unix.CLONE_NEWUSER, Groups: c.Users.Groups}
	if c.init != 0 {
		into.Users = engine.InitUsers
	}
	return into
}

// prepare reads the images, and readies a CRIU that waits for its request. It returns the files that the tree inherits.
func (c *confiner) prepare(ctx context.Context, criu int, images string) (inherit []*rpc.InheritFd, err error) {
	if c.Confinement, err = image.ReadConfinement(images); err != nil || c.placeholder == 0 && c.init == 0 && c.DenyWriteExec == 0 && len(c.Outside) == 0 {
		return nil, err
	}
	if err := c.startInjector(); err != nil {
		return nil, err
	}
	if c.tasks, err = image.ReadTasks(images); err != nil {
		return nil, err
	}
	c.tasks = slices.DeleteFunc(c.tasks, func(t image.Task) bool { return t.State == image.Zombie })
	hostRoot := proc.Path(os.Getpid(), "root")
	if c.init != 0 {
		hostRoot = engine.InitRoot
	}
	for _, key := range slices.Sorted(maps.Keys(c.Outside)) {
		err := withPidfd(criu, func(pid, pidfd int) error {
			fd, err := c.injector.Locate(ctx, pid, pidfd, hostRoot+string(c.Outside[key]))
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
	if here, err := usersOf(c.placeholder); err != nil || here == nil || here.Maps != c.Users.Maps {
		return nil, errs.New(errs.Refused, "its unit gives it other users on this host than it had").WithNext("make PrivateUsers=, User= and their ids the same")
	}
	return inherit, nil
}

// startTracer starts the injector that traceRestore uses. If the tree gets a pid namespace, the injector must run in it.
func (c *confiner) startTracer() error {
	if c.init == 0 {
		c.tracer = c.injector
		return nil
	}
	return onDoomedThread([]func() error{enterPids(c.init), func() (err error) {
		c.tracer, err = c.engine.startInjector()
		return err
	}})
}

// traceRestore makes the tracer follow CRIU's forks, just before CRIU creates the tree's root. It does so only if the
// root needs another parent or a particular pid, or if a process must enter a user namespace before it gets its
// threads.
func (c *confiner) traceRestore(ctx context.Context, criu int) error {
	order := inject.Ushering{Sibling: c.init != 0, Outer: c.outer, Threads: map[int][]int{}}
	for _, t := range c.tasks {
		if c.entersUsers() && len(t.Threads) > 1 {
			order.Into, order.Threads[t.Pid] = c.users(), t.Threads[1:]
		}
	}
	if c.tracing = order.Sibling || order.Outer != 0 || len(order.Threads) > 0; !c.tracing {
		return nil
	}
	return c.tracer.Usher(ctx, proc.InnerPid(criu), order)
}

// awaitTracer waits for the tracer, and returns its failure.
func (c *confiner) awaitTracer(ctx context.Context) error {
	if !c.tracing {
		return nil
	}
	c.tracing = false
	return c.tracer.Ushered(ctx)
}

// apply confines the tree, which CRIU has rebuilt and holds, and checks each process.
func (c *confiner) apply(ctx context.Context, root int) error {
	defer c.Close()
	if err := c.awaitTracer(ctx); err != nil {
		return err
	}
	if len(c.tasks) > 0 {
		c.pids = pidsOf(root)
	}
	for i, t := range c.tasks {
		t.Pid = c.pids[t.Pid]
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
		if c.entersUsers() && proc.Namespace(t.Pid, "user") != c.spaces["user"] || c.spaces != nil && proc.Namespace(t.Pid, "mnt") != c.spaces["mnt"] {
			return fmt.Errorf("pid %d is not in its sandbox", t.Pid)
		}
	}
	return nil
}

// release does what the tree may not do in a user namespace: it takes its sockets out of repair mode. It fails if the
// manager has taken the sandbox apart.
func (c *confiner) release() (err error) {
	if c.placeholder != 0 && proc.Namespace(c.placeholder, "mnt") != c.spaces["mnt"] {
		return errPlaceholderGone
	}
	for _, t := range c.tasks {
		if c.entersUsers() {
			err = errors.Join(err, Unrepair(c.pids[t.Pid]))
		}
	}
	return err
}

func unconfined(err error) error { return errs.Wrap(err, "restore: confine it as it was") }
