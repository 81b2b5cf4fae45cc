package inject

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"os"
	"runtime"
	"slices"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"drover/engine/conns"
	"drover/engine/image"
	"drover/engine/tasks"
	"drover/internal/linux/osfile"
	"drover/internal/linux/proc"
	"drover/internal/parallel"
)

// Stash has the injector keep copies of the connections that a file lists (image.Carried), in the network namespace of
// process pid. It returns how many copies were right already, and builds the others in the background. With wait it
// returns only when that has ended. See conns.Stash.Update.
func (i *Injector) Stash(ctx context.Context, pid int, list *os.File, wait bool) (kept int, err error) {
	a, _, err := i.ask(ctx, request{Pid: pid, Stash: true, AwaitStash: wait}, int(list.Fd()))
	return a.Number, err
}

// Install gives the connections and epoll files of the last call of Stash to the tree whose root is pid, which CRIU is
// still restoring. lost is not empty if a socket has lost an option. After an error the tree must be killed.
func (i *Injector) Install(ctx context.Context, pid, pidfd int) (lost string, err error) {
	a, _, err := i.ask(ctx, request{Pid: pid, Install: true}, pidfd)
	return a.Warning, err
}

// Offer says how plain forks can take their connections and epoll files from the injector, by their pids in the tree. Install then
// skips those forks. It leaves out a fork whose connections are not all built. It offers nothing if the kernel does not let
// the tree take descriptors from the injector.
func (i *Injector) Offer(ctx context.Context, root int, forks []int) (offered map[int]tasks.CarriedSockets, err error) {
	err = i.askWithFile(ctx, request{Pid: root, Offer: true}, forks, &offered)
	return offered, err
}

// Kill ends the injector at once, and waits until its descriptors are closed. It may be called from any goroutine, but only
// for an injector that enters no process of a running tree.
func (i *Injector) Kill() {
	_ = i.cmd.Process.Kill() // it may have ended
	<-i.ended
	i.Close()
}

// stash is made by the first request for it. An injector serves one restore.
var stash *conns.Stash

func updateStash(r request, file int, a *answer) (err error) {
	if stash == nil {
		runtime.GOMAXPROCS(min(runtime.GOMAXPROCS(0), conns.MostBuilders)) // its threads count against the tree's limit of tasks
		if stash, err = conns.NewStash(r.Pid); err != nil {
			return err
		}
	}
	f, err := os.Open(osfile.FDPath(file))
	if err != nil {
		return err
	}
	defer f.Close()
	list, err := image.DecodeCarried(io.NewSectionReader(f, 0, math.MaxInt64))
	if err == nil {
		a.Number, err = stash.Update(list)
	}
	if err == nil && r.AwaitStash {
		_ = stash.Wait() // the copies that fail are tried again
	}
	return err
}

// offered is the result of Offer.
var offered = map[int]tasks.CarriedSockets{}

func offer(root, order int) (map[int]tasks.CarriedSockets, error) {
	if stash == nil {
		return nil, errNoStash
	}
	var forks []int
	if err := errors.Join(readJSON(order, &forks), stash.Wait(), stash.CheckNetwork(root)); err != nil {
		return nil, err
	}
	if may, err := mayTakeFDs(root); !may {
		return offered, err
	}
	slices.Sort(forks)
	for i, pid := range stash.Pids() {
		if _, isFork := slices.BinarySearch(forks, pid); !isFork {
			continue
		}
		if table, fds, whole := stash.Offer(i); whole {
			c := tasks.CarriedSockets{Epolls: table.Epolls}
			for n, fd := range fds {
				c.Sockets = append(c.Sockets, tasks.Socket{FD: int(table.Connections[n].FD), From: fd, Marks: table.Connections[n].Marks})
			}
			offered[pid] = c
		}
	}
	return offered, nil
}

var errNoStash = errors.New("no connections were stashed")

// processesAtOnce limits the batches of descriptors that are open beside the stash's.
const processesAtOnce = 3

func install(root int, a *answer) error {
	if stash == nil {
		return errNoStash
	}
	if err := stash.Wait(); err != nil {
		return err
	}
	pids := stash.Pids()
	var tables []int
	for i, pid := range pids {
		if _, has := offered[pid]; !has {
			tables = append(tables, i)
		}
	}
	onHost := sync.OnceValue(func() map[int]int { return proc.ByInnerPid(root) })
	running := make(chan struct{}, processesAtOnce)
	if err := parallel.Each(tables, func(table int) error {
		running <- struct{}{}
		defer func() { <-running }()
		return installIn(table, onHost()[pids[table]])
	}); err != nil {
		return err
	}
	if lost := stash.Lost(); lost != nil {
		a.Warning = lost.Error()[:min(len(lost.Error()), maxError)]
	}
	return nil
}

// installIn fills one process.
func installIn(table, pid int) error {
	if err := inRestored(pid, func(r *runner) error { return stash.Install(table, pid, r) }); err != nil {
		return fmt.Errorf("give pid %d its connections: %w", pid, err)
	}
	return nil
}

// inRestored lets f make calls in a process that has not run yet. It does not try a second thread, because the first may
// have done a part.
func inRestored(pid int, f func(*runner) error) error {
	pidfd, err := unix.PidfdOpen(pid, 0)
	if err != nil {
		return fmt.Errorf("find the process: %w", err)
	}
	defer unix.Close(pidfd)
	entry, err := findEntryAgain(pid)
	if err != nil {
		return err
	}
	return withThread(pid, pidfd, entry, func(t *thread) error {
		t.blocks = true
		return t.withRunner(pid, f)
	}, new(time.Duration))
}
