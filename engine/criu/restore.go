package criu

import (
	"context"
	"errors"
	"os"
	"slices"
	"time"

	"github.com/checkpoint-restore/go-criu/v8/rpc"

	"drover/engine"
	"drover/engine/calls"
	"drover/engine/filler"
	"drover/engine/image"
	"drover/engine/inject"
	"drover/internal/errs"
	"drover/internal/linux/osfile"
	"drover/internal/model/migration"
)

const restoreLog = "restore.log"

// Restore implements engine.Engine.
func (e *Engine) Restore(ctx context.Context, req engine.RestoreRequest) (engine.Hold, error) {
	final, err := req.FinalState.Resolve(migration.OpRestore)
	if err != nil {
		return nil, err
	}
	if err := mayRestore(req); err != nil {
		return nil, err
	}
	if inherited(req.Inherit) != nil || req.Inherit[engine.Init] != nil {
		e.noteKernel(ctx)
	}
	r, inherit, err := e.startRestore(req)
	if err != nil {
		return nil, err
	}
	r.freeze, r.leaves = e.resumer.Late(), r.newDeparture()
	r.s.beside = append(r.s.beside, freezeCloser{r}, r.leaves)
	r.carried = r.newCarriedFiles()
	r.rings.isTrial = req.Trial
	r.s.beside = append(r.s.beside, r.carried, &r.rings)
	defer image.ReturnOriginals(osfile.Path(req.Images, ".")) //nolint:errcheck // the next restore tries again
	late, err := r.prepare(ctx, &req, inherit)
	if r.stops = final == migration.Stopped; err == nil {
		err = r.hideClones(ctx, req, slices.Concat(inherit, late))
	}
	if err == nil && req.Lazy {
		err = r.connectFiller(ctx)
	}
	if err != nil {
		r.giveUp()
		return nil, err
	}
	moved := r.s.moved(req.Cgroup)
	ctx, cancel := untilStalled(ctx, req.Timeout, func() uint64 { return moved() + r.memory.copied.Load() })
	defer cancel()
	go r.stacks.watch(ctx, r.s.cmd.Process.Pid, req.Cgroup)
	begin := time.Now()
	opts := options(req.Options, r.s.images, restoreLog)
	if r.carried.isLarge || r.cloner != nil { // CRIU would log each placeholder, or the stack of each thread
		opts.LogLevel = new(int32(logWarnings))
	}
	if r.confiner.init != 0 {
		r.confiner.useImages(opts)
		r.s.beside = append(r.s.beside, r.confiner.watchRoot(r.s.cmd.Process))
	}
	opts.External = append(opts.External, r.samePaths...)
	opts.LeaveStopped = new(final == migration.Stopped)
	opts.InheritFd = slices.Concat(inherit, late)
	opts.MntnsCompatMode = new(r.repairs.terminal)
	opts.LazyPages = new(req.Lazy)
	opts.JoinNs = slices.Concat(opts.JoinNs, r.memory.join, r.confiner.join(r.s.cmd.Process.Pid))
	for kind, path := range map[string]string{"ipc": req.Options.JoinIPC, "uts": req.Options.JoinUTS} {
		if path != "" {
			opts.JoinNs = append(opts.JoinNs, &rpc.JoinNamespace{Ns: new(kind), NsFile: new(path)})
		}
	}
	if req.Options.Root != "" {
		opts.Root = new(req.Options.Root)
	}
	if err := r.toHold(ctx, opts); err != nil {
		return nil, err
	}
	if r.relay != nil {
		_ = r.relay.Rebuilt() // if the Filler is gone, the commit is refused
	}
	h := newHold(r.s, r.pid, engine.Stats{Restore: time.Since(begin)})
	h.committed, h.aborted = r.commit, r.abort
	h.ready = r.mayRun
	return h, nil
}

