package criu

import (
	"context"
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"drover/engine/image"
	"drover/internal/linux/proc"
	"drover/internal/wait"
)

// departure moves a restoring CRIU out of the tree's cgroup, so that the tree can be frozen without it. That takes a
// kernel grace period, and so runs beside the restore as soon as CRIU has forked the tree's root.
type departure struct {
	criu  int
	begun atomic.Bool
	done  func() bool // waits for the move, and reports whether it has worked
}

func (r *restore) newDeparture() *departure {
	criu := r.s.cmd.Process.Pid
	return &departure{criu: criu, done: sync.OnceValue(func() bool {
		err := moveHere(criu, r.cgroup)
		if err != nil && !r.s.ended() {
			r.engine.log.Warn("CRIU stays in the tree's cgroup, so the restore may interrupt system calls", "cgroup", r.cgroup, "error", err)
		}
		return err == nil
	})}
}

// begin starts the move. It is idempotent.
func (d *departure) begin() {
	if !d.begun.Swap(true) {
		go d.done()
	}
}

// forkTime is how long CRIU usually takes to fork the root.
const forkTime = 3 * time.Millisecond

// afterFork calls begin when the root exists, unless ctx ends. CRIU tells that only of a tree with namespaces.
func (d *departure) afterFork(ctx context.Context, images *os.File) {
	go func() {
		if !wait.Sleep(ctx, forkTime) || d.begun.Load() {
			return
		}
		var tasks []image.Task
		err := withPath(images, func(dir string) (err error) {
			tasks, err = image.ReadTasks(dir)
			return err
		})
		if err != nil || tasks[0].Pid == 1 {
			return
		}
		isRoot := func(pid int) bool { return proc.InnerPid(pid) == tasks[0].Pid }
		for !d.begun.Load() && wait.Sleep(ctx, time.Millisecond) {
			if slices.ContainsFunc(proc.Children(d.criu), isRoot) {
				d.begin()
			}
		}
	}()
}

// Close waits for a move that has begun.
func (d *departure) Close() error {
	if d.begun.Load() {
		d.done()
	}
	return nil
}
