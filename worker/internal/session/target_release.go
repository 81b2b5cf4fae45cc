package session

import (
	"cmp"
	"context"
	"errors"
	"time"

	"golang.org/x/sys/unix"

	"drover/engine"
	"drover/internal/errs"
	"drover/internal/model/migration"
	"drover/internal/wait"
	workerapi "drover/worker/api"
	"drover/worker/internal/tree"
	"drover/worker/session/rules"
)

// lookAlive is the interval for polling a released tree during probation.
const lookAlive = 100 * time.Millisecond

// lookEnded is the interval for asking again how a tree has ended.
const lookEnded = time.Second

// settle executes an op that follows a verdict or a restart.
func (t *target) settle(ctx context.Context, op rules.Op) error {
	switch op {
	case rules.LetRun:
		return t.letRun(ctx)
	case rules.Accept:
		if err := t.reservation.Accept(ctx, t.pid, rules.Brings(migration.Commit, t.req.Epoch), t.final == migration.Stopped); err != nil {
			return errs.Wrap(err, "accept the tree")
		}
	case rules.SeeAlive:
		_, err := t.seeAlive(ctx)
		return err
	case rules.TellReleased:
		t.update(func(*rules.Session) { t.unsynced = !t.cold() })
		if t.publishStep(op, t.takenUp); t.cold() { // from now on its end is like any workload's
			return nil
		}
		go t.probation(t.host.ctx)
		go t.syncFiles(t.host.ctx)
	case rules.Refuse:
		t.refuse(ctx)
	case rules.Discard:
		t.decided()
		return t.discard(ctx)
	case rules.Kill:
		return t.reservation.Process().Engine().Kill(ctx, engine.Tree{Pid: t.pid, Cgroup: t.reservation.Cgroup()})
	case rules.DropImages: // the tree no longer needs them
		return errors.Join(t.reservation.Keep(ctx), removeImages(t.reservation.Images()))
	case rules.Deny:
		return t.deny()
	case rules.NoteDead: // only changes the session's state
	default:
		return errs.New(errs.Failed, "a target cannot %s", op)
	}
	return nil
}

// letRun lets the tree run, or leaves it stopped as asked.
func (t *target) letRun(ctx context.Context) error {
	if _, err := t.hold.Commit(ctx); err != nil {
		return errs.Wrap(err, "release the tree")
	}
	t.decided()
	t.cachePages(false)
	t.noteRelease()
	return nil
}

// noteRelease records that the blackout ends now.
func (t *target) noteRelease() {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.freed = time.Now(); !t.frozeAt.IsZero() {
		t.blackout = time.Since(t.frozeAt)
	}
}

// deny returns the reason why the tree cannot be released.
func (t *target) deny() error {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.diary.state.Broken {
		return errs.New(errs.KindOf(t.failed), "the tree cannot be released: %w", t.failed)
	}
	return errs.New(errs.Failed, "the tree is not held here any more: %w", engine.ErrLost)
}

// refuse asks the engine to kill the held copy.
func (t *target) refuse(ctx context.Context) {
	t.decided()
	if t.refusal = nil; t.hold == nil {
		return
	}
	if err := t.hold.Abort(ctx); !errors.Is(err, engine.ErrDecided) { // discard kills a released tree
		t.refusal = err
	}
}

// discard kills whatever the engine did not, and removes the reservation.
func (t *target) discard(ctx context.Context) error {
	if err := t.reservation.Discard(ctx); err != nil {
		return errs.New(errs.KindOf(err), "remove the copy: %w", errors.Join(err, t.refusal))
	}
	t.host.memory.Release(t.req.Migration)
	t.cachePages(!t.snapshot().Ran)
	return nil
}

// probation polls a released tree until its migration ends. If the root crashes, the remaining processes are killed at
// once. That proves the tree dead and makes a RECLAIM safe.
//
// An end without an exit status leaves the move waiting for a person. The keeper may only have been slow to tell it, so
// polling goes on then.
func (t *target) probation(ctx context.Context) {
	tick := time.NewTicker(lookAlive)
	defer tick.Stop()
	for ended := false; ; {
		if wait.On(ctx, tick.C) != nil {
			return
		}
		t.mu.Lock()
		over := t.diary.state.Step != workerapi.StepReleased
		t.mu.Unlock()
		if over {
			return
		}
		if ended {
			if alive, code, signal := t.reservation.Alive(); alive || code == nil && signal == 0 {
				continue
			}
		}
		alive, err := t.seeAlive(ctx)
		if err != nil {
			t.log.Error("cannot kill the tree's remaining processes", "error", err)
		} else if !alive {
			if st := t.snapshot(); st.ExitCode != nil || st.ExitSignal != 0 {
				return
			}
			ended = true
			tick.Reset(lookEnded)
		}
	}
}

// seeAlive reports whether the released tree's root is alive. If it crashed, the remaining processes are killed.
func (t *target) seeAlive(ctx context.Context) (alive bool, err error) {
	alive, code, signal := t.reservation.Alive()
	switch {
	case alive:
		return true, nil
	case signal != 0 || code != nil && *code != 0: // after exit code 0, leave its children running
		if err := t.do(ctx, rules.Kill); err != nil {
			return false, err
		}
	}
	t.recordExit(code, signal)
	return false, nil
}

// recordExit publishes that the released tree's root has exited.
func (t *target) recordExit(code *int, signal int) {
	t.mu.Lock()
	t.filling = tree.Filling{Over: true} // nobody waits for its memory any more
	t.mu.Unlock()
	t.log.Warn("released tree ended in probation", "signal", signal, "code", *cmp.Or(code, new(-1)))
	var unfilled error
	if t.fills && signal == int(unix.SIGKILL) {
		_, unfilled = t.reservation.Filler().Filling()
	}
	t.event("the tree's root has ended", func(st *rules.Session) {
		if st.Passed(code, signal); unfilled != nil && errs.KindOf(unfilled) == errs.Failed {
			st.Error = unfilled.Error()
		}
	})
}

func (t *target) refreshLocked(st *workerapi.SessionState) {
	st.FrozenFor, st.ReleasedAt = t.blackout, t.freed
	st.Filling = nil
	if f := t.filling; f.All > 0 && !f.Over || t.unsynced {
		st.Filling = &workerapi.Filling{Done: f.Done, All: f.All, Unsynced: t.unsynced}
	}
}

// syncFiles flushes the running tree's files to disk. Until then the session reports the tree as being filled, so that
// the source and its files are kept. If the flush fails, the tree is killed so that the source can be reclaimed.
func (t *target) syncFiles(ctx context.Context) {
	begun := time.Now()
	err := t.reservation.Files().Sync(ctx)
	switch {
	case ctx.Err() != nil:
		return // the next worker does it again
	case err == nil:
		t.update(func(*rules.Session) { t.unsynced = false })
		t.log.Info("the files are on the disk", "took", time.Since(begun))
		t.publish("the files are on the disk", func(*workerapi.SessionState) {})
		return
	}
	for !t.killIncomplete(ctx, errs.New(errs.KindOf(err), "write the files of %s to the disks of %s: %w", t.req.Spec.Name, t.host.cfg.Host, err)) {
		if !wait.Sleep(ctx, lookAlive) {
			return
		}
	}
}
