package keeper

import (
	"context"
	"errors"
	"time"

	"golang.org/x/sys/unix"

	"drover/engine"
	"drover/internal/errs"
	"drover/internal/linux/osfile"
	"drover/internal/model/migration"
	"drover/internal/wait"
)

// begin admits a dump or restore, unless another is running or has an active hold. Queries for the hold block until
// over is called, so that a tree which CRIU is working on is never reported as not held.
func (k *keeper) begin() (over func(), err error) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.work != nil {
		return nil, k.busy()
	}
	if err := k.mayHoldLocked(); err != nil {
		return nil, err
	}
	work := make(chan struct{})
	k.work = work
	return func() {
		k.mu.Lock()
		defer k.mu.Unlock()
		k.work = nil
		close(work)
	}, nil
}

// awaitIdle waits until no dump or restore is running. It fails if cl is cancelled or its worker disconnects.
func (k *keeper) awaitIdle(cl *call) error {
	for {
		k.mu.Lock()
		work := k.work
		k.mu.Unlock()
		if work == nil {
			return nil
		}
		select {
		case <-work:
		case <-cl.gone:
			return k.busy()
		case <-cl.ctx.Done():
			return k.busy()
		}
	}
}

func (k *keeper) busy() error {
	return errs.New(errs.Conflict, "CRIU is still at work on service %s: %w", k.config.Workload, engine.ErrBusy)
}

// mayHold fails if a hold is active.
func (k *keeper) mayHold() error {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.mayHoldLocked()
}

// mayHoldLocked is mayHold with k.mu held.
func (k *keeper) mayHoldLocked() error {
	if k.hold == nil {
		return nil
	}
	select {
	case <-k.ended:
		return nil
	default:
		return errs.New(errs.Conflict, "service %s is held already by a %s: %w", k.config.Workload, k.kind, engine.ErrBusy)
	}
}

// registerHold stores a new hold for cl's worker, and starts watching a restored tree. If the worker has cancelled or
// disconnected, nobody knows of the hold, so it is aborted instead: a dumped tree resumes, and a restored copy is
// removed. If that abort fails, the hold is stored after all.
func (k *keeper) registerHold(cl *call, kind string, holder migration.ID, h engine.Hold) (any, error) {
	if cl.unwanted() {
		err := h.Abort(context.WithoutCancel(cl.ctx))
		k.log.Warn("the worker no longer waits for the hold; aborting it", "by", kind, "pid", h.Pid(), "error", err)
		if err == nil {
			return nil, errs.New(errs.Aborted, "the worker went away during its call")
		}
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	k.id = uint64(time.Now().UnixNano()) // unique across successive keepers
	k.hold, k.kind, k.holder, k.ended = h, kind, holder, make(chan struct{})
	if kind == opRestore {
		if err := k.tree.watch(h.Pid(), 0); err != nil {
			k.log.Error("the restored tree cannot be watched", "pid", h.Pid(), "error", err)
		}
	}
	k.log.Info("held", "by", kind, "pid", h.Pid())
	return k.describeLocked(), nil
}

// abortOnWorkerExit resumes a dumped tree if the calling worker exits during the hold. It is only for dumps whose final
// state is running, such as restore points, where no other copy can exist. Other holds must wait for the next worker,
// because there may be a verdict.
func (k *keeper) abortOnWorkerExit(cl *call, h engine.Hold) {
	k.mu.Lock()
	ended := k.ended
	k.mu.Unlock()
	worker := -1 // already exited
	cred, err := osfile.Peer(cl.conn)
	if err == nil {
		worker, err = unix.PidfdOpen(int(cred.Pid), 0)
	}
	if err != nil && !errors.Is(err, unix.ESRCH) {
		k.log.Warn("cannot watch the worker: if it exits now, the tree stays paused", "error", err)
		return
	}
	go func() {
		defer unix.Close(worker)
		for again := time.Duration(0); endsBefore(worker, ended); again = undoAgain {
			wait.For(again)
			err := h.Abort(context.Background())
			k.markEnded(ended, err)
			k.log.Warn("the worker ended while it held the tree, which runs on", "pid", h.Pid(), "error", err)
		}
	}()
}

// undoAgain is the pause between attempts to resume a tree.
const undoAgain = time.Second

// endsBefore waits until the process exits or the hold ends, and returns true for the former. A pidfd of -1 counts as
// exited.
func endsBefore(pidfd int, ended <-chan struct{}) bool {
	const pollTimeout = 50 // ms; longer than a restore point's hold
	for {
		select {
		case <-ended:
			return false
		default:
		}
		if pidfd < 0 {
			return true
		}
		fds := []unix.PollFd{{Fd: int32(pidfd), Events: unix.POLLIN}}
		if n, err := unix.Poll(fds, pollTimeout); n > 0 || err != nil && !errors.Is(err, unix.EINTR) {
			return true
		}
	}
}

// describeLocked describes the current hold.
func (k *keeper) describeLocked() holdAnswer {
	if k.hold == nil {
		return holdAnswer{}
	}
	return holdAnswer{ID: k.id, Kind: k.kind, Pid: k.hold.Pid(), Stats: k.hold.Stats()}
}

func (k *keeper) doHold(cl *call, r request) (any, error) {
	if r.Op == opHold {
		if err := k.awaitIdle(cl); err != nil {
			return nil, err
		}
		k.mu.Lock()
		defer k.mu.Unlock()
		return k.describeLocked(), nil
	}
	b, err := body[holdBody](r)
	if err != nil {
		return nil, err
	}
	k.mu.Lock()
	h, id, holder, ended := k.hold, k.id, k.holder, k.ended
	k.mu.Unlock()
	if h == nil || id != b.ID {
		return nil, errs.New(errs.NotFound, "the keeper of %s has no hold of number %d: %w", k.config.Workload, b.ID, engine.ErrLost)
	}
	if err := mayEnd(holder, r.Move); err != nil {
		return nil, err
	}
	// A verdict that reached the keeper is carried out even if the worker cancels or dies.
	ctx := context.WithoutCancel(cl.ctx)
	switch r.Op {
	case opCommit:
		stats, err := h.Commit(ctx)
		k.markEnded(ended, err)
		k.log.Info("hold ended: commit", "error", err)
		return stats, err
	case opAbort:
		err := h.Abort(ctx)
		k.markEnded(ended, err)
		k.log.Info("hold ended: abort", "error", err)
		return nil, err
	case opAwaitLost:
		select {
		case <-h.Lost():
			return nil, nil
		case <-ended:
		case <-cl.gone:
		case <-cl.ctx.Done():
		}
		return nil, errs.New(errs.Conflict, "the hold has ended")
	default: // opForget
		select {
		case <-ended:
		default:
			return nil, errs.New(errs.Conflict, "the hold of %s is still active: commit or abort it first", k.config.Workload)
		}
		k.mu.Lock()
		defer k.mu.Unlock()
		if k.id == id {
			k.hold, k.holder = nil, ""
		}
		return nil, nil
	}
}

// markEnded marks a hold as ended unless ending it failed, since a lost hold can still be aborted. ErrDecided also
// counts as ended, even if the earlier decision failed: CRIU may die while carrying out a verdict, which kills the
// tree.
func (k *keeper) markEnded(ended chan struct{}, err error) {
	if err != nil && !errors.Is(err, engine.ErrDecided) {
		return
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	select {
	case <-ended:
	default:
		close(ended)
	}
}