// restore is the state of one restore, from the request until the hold ends.
type restore struct {
	engine    *Engine
	s         *swrk
	cgroup    string
	pid       int
	relay     *filler.Relay // nil unless the restore is lazy
	memory    *segments     // set by ready
	repairs   repairs       // set by ready
	blank     *os.File      // see image.Blank; ready fills it
	carried   *carriedFiles
	rings     ringCopies
	cloner    *inject.Injector // nil unless tasks are hidden from CRIU
	forks     []int            // the pids of those that are processes, in the images
	clones    []calls.Clone
	shown     []stoppedThread // the tasks that CRIU has made; set only with clones
	stops     bool            // the tree is left stopped
	confiner  confiner
	stacks    stacks
	freeze    *calls.Freeze
	calls     func() calls.Resumption // set by planHandover
	leaves    *departure
	registers []threadRegisters // set by ready
	// unfinishedThaw waits for a handover that has outlasted the release, and is nil otherwise.
	unfinishedThaw func() error
	// samePaths maps the mounts that the tree shared with its old host to this host (engine.SamePath). ready sets it.
	samePaths []string
	// network is the namespace that the caller provided for the tree, or nil. It is locked until the hold ends.
	network *os.File
}

// giveUp kills a CRIU that has not been sent a request yet, and unlocks the network.
func (r *restore) giveUp() {
	r.s.kill()
	if r.memory != nil {
		r.memory.detach()
	}
	r.leaveNetwork()
}

// mayRun returns an error if the tree must not run yet. Otherwise it unlocks the network. As in CRIU, that happens
// before the sockets leave repair mode.
func (r *restore) mayRun() error {
	if r.rings.isTrial {
		return errs.New(errs.Invalid, "the copy of a trial must not run")
	}
	if r.relay != nil {
		if err := r.relay.Release(); err != nil {
			return err
		}
	}
	if r.network != nil {
		if err := removeLocks(osfile.Path(r.network), ""); err != nil {
			return err
		}
	}
	if err := r.confiner.release(); err != nil {
		return err
	}
	return r.carried.release(r.pid)
}

// leaveNetwork unlocks and closes the network namespace. It is idempotent.
func (r *restore) leaveNetwork() {
	if r.network == nil {
		return
	}
	if err := errors.Join(removeLocks(osfile.Path(r.network), ""), r.network.Close()); err != nil {
		r.engine.log.Warn("a network namespace may be left locked", "error", err)
	}
	r.network = nil
}

// killTree kills the tree and CRIU. A CRIU that is still releasing the tree would wait forever for the dead tasks.
// It must die before the wait for an empty cgroup: tasks that it traces are not reaped while it lives, and the first
// process of their pid namespace cannot end before they are.
func (r *restore) killTree() error {
	_ = sendKill(r.cgroup)     // kill reports the error
	_ = r.s.cmd.Process.Kill() // it may have ended
	return kill(context.Background(), r.cgroup)
}

