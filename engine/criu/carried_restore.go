package criu

import (
	"context"
	"errors"
	"os"
	"sync"
	"time"

	"drover/engine/conns"
	"drover/engine/image"
	"drover/engine/inject"
	"drover/engine/tasks"
	"drover/internal/errs"
	"drover/internal/linux/osfile"
)

// carriedFiles restores the connections and epoll files that were hidden from CRIU. An injector builds and keeps them.
// It runs in the tree's cgroup, because a socket stays in the cgroup of the process that has made it.
type carriedFiles struct {
	engine *Engine
	cgroup string
	criu   int // its pid; it is in the tree's network namespace

	injector *inject.Injector // nil until there is a list, and after the installation

	// begin sets these, unless the images carry nothing.
	list    func() (image.Carried, error)
	isLarge bool // CRIU would take milliseconds to log each placeholder four times

	released bool // some connections may have left repair mode
}

const (
	largeList   = 100 << 10 // bytes: about 1,000 connections
	logWarnings = 2         // CRIU's level
)

func (r *restore) newCarriedFiles() *carriedFiles {
	return &carriedFiles{engine: r.engine, cgroup: r.cgroup, criu: r.s.cmd.Process.Pid}
}

// aheadWithin limits the work on one forecast, for which the source waits. It is enough for a million connections.
const aheadWithin = time.Minute

// buildAhead builds the connections of a forecast.
func (c *carriedFiles) buildAhead(ctx context.Context, list *os.File) {
	inTime, cancel := context.WithTimeout(ctx, aheadWithin)
	defer cancel()
	if _, err := c.stash(inTime, list, true); err != nil && ctx.Err() == nil {
		c.engine.log.Warn("connections are not built ahead, so the pause is longer", "error", err)
	}
}

// stash passes a list to the injector, which it starts if necessary. After an error there is no injector.
func (c *carriedFiles) stash(ctx context.Context, list *os.File, wait bool) (kept int, err error) {
	if c.injector == nil {
		if c.injector, err = c.engine.startInjector(); err != nil {
			return 0, err
		}
		err = moveInto(c.cgroup, c.injector.Pid())
	}
	if err == nil {
		defer context.AfterFunc(ctx, c.injector.Kill)() // it may hang
		kept, err = c.injector.Stash(ctx, c.criu, list, wait)
	}
	if err != nil {
		c.dismiss()
	}
	return kept, err
}

// dismiss ends the injector, if there is one, and with it the copies that it still has.
func (c *carriedFiles) dismiss() {
	if c.injector != nil {
		c.injector.Kill()
		c.injector = nil
	}
}

// Close implements io.Closer.
func (c *carriedFiles) Close() error {
	c.dismiss()
	return nil
}

// begin starts to build what the complete images list.
func (c *carriedFiles) begin(ctx context.Context, images *os.File) error {
	list, err := osfile.OpenPlain(osfile.Path(images, image.CarriedImage), os.O_RDONLY, 0)
	if errors.Is(err, os.ErrNotExist) {
		c.dismiss() // CRIU needs the addresses of its copies
		return nil
	}
	if err != nil {
		return errs.WrapAs(errs.Failed, err, "restore: read its connections")
	}
	kept, err := c.stash(ctx, list, false)
	if errors.Is(err, inject.ErrEnded) && ctx.Err() == nil { // it has died while it waited
		kept, err = c.stash(ctx, list, false)
	}
	if err != nil {
		list.Close()
		return errs.WrapAs(errs.Failed, err, "restore: rebuild its connections")
	}
	if info, err := list.Stat(); err == nil {
		c.isLarge = info.Size() > largeList
	}
	c.list = sync.OnceValues(func() (image.Carried, error) {
		defer list.Close()
		all, err := image.DecodeCarried(list)
		c.engine.log.Info("connections are restored beside CRIU", "connections", all.Count(), "built_ahead", kept)
		return all, err
	})
	go c.list() //nolint:errcheck // release gets the result
	return nil
}

// offer returns the descriptors that plain forks can take by themselves, and the pid of the injector that has them.
func (c *carriedFiles) offer(ctx context.Context, root int, forks []int) (builder int, offered map[int]tasks.CarriedSockets, err error) {
	if c.list == nil || len(forks) == 0 {
		return 0, nil, nil
	}
	defer context.AfterFunc(ctx, c.injector.Kill)()
	offered, err = c.injector.Offer(ctx, root, forks)
	return c.injector.Pid(), offered, errs.WrapAs(errs.Failed, err, "restore: rebuild its connections")
}

// install gives the held tree its descriptors. The injector has left its cgroup afterwards.
func (c *carriedFiles) install(ctx context.Context, root int) error {
	if c.list == nil {
		return nil
	}
	defer c.dismiss()
	defer context.AfterFunc(ctx, c.injector.Kill)()
	err := withPidfd(root, func(pid, pidfd int) error {
		lost, err := c.injector.Install(ctx, pid, pidfd)
		if lost != "" {
			c.engine.log.Warn("a socket has lost options that this kernel refuses", "error", lost)
		}
		return err
	})
	return errs.WrapAs(errs.Failed, err, "restore")
}

// release lets the connections send.
func (c *carriedFiles) release(root int) error {
	if c.list == nil {
		return nil
	}
	list, err := c.list()
	if err != nil {
		return err
	}
	c.released = true
	return conns.Release(list, root)
}

// retract undoes release before the tree is killed, so that its connections end silently.
func (c *carriedFiles) retract(root int) {
	if !c.released {
		return
	}
	c.released = false
	list, _ := c.list() // release has read it
	if err := conns.Retract(list, root); err != nil {
		c.engine.log.Warn("only the fence keeps the copy from closing its connections", "error", err)
	}
}
