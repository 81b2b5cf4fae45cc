package calls

import (
	"context"
	"log/slog"
	"sync"
	"time"

	"drover/internal/linux/freezer"
)

// This file thaws frozen trees in such a way that the system calls which the freeze has interrupted continue.
// Package calls decides how, and an injector (a helper process that uses ptrace) does it. Start with Resumer and
// Freeze.

// ResumeInjector is the client of an injector process, as package inject describes it.
type ResumeInjector interface {
	Await(context.Context) error
	Watch(context.Context) error
	Waits(ctx context.Context, since Instant) (Waits, error)
	Resume(context.Context, Resumption) error
	PendingSignals(ctx context.Context, tracer, pidfd, thread int, shared bool) ([][]byte, error)
	SaveRegisters(ctx context.Context, tracer int, threads []int) (map[int]Registers, error)
	PutRegisters(ctx context.Context, tracer int, all map[int]Registers) error
	Close()
}

// keepIdle is how long an idle injector is kept for the next freeze, so that frequent restore points need not start one
// each.
const keepIdle = 2 * time.Second

// Resumer has the injectors for the freezes of one process. A nil Resumer only thaws.
type Resumer struct {
	start func() (ResumeInjector, error)
	log   *slog.Logger
	blind sync.Once // for the warning that timeouts cannot be watched

	mu   sync.Mutex
	idle ResumeInjector
	ends *time.Timer // closes idle
	last time.Time   // when an injector was given back
}

// NewResumer returns a Resumer, or nil if start is nil.
func NewResumer[I ResumeInjector](start func() (I, error), log *slog.Logger) *Resumer {
	if start == nil {
		return nil
	}
	return &Resumer{start: func() (ResumeInjector, error) { return start() }, log: log}
}

func (r *Resumer) take() (ResumeInjector, error) {
	r.mu.Lock()
	i := r.idle
	if r.idle = nil; i != nil && !r.ends.Stop() {
		i = nil
	}
	r.mu.Unlock()
	if i != nil {
		if i.Await(context.Background()) == nil {
			return i, nil
		}
		i.Close()
	}
	i, err := r.start()
	if err != nil {
		return nil, err
	}
	if err := i.Await(context.Background()); err != nil {
		i.Close()
		return nil, err
	}
	return i, nil
}

// giveBack keeps an injector for reuse if the previous freeze ended less than keepIdle ago, and otherwise closes it.
func (r *Resumer) giveBack(i ResumeInjector) {
	r.mu.Lock()
	defer r.mu.Unlock()
	frequent := time.Since(r.last) < keepIdle
	if r.last = time.Now(); !frequent {
		i.Close()
		return
	}
	if r.idle != nil {
		r.idle.Close()
	}
	r.idle, r.ends = i, time.AfterFunc(keepIdle, i.Close)
}

// Freeze tracks a tree's system calls from before a freeze until the thaw, and can be reused for the next freeze. If
// its injector fails, the tree is thawed all the same. It is not safe for concurrent use.
type Freeze struct {
	// Recurs says that another freeze may follow soon. Close may then keep the injector for a while.
	Recurs bool

	resumer *Resumer
	ready   func() // waits until injector and watches are set

	injector ResumeInjector // nil if there is none
	watches  bool

	since Instant // 0 before Begin
	noted bool
	waits Waits
}

// Watching returns the Freeze of a tree that runs. It gets ready in the background. The caller closes it.
func (r *Resumer) Watching() *Freeze { return r.prepare(true) }

// Late is like Watching for a tree that has stopped already, and whose waits the caller knows.
func (r *Resumer) Late() *Freeze { return r.prepare(false) }

func (r *Resumer) prepare(watch bool) *Freeze {
	f := &Freeze{resumer: r, ready: func() {}}
	if r == nil {
		return f
	}
	f.ready = sync.OnceFunc(func() {
		var err error
		if f.injector, err = r.take(); err != nil {
			r.log.Warn("no injector: the freeze may interrupt the tree's system calls", "error", err)
			return
		}
		if watch {
			if err = f.injector.Watch(context.Background()); err != nil {
				r.blind.Do(func() { r.log.Warn("a freeze will end system calls that have a timeout with EINTR", "error", err) })
			}
			f.watches = err == nil
		}
		f.warmUp()
	})
	go f.ready()
	return f
}

// warmUp sends the injector requests that change nothing. The first request of each kind takes a millisecond longer,
// which should not be spent while the tree is frozen.
func (f *Freeze) warmUp() {
	_ = f.injector.Resume(context.Background(), Resumption{Waits: Waits{0: {}}, Restored: map[int]int64{0: 0}})
	if f.watches {
		_, _ = f.injector.Waits(context.Background(), Now())
	}
}

// Injector returns the injector, or nil.
func (f *Freeze) Injector() ResumeInjector {
	f.ready()
	return f.injector
}

// Begin is called just before the tree is stopped.
func (f *Freeze) Begin() {
	f.ready()
	f.since, f.noted, f.waits = Now(), false, nil
}

// Waits returns the deadlines and restart blocks of the stopped tree's threads, and of any other stopped threads of the
// host. The first call after Begin asks the kernel, and must come before CRIU runs code in the tree.
func (f *Freeze) Waits() Waits {
	if f.ready(); !f.noted && f.watches {
		var err error
		if f.waits, err = f.injector.Waits(context.Background(), f.since); err != nil {
			f.resumer.log.Warn("the freeze will end system calls that have a timeout with EINTR", "error", err)
		}
	}
	f.noted = true
	return f.waits
}

// Thaw ends the hold on the tree's cgroup, as freezer.Release does. After Begin, the Freeze supplies the waits. A restored
// tree that has not got its registers stays frozen, and the caller must kill it.
func (f *Freeze) Thaw(r Resumption) error {
	if f.Injector() == nil || len(r.Pids) == 0 || !freezer.Frozen(r.Cgroup) { // if the tree has run since, the recorded calls are out of date
		return freezer.Release(r.Cgroup)
	}
	if f.noted {
		r.Waits = f.waits
	} else {
		r.Since = f.since
	}
	err := f.injector.Resume(context.Background(), r)
	if err == nil {
		return nil
	}
	if r.NeedsInjector() && freezer.Frozen(r.Cgroup) {
		return err
	}
	f.resumer.log.Warn("the freeze may have interrupted a system call of the tree", "cgroup", r.Cgroup, "error", err)
	if f.injector.Await(context.Background()) != nil {
		f.injector.Close()
		f.injector, f.watches = nil, false
	}
	return freezer.Release(r.Cgroup)
}

// Close gives the injector up. The Freeze then only thaws. It is idempotent.
func (f *Freeze) Close() error {
	switch i := f.Injector(); {
	case i == nil:
	case f.watches && f.Recurs:
		f.resumer.giveBack(i)
	default:
		i.Close()
	}
	f.injector, f.watches = nil, false
	return nil
}
