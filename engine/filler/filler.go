package filler

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"drover/engine/image"
	"drover/internal/errs"
	"drover/internal/wait"
)

// Config configures a Filler.
type Config struct {
	// Memory returns the source of the pages. It is called once, when the engine has connected and the images are
	// complete.
	Memory func() (Memory, error)
	// Kill kills every process of the tree and returns nil when none is left. If filling fails after the Filler has
	// vouched, Kill is retried until it succeeds.
	Kill func() error
	// Failed, if not nil, is told why the memory cannot be filled, once and before the tree is killed.
	Failed func(error)
	// Eager fills at full speed as soon as the restore is held. By default only faults are served until the release, so
	// as not to delay it, and faults have priority afterwards.
	Eager bool
	// Scarce reports whether the host is short of memory, given the bytes left to fill. If so, a Sparing memory frees
	// its pages during the fill, which slows down faults. nil means always.
	Scarce func(left uint64) bool
}

// Filler fills the memory of one lazily restored tree. Create it with Listen and always Close it.
type Filler struct {
	dir      *os.File
	config   Config
	listener *net.UnixListener
	serving  sync.WaitGroup
	placed   atomic.Uint64 // bytes filled, including faults and forked children
	retries  atomic.Uint64 // attempts that had to wait for a change of the tree's mappings

	mu       sync.Mutex
	memory   Memory
	engine   *net.UnixConn
	criu     *net.UnixConn
	cloner   *net.UnixConn // see forklink.go in package tasks
	spaces   []*space      // processes from the images first; nil until the engine connects
	unheld   []*space      // spaces whose userfaultfd the engine does not have yet
	missing  int           // number of userfaultfds that CRIU has yet to send
	changed  wait.Signal   // fires when the guarded state changes
	err      error         // why the memory cannot be filled
	rebuilt  bool          // the restore is held
	vouched  bool          // the tree may be released, so a userfaultfd must stay open until it is filled
	released bool          // the tree runs, or is about to
	due      bool          // background filling has started
	filled   bool
	closed   bool
	stood    uint64 // placed plus retries at the last call of Stands
}

// Listen starts to wait, in the background, for a lazy restore in the image directory dir. The images need not exist
// until the engine connects. A directory has one Filler: Listen replaces the socket of an earlier one.
func Listen(dir string, c Config) (*Filler, error) {
	d, err := os.Open(dir)
	if err != nil {
		return nil, fmt.Errorf("listen for a restore: %w", err)
	}
	l, err := listenIn(d, Socket, "unixpacket")
	if err != nil {
		d.Close()
		return nil, fmt.Errorf("listen for a restore in %s: %w", dir, err)
	}
	f := &Filler{dir: d, config: c, listener: l}
	f.serving.Go(f.accept)
	return f, nil
}

// Close abandons any unfilled memory: the engine's Commit then fails, and a tree that was vouched for is killed. After
// a successful Fill it only frees resources.
func (f *Filler) Close() {
	f.mu.Lock()
	if f.closed {
		f.mu.Unlock()
		return
	}
	f.closed = true
	f.mu.Unlock()
	f.fail(errors.New("filling was cancelled"))
	f.listener.Close()
	f.mu.Lock()
	f.hangUpLocked()
	f.mu.Unlock()
	f.serving.Wait()
	removeIn(f.dir, Socket)
	f.dir.Close()
}

// Dismiss makes the Filler fail if no engine has connected yet. Call it when no restore will follow.
func (f *Filler) Dismiss() {
	f.mu.Lock()
	come := f.engine != nil || f.vouched
	f.mu.Unlock()
	if !come {
		f.fail(errors.New("no restore was started"))
	}
}

// fail records the first reason why the memory cannot be filled, and closes the userfaultfds.
//
// If the Filler has not vouched yet, blocked faults resolve to zeros and the engine drains CRIU's connection. The
// restore then reaches its hold, where it can only be aborted, instead of timing out. If the Filler has vouched, the
// tree may be running, so fail kills it first.
func (f *Filler) fail(err error) {
	f.mu.Lock()
	if f.err != nil || f.filled {
		f.mu.Unlock()
		return
	}
	f.err = err
	vouched := f.vouched
	f.changed.Broadcast()
	f.mu.Unlock()
	if f.config.Failed != nil {
		f.config.Failed(err)
	}
	for vouched && f.config.Kill() != nil {
		wait.For(killRetryDelay) // faults stay blocked; retrying is the only safe option
	}
	f.mu.Lock()
	all := f.spaces // includes children forked meanwhile
	f.mu.Unlock()
	for _, s := range all {
		s.close()
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	f.hangUpLocked()
}

// killRetryDelay is the pause after a failed attempt to kill the tree.
const killRetryDelay = 100 * time.Millisecond

// failWith calls fail and returns the first recorded error.
func (f *Filler) failWith(err error) error {
	f.fail(err)
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.err
}

// hangUpLocked closes the connections to the engine, CRIU and the injector.
func (f *Filler) hangUpLocked() {
	for _, c := range []*net.UnixConn{f.engine, f.criu, f.cloner} {
		if c != nil {
			c.Close()
		}
	}
}

// arriveTime limits the time from the engine's connection to the restore's hold.
const arriveTime = 2 * time.Minute

// await waits until ready returns true. It calls ready with f.mu held.
func (f *Filler) await(ctx context.Context, ready func() bool) error {
	var late <-chan time.Time
	for {
		f.mu.Lock()
		changed, err := f.changed.Next(), f.err
		waits := !ready()
		if f.filled {
			err = errs.New(errs.Conflict, "the memory has already been filled")
		}
		if f.spaces != nil && late == nil {
			late = time.After(arriveTime)
		}
		f.mu.Unlock()
		if err != nil || !waits {
			return err
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return fmt.Errorf("wait for the engine: %w", ctx.Err())
		case <-late:
			return errs.New(errs.Timeout, "the restore was not held, with a userfaultfd of every process, within %s", arriveTime)
		}
	}
}

// readSpaces returns a space for each process, with the pages that the images omit.
func readSpaces(dir string) (spaces []*space, err error) {
	all, err := image.Spaces(dir)
	if err != nil {
		return nil, err
	}
	for _, in := range all {
		if in.Kind != image.Process {
			continue
		}
		entries, err := Wanted(dir, in.ID)
		if err != nil {
			return nil, err
		}
		var w wants
		for _, e := range entries {
			w.put(want{e.Addr, e.End(), e.Addr})
		}
		spaces = append(spaces, newSpace(in.ID, w))
	}
	return spaces, nil
}

// Wanted returns, in address order, the pages of a process that the lazy dump in dir omits. pid is in the tree's pid
// namespace.
func Wanted(dir string, pid uint64) ([]image.Entry, error) {
	_, entries, err := image.ReadPagemap(dir, image.Space{Kind: image.Process, ID: pid})
	if err != nil {
		return nil, err
	}
	return slices.DeleteFunc(entries, func(e image.Entry) bool {
		return e.Flags&image.PELazy == 0 // CRIU restores these, and no others (criu/mem.c)
	}), nil
}