// toHold runs the restore up to its hold. On failure it leaves no process behind.
func (r *restore) toHold(ctx context.Context, opts *rpc.CriuOpts) error {
	var unfinished error
	defer r.memory.giveUp()
	if err := r.memory.create(ctx, r.s.cmd.Process.Pid); err != nil {
		return errors.Join(err, r.sweep(context.WithoutCancel(ctx)))
	}
	correctProtections, awaitSearch := r.findMisprotected()
	resp, err := r.s.talk(ctx, &rpc.CriuReq{Type: rpc.CriuReqType_RESTORE.Enum(), Opts: opts}, func(n *rpc.CriuNotify) (ok, hold bool) {
		switch n.GetScript() {
		case "pre-restore":
			unfinished = unconfined(errors.Join(r.s.forked.by.yield(), r.confiner.traceRestore(ctx, r.s.cmd.Process.Pid)))
			r.leaves.afterFork(ctx, r.s.images)
			return unfinished == nil, false
		case "setup-namespaces":
			r.pid = r.confiner.onHost(n.GetPid())
			r.leaves.begin()
		case "post-setup-namespaces": // the namespaces are complete, but the root has no children yet
			r.memory.begin(ctx, r.pid)
		case "post-restore": // rebuilt, network still locked, no instruction has run
			r.pid = r.confiner.onHost(n.GetPid())
			if unfinished = r.memory.end(); unfinished == nil {
				unfinished = correctProtections(ctx) // before the clones inherit them
			}
			if unfinished == nil {
				unfinished = r.clone(ctx)
			}
			if unfinished == nil {
				unfinished = r.rings.install(ctx, r.engine, r.pid)
			}
			if unfinished == nil {
				unfinished = unconfined(r.confiner.apply(ctx, r.pid))
			}
			if unfinished == nil {
				unfinished = errors.Join(r.repairs.apply(ctx, r.engine, r.pid), r.mayHandOver())
			}
			if unfinished == nil {
				unfinished = r.carried.install(ctx, r.pid)
			}
			if unfinished == nil {
				unfinished = r.disarm(ctx)
			}
			if unfinished == nil {
				unfinished = errors.Join(restoreThreadOwners(r.pid, osfile.Path(r.s.images, ".")), r.setTaskState(ctx))
			}
			return false, unfinished == nil
		}
		return true, false
	})
	if err == nil && resp.GetType() == rpc.CriuReqType_NOTIFY {
		r.leaves.begin()
		r.planHandover()
		return nil
	}
	awaitSearch()
	_ = r.showClones()                                       // the restore has failed anyway
	if errors.Is(err, engine.ErrLost) && unfinished == nil { // a tracer that fails kills CRIU
		unfinished = unconfined(r.confiner.awaitTracer(ctx))
	}
	if err = failure("restore", r.s.images, restoreLog, resp, err); unfinished != nil {
		err = unfinished
	}
	r.stacks.appendTo(osfile.Path(r.s.images, restoreLog))
	if err := r.sweep(context.WithoutCancel(ctx)); err != nil {
		r.engine.log.Error("half-restored processes are left", "cgroup", r.cgroup, "error", err)
	}
	return err
}

// sweep kills CRIU and every process that it created, and unlocks the network.
func (r *restore) sweep(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	r.carried.retract(r.pid)
	r.s.kill()
	err := errors.Join(kill(ctx, r.cgroup), r.memory.remove())
	r.leaveNetwork()
	return err
}

// commit waits until CRIU has released the tree, running or stopped. If CRIU does not finish, commit kills the tree:
// part of it may be running, and the caller must know that nothing is.
func (r *restore) commit(ctx context.Context) (engine.Stats, error) {
	if r.relay != nil {
		defer r.relay.Runs()
	}
	resp, err := r.release(ctx)
	if err == nil && resp.GetSuccess() && r.s.forked.by.released(r.pid) == nil {
		stats := r.s.restoreStats()
		go r.s.close() // the tree runs: the blackout does not wait for CRIU to end
		if r.network != nil {
			r.network.Close()
			r.network = nil
		}
		return stats, nil
	}
	why := "CRIU failed or died on the way"
	if resp.GetSuccess() && err != nil { // the handover has failed
		why = err.Error()
	} else if said := errorLines(readTail(osfile.Path(r.s.images, restoreLog))); said != "" {
		r.engine.log.Error("CRIU has not released the tree", "pid", r.pid, "said", said)
	}
	err = errs.New(errs.Failed, "release pid %d: %s, and the service was killed: %w", r.pid, why, engine.ErrLost)
	if swept := r.sweep(context.WithoutCancel(ctx)); swept != nil {
		err = errs.New(errs.Failed, "release pid %d: %s, and the service could not be killed: %w: %w", r.pid, why, engine.ErrLost, swept).
			WithNext("kill what is in %s before the service may run elsewhere", r.cgroup)
	}
	return engine.Stats{}, err
}

// abort kills the restored tree.
func (r *restore) abort(ctx context.Context) error {
	r.carried.retract(r.pid)
	if !r.s.ended() && r.s.answer(false) == nil {
		_, _ = r.s.result(ctx, false) // the result does not matter, because sweep follows
	}
	err := r.sweep(context.WithoutCancel(ctx))
	return errs.WrapAs(errs.Failed, err, "remove the restored pid %d", r.pid)
}
