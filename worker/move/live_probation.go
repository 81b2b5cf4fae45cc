package move

import (
	"cmp"
	"context"
	"time"

	"golang.org/x/sys/unix"

	"drover/internal/errs"
	"drover/internal/wait"
	workerapi "drover/worker/api"
	"drover/worker/keeper"
	"drover/worker/move/rules"
)

// pollAlive is the interval for polling a released tree during probation.
const pollAlive = 100 * time.Millisecond

// pollEnded is the interval for asking again how a tree has ended.
const pollEnded = time.Second

// probation watches a released tree until its move is confirmed. The source is still frozen during that time, so if the
// tree dies here before it has changed a file, the verdict RECLAIM can resume it there.
type probation struct {
	t        *target
	fill     *fillMonitor
	unsynced bool // the tree runs, but its files are not yet flushed; guarded by the session's lock
}

// begin publishes that the tree is released, and starts watching it and flushing its files.
func (p *probation) begin() {
	p.t.update(func(*rules.Session) { p.unsynced = true })
	p.t.publishStep(rules.TellReleased, p.t.recoveryNote)
	go p.watch(p.t.host.ctx)
	go p.syncFiles(p.t.host.ctx)
}

// watch polls a released tree until its migration ends. If the root crashes, the remaining processes are killed at
// once. That proves the tree dead, and lets its files be examined.
//
// An end without an exit status leaves the move waiting for a person. The keeper may only have been slow to tell it, so
// polling goes on then.
func (p *probation) watch(ctx context.Context) {
	tick := time.NewTicker(pollAlive)
	defer tick.Stop()
	for ended := false; ; {
		if wait.On(ctx, tick.C) != nil {
			return
		}
		p.t.mu.Lock()
		over := p.t.history.state.Step != workerapi.StepReleased
		p.t.mu.Unlock()
		if over {
			return
		}
		if ended {
			if alive, code, signal := p.t.reservation.Alive(); alive || code == nil && signal == 0 {
				continue
			}
		}
		alive, err := p.checkAlive(ctx)
		if err != nil {
			p.t.log.Error("cannot kill the tree's remaining processes", "error", err)
		} else if !alive {
			if st := p.t.snapshot(); st.ExitCode != nil || st.ExitSignal != 0 {
				return
			}
			ended = true
			tick.Reset(pollEnded)
		}
	}
}

// checkAlive reports whether the released tree's root is alive. If it crashed, the remaining processes are killed.
func (p *probation) checkAlive(ctx context.Context) (alive bool, err error) {
	alive, code, signal := p.t.reservation.Alive()
	switch {
	case alive:
		return true, nil
	case signal != 0 || code != nil && *code != 0: // after exit code 0, leave its children running
		if err := p.t.do(ctx, rules.Kill); err != nil {
			return false, err
		}
		p.t.examineFiles(ctx)
	}
	p.recordExit(code, signal)
	return false, nil
}

// endUnreleased deals with the files of a copy that was killed after COMMIT, because it could not be released. The workload
// may have to start on them.
func (p *probation) endUnreleased(ctx context.Context) {
	if !p.t.snapshot().Gone {
		return
	}
	p.fill.set(keeper.Filling{Over: true})
	p.t.examineFiles(ctx)
	p.t.update(func(*rules.Session) { p.unsynced = true })
	go p.syncFiles(p.t.host.ctx)
}

// recordExit publishes that the released tree's root has exited.
func (p *probation) recordExit(code *int, signal int) {
	p.t.log.Warn("released tree ended in probation", "signal", signal, "code", *cmp.Or(code, new(-1)))
	var unfilled error
	if p.fill.pending && signal == int(unix.SIGKILL) {
		_, unfilled = p.t.reservation.Filler().Filling()
	}
	p.fill.set(keeper.Filling{Over: true}) // nobody waits for its memory any more
	p.t.event("the service's main process has ended", func(st *rules.Session) {
		st.Passed(code, signal)
		if unfilled != nil && errs.KindOf(unfilled) == errs.Failed {
			st.Error = unfilled.Error()
		}
	})
}

// syncFiles flushes the tree's files to disk. Until then the session reports the tree as being filled, so that
// the source and its files are kept. If the flush fails, the tree is killed, and the files count as incomplete.
func (p *probation) syncFiles(ctx context.Context) {
	begun := time.Now()
	err := p.t.reservation.Sync(ctx)
	switch {
	case ctx.Err() != nil:
		return // the next worker does it again
	case err == nil:
		p.t.log.Info("the files are on the disk", "took", time.Since(begun))
		p.t.event("the files are on the disk", func(st *rules.Session) {
			p.unsynced = false
			st.Files = cmp.Or(st.Files, workerapi.FilesFlushed)
		})
		return
	}
	for !p.killIncomplete(ctx, errs.New(errs.KindOf(err), "write the files of %s to the disks of %s: %w", p.t.req.Spec.Name, p.t.host.cfg.Host, err)) {
		if !wait.Sleep(ctx, pollAlive) {
			return
		}
	}
	if !p.t.snapshot().Ended() {
		p.t.publish("the files are incomplete: "+err.Error(), func(st *workerapi.SessionState) { st.Files = workerapi.FilesIncomplete })
	}
}

// killUnfilled calls killIncomplete for a tree whose memory cannot be filled in.
func (p *probation) killUnfilled(ctx context.Context, why error) (over bool) {
	return p.killIncomplete(ctx, errs.New(errs.Failed, "fill the memory of %s on %s: %w", p.t.req.Spec.Name, p.t.host.cfg.Host, why))
}

// killIncomplete ends a tree that lacks memory or files on this host, and reports whether that is done. Until the tree
// is dead the session keeps reporting it as being filled, so that the source is not ended.
func (p *probation) killIncomplete(ctx context.Context, why error) (over bool) {
	ctx, free, err := p.t.beginAction(ctx)
	if err != nil {
		return true
	}
	defer free()
	program := p.t.onFailure(errs.New(errs.Failed, "%w", why).WithNext("migrate again, or to another host"), func(st *rules.Session) (ops rules.Program) {
		ops, over = st.Unfilled()
		return ops
	})
	if p.t.state().Step != workerapi.StepReleased || len(program) == 0 {
		p.t.tryAll(ctx, program)
		return over
	}
	if alive, _, _ := p.t.reservation.Alive(); !alive { // watch reports the exit; the keeper may be gone
		return true
	}
	p.t.log.Error("killing the tree: its memory or files are incomplete", "error", why)
	if _, err := p.t.run(ctx, program); err != nil {
		p.t.log.Error("cannot kill the tree", "error", err)
		return false
	}
	p.t.examineFiles(ctx)
	p.recordExit(nil, int(unix.SIGKILL))
	return over
}
