package criu

import (
	"context"
	"os"
	"regexp"
	"slices"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"drover/internal/linux/bpf"
	"drover/internal/linux/osfile"
	"drover/internal/linux/proc"
	"drover/internal/wait"
)

// Nobody can read a unix connection that waits to be accepted, so CRIU dumps it only if its client has neither sent
// anything nor closed it. A busy server nearly always has one that CRIU refuses. The tree is then stopped in two steps:
// first the processes that do not serve such a listener, and the servers when they have emptied their queues.

// inFlight matches CRIU's log if it has met such a connection.
const inFlight = `on an in-flight socket|Found a closed in-flight socket`

var metInFlight = regexp.MustCompile(inFlight)

// These limit how long the servers may take to accept one connection, and to accept all.
const acceptWithin, acceptAllWithin = 250 * time.Millisecond, 2 * time.Second

// listeners is a set of unix listeners, by their inodes.
type listeners map[uint32]bool

// busyListeners has the listeners at which connections were seen to wait, for each engine.Tree that needs two steps.
var busyListeners sync.Map

// noteUnaccepted makes the tree's later dumps stop it in two steps, if that would have helped this one.
func (d *dump) noteUnaccepted() {
	if metInFlight.MatchString(errorLines(readTail(osfile.Path(d.s.images, dumpLog)))) {
		busyListeners.LoadOrStore(d.tree, listeners{})
	}
}

// stopClients stops the processes that serve no busy listener, and waits until the servers have emptied their queues.
// The caller then freezes the cgroup, and calls release. The threads pass from the ptrace stop to the freeze without
// running. If this process dies, they run on.
func (d *dump) stopClients(ctx context.Context) (release func()) {
	known, needed := busyListeners.Load(d.tree)
	if d.tree.Cgroup == "" || !needed && d.pages == nil { // a dump whose pages leave the host cannot be repeated
		return func() {}
	}
	if !needed {
		known, _ = busyListeners.LoadOrStore(d.tree, listeners{})
	}
	d.engine.churning.Store(d.tree, true)
	tracer, released := make(chan int), make(chan struct{})
	go func() {
		_ = onDoomedThread([]func() error{func() error { // a tracer that ends lets go of all
			d.awaitAccepted(ctx, known.(listeners))
			tracer <- unix.Gettid()
			<-released
			return nil
		}})
	}()
	thread := <-tracer
	return func() {
		close(released)
		for proc.ThreadStatus(os.Getpid(), thread) != "" {
			wait.For(50 * time.Microsecond)
		}
	}
}

// awaitAccepted keeps all processes stopped that have none of the busy listeners, until no connection is in CRIU's way
// or the servers accept no more. It adds the listeners at which it sees such a connection to busy.
func (d *dump) awaitAccepted(ctx context.Context, busy listeners) {
	ctx, cancel := context.WithTimeout(ctx, acceptAllWithin)
	defer cancel()
	pids := proc.Tree(d.tree.Pid, d.tree.Cgroup)
	holders := socketHolders(pids)
	stopped := map[int]bool{} // threads
	fewest, since := -1, time.Now()
	for {
		waiting := d.unaccepted(holders, busy)
		servers := map[int]bool{}
		for inode := range busy {
			for _, pid := range holders[inode] {
				servers[pid] = true
			}
		}
		before := len(stopped)
		for _, pid := range pids { // later ones may be a server's workers
			if len(servers) > 0 && !servers[pid] {
				d.stop(pid, stopped)
			}
		}
		if waiting < fewest || fewest < 0 || len(stopped) > before {
			fewest, since = waiting, time.Now()
		}
		if waiting == 0 && len(stopped) == before || time.Since(since) > acceptWithin || !wait.Sleep(ctx, 200*time.Microsecond) {
			return
		}
	}
}

// socketHolders returns the processes that have each socket, by its inode.
func socketHolders(pids []int) map[uint32][]int {
	holders := map[uint32][]int{}
	for d := range bpf.NotConnections(pids...) {
		if inode, is := proc.SocketInode(d.Object()); is {
			holders[uint32(inode)] = append(holders[uint32(inode)], d.Pid)
		}
	}
	return holders
}

// unaccepted counts the connections at those of the tree's listeners that CRIU would refuse, and adds these to busy.
func (d *dump) unaccepted(holders map[uint32][]int, busy listeners) (waiting int) {
	all, _ := unixSocketsOf(d.tree.Pid) // the dump reports a tree that is gone
	for inode, s := range all {
		if holders[inode] != nil && slices.ContainsFunc(s.Waiting, func(client uint32) bool { return isRefused(all, client) }) {
			busy[inode], waiting = true, waiting+len(s.Waiting)
		}
	}
	return waiting
}

// stop has the calling thread trace and stop the threads of a process, and adds them to stopped. The pause begins with that.
func (d *dump) stop(pid int, stopped map[int]bool) {
	tids, _ := proc.Threads(pid) // it may have ended
	for _, tid := range tids {
		if stopped[tid] || unix.PtraceSeize(tid) != nil {
			continue
		}
		if d.frozen.IsZero() {
			d.frozen = time.Now()
		}
		stopped[tid] = true
		_ = unix.PtraceInterrupt(tid) // it fails if the thread has ended
	}
}
