package criu

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"time"

	"github.com/checkpoint-restore/go-criu/v8/rpc"
	"golang.org/x/sys/unix"

	"drover/engine"
	"drover/engine/inject"
	"drover/internal/linux/proc"
	"drover/internal/wait"
)

// A tree whose pids are taken is restored into a pid namespace that has an init of its own (engine.Init). CRIU runs in
// that namespace, also for dumps, so the images are those of a tree without one. The pids that CRIU names are then the
// namespace's.

// enterPids returns a step after which the calling thread's children are in the pid namespace of a process.
func enterPids(pid int) func() error {
	return func() error {
		ns, err := os.Open(proc.Path(pid, "ns/pid"))
		if err == nil {
			defer ns.Close()
			err = unix.Setns(int(ns.Fd()), unix.CLONE_NEWPID)
		}
		if err != nil {
			return fmt.Errorf("enter the pid namespace of process %d: %w", pid, err)
		}
		return nil
	}
}

// besideTree returns the steps that start the CRIU of a dump in the tree's pid namespace, if it has one of that kind.
func besideTree(t engine.Tree, o engine.Options) []func() error {
	if !o.PidNS {
		return nil
	}
	return []func() error{enterPids(t.Pid)}
}

// pidOf returns the pid that a pidfd stands for. It is not positive if there is none.
func pidOf(pidfd *os.File) int {
	if pidfd == nil {
		return 0
	}
	return proc.FDInfo(os.Getpid(), int(pidfd.Fd())).Int("Pid")
}

// openImages gives CRIU its own descriptor of the images, because it cannot see this process from a pid namespace. Call
// it before CRIU leaves the host's mounts. useImages puts the descriptor into the request.
func (s *swrk) openImages(ctx context.Context, i *inject.Injector) (useImages func(*rpc.CriuOpts), err error) {
	var fd int
	err = withPidfd(s.cmd.Process.Pid, func(pid, pidfd int) (err error) {
		fd, err = i.Locate(ctx, pid, pidfd, proc.Path(os.Getpid(), fmt.Sprintf("fd/%d", s.images.Fd())))
		return err
	})
	return func(opts *rpc.CriuOpts) {
		opts.ImagesDirFd, opts.ImagesDir = new(int32(-1)), new(fmt.Sprintf("/proc/self/fd/%d", fd))
	}, err
}

// hostPids maps the pids that a tree has on this host to those in its namespace.
func hostPids(root int) map[int]int {
	inner := map[int]int{}
	for in, out := range pidsOf(root) {
		inner[out] = in
	}
	return inner
}

// root returns this host's pid of the tree's root, which CRIU has made a child of this process. It is 0 before that.
func (c *confiner) root() int {
	for _, pid := range proc.Children(os.Getpid()) {
		if in := proc.InnerPid(pid); in == c.tasks[0].Pid && len(proc.Status(pid).Words("NSpid")) == c.depth && !slices.Contains(c.older, pid) {
			return pid
		}
	}
	return 0
}

// onHost returns this host's pid of the root, which CRIU calls pid.
func (c *confiner) onHost(pid int32) int {
	if c.init == 0 {
		return int(pid)
	}
	return c.root()
}

// watchRoot kills CRIU if the root dies. CRIU is not its parent, and would wait for it forever.
func (c *confiner) watchRoot(criu *os.Process) io.Closer {
	ctx, stop := context.WithCancel(context.Background())
	go func() {
		for root := 0; wait.Sleep(ctx, 50*time.Millisecond); {
			if root == 0 {
				root = c.root()
			}
			if p, err := proc.Stat(root); root != 0 && (err != nil || p.Zombie()) {
				_ = criu.Kill() // it may have ended
				return
			}
		}
	}()
	return stopper(stop)
}

type stopper context.CancelFunc

func (s stopper) Close() error {
	s()
	return nil
}

var errInitGone = errors.New("the first process of its pid namespace has ended")
