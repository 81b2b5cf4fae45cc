package criu

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"os"
	"slices"
	"time"

	"github.com/checkpoint-restore/go-criu/v8/rpc"
	"golang.org/x/sys/unix"

	"drover/engine"
	"drover/engine/lazy"
	"drover/engine/track/inject"
	"drover/internal/errs"
	"drover/internal/linux/calls"
	"drover/internal/linux/carry"
	"drover/internal/linux/image"
	"drover/internal/linux/osfile"
	"drover/internal/linux/proc"
	"drover/internal/linux/resume"
	"drover/internal/linux/taskstate"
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

// kernelNotes is CRIU's cache of detected kernel features (criu/kerndat.c).
const kernelNotes = "/run/criu.kdat"

// noteKernel makes CRIU detect the kernel's features, unless it has cached them since boot. The detection uses TCP over
// loopback, so it would hang in a locked network namespace.
func (e *Engine) noteKernel(ctx context.Context) {
	if _, err := os.Stat(kernelNotes); err == nil {
		return
	}
	if _, err := e.Probe(ctx); err != nil { // the restore reports the cause
		e.log.Warn("CRIU could not find out what the kernel can do", "error", err)
	}
}

// mayRestore checks the request before anything is created, and thaws its cgroup.
func mayRestore(req engine.RestoreRequest) error {
	if req.Cgroup == "" {
		return errs.New(errs.Invalid, "a restore needs a cgroup of its own, so that a half-restored copy can be swept")
	}
	if there := proc.InCgroup(req.Cgroup); len(there) > 0 && req.Inherit[engine.Launcher] == nil {
		return errs.New(errs.Conflict, "restore into %s: pid %d is in it: %w", req.Cgroup, there[0], engine.ErrConflict).WithNext("give the restore an empty cgroup")
	}
	err := setFrozen(req.Cgroup, false) // otherwise CRIU would freeze as soon as it is moved there
	return errs.WrapAs(errs.Failed, err, "restore into %s", req.Cgroup)
}

// startRestore starts CRIU and moves it into the tree's cgroup, so that its children are created there. The move costs
// a kernel grace period, 10 ms or more. CLONE_INTO_CGROUP would avoid that, but Linux 6.18 kills a process created that
// way in a cgroup that has ever been killed (kill_seq).
func (e *Engine) startRestore(req engine.RestoreRequest) (_ *restore, _ []*rpc.InheritFd, err error) {
	logSockets, err := connectLogSockets(req.Options.Outlets)
	if err != nil {
		return nil, nil, errs.Wrap(err, "restore")
	}
	defer closeFiles(logSockets)
	blank, err := osfile.InMemory(image.BlankKey)
	if err != nil {
		return nil, nil, errs.New(errs.Failed, "restore: %w", err)
	}
	defer func() {
		if err != nil {
			blank.Close()
		}
	}()
	pidfd, err := unix.PidfdOpen(os.Getpid(), 0)
	if err != nil {
		return nil, nil, errs.New(errs.Failed, "restore: %w", err)
	}
	given := maps.Clone(logSockets)
	given[ownPidfd] = os.NewFile(uintptr(pidfd), ownPidfd)
	defer given[ownPidfd].Close()
	given[image.BlankKey], given[image.PlaceholderKey], given[image.RingKey] = blank, blank, blank
	maps.Copy(given, req.Inherit)
	delete(given, engine.Launcher)
	delete(given, engine.Seat)
	delete(given, engine.Init)
	delete(given, engine.IPC)
	delete(given, carry.ForecastsKey)
	var files []*os.File
	var inherit []*rpc.InheritFd
	for _, key := range slices.Sorted(maps.Keys(given)) {
		inherit = append(inherit, &rpc.InheritFd{Key: new(key), Fd: new(int32(firstFD + len(files)))})
		files = append(files, given[key])
	}
	r := &restore{engine: e, cgroup: req.Cgroup, blank: blank, confiner: confiner{engine: e}}
	prepare := []func() error{taskstate.OwnKeyring}
	if init := req.Inherit[engine.Init]; init != nil {
		prepare = append(prepare, enterPids(pidOf(init)))
	}
	if req.Options.OwnIPC {
		prepare = append(prepare, leaveIPC)
	}
	if ns := inherited(req.Inherit); ns != nil {
		prepare = append(prepare, enter(ns))
		if r.network, err = osfile.Duplicate(ns); err != nil {
			return nil, nil, errs.New(errs.Failed, "restore: keep the network namespace open: %w", err)
		}
	}
	rest := forked{lives: true}
	if socket := req.Inherit[engine.Launcher]; socket != nil {
		if rest.by, err = newLauncher(socket, req.Cgroup); err != nil {
			r.leaveNetwork()
			return nil, nil, errs.New(errs.Failed, "restore: %w", err)
		}
	}
	if r.s, err = startFrom(prepare, rest, e.path, req.Images, files...); err != nil {
		r.leaveNetwork()
		return nil, nil, e.startFailed(err)
	}
	r.s.beside = append(r.s.beside, &r.confiner, blank)
	if r.network != nil {
		if err := lockNetwork(osfile.Path(r.network)); err != nil {
			r.giveUp()
			return nil, nil, errs.New(errs.Failed, "restore: %w", err)
		}
	}
	if err := moveInto(req.Cgroup, r.s.cmd.Process.Pid); err != nil {
		r.giveUp()
		return nil, nil, errs.New(errs.Failed, "restore into %s: %w", req.Cgroup, err)
	}
	return r, inherit, nil
}

// restore is the state of one restore, from the request until the hold ends.
type restore struct {
	engine    *Engine
	s         *swrk
	cgroup    string
	pid       int
	relay     *lazy.Relay // nil unless the restore is lazy
	memory    *segments   // set by ready
	repairs   repairs     // set by ready
	blank     *os.File    // see image.Blank; ready fills it
	carried   *carriedFiles
	rings     ringCopies
	cloner    *inject.Injector // nil unless tasks are hidden from CRIU
	forks     []int            // the pids of those that are processes, in the images
	clones    []calls.Clone
	shown     []stoppedThread // the tasks that CRIU has made; set only with clones
	stops     bool            // the tree is left stopped
	confiner  confiner
	stacks    stacks
	freeze    *resume.Freeze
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

// prepare readies CRIU for its request, and returns the files that it has got since its start.
func (r *restore) prepare(ctx context.Context, req *engine.RestoreRequest, given []*rpc.InheritFd) ([]*rpc.InheritFd, error) {
	if err := r.confiner.begin(ctx, r.s, req.Inherit); err != nil {
		return nil, unconfined(err)
	}
	if err := r.awaitImages(ctx, req); err != nil {
		return nil, err
	}
	compared := inBackground(func() error { return r.carried.begin(ctx, r.s.images) })
	if err := cmp.Or(r.ready(req), compared()); err != nil {
		return nil, err
	}
	if err := r.rings.complete(ctx, osfile.Path(r.s.images, ".")); err != nil {
		return nil, err
	}
	semaphores, err := r.engine.giveSemaphores(ctx, r.s.cmd.Process.Pid, r.repairs.Eventfds)
	if err != nil {
		return nil, err
	}
	passed, err := r.passDescriptors(ctx, given)
	if err != nil {
		return nil, err
	}
	outside, err := r.confiner.prepare(ctx, r.s.cmd.Process.Pid, osfile.Path(r.s.images, "."))
	if err != nil {
		return nil, unconfined(err)
	}
	queues, err := r.makeMessageQueues(ctx, req)
	return slices.Concat(semaphores, passed, outside, queues), err
}

// awaitImages waits until the images are complete. Meanwhile it builds the connections and rings that they are likely to have.
func (r *restore) awaitImages(ctx context.Context, req *engine.RestoreRequest) (err error) {
	if req.AtReady != nil {
		osfile.GrowTable(r.blank, 2048) // for a userfaultfd of each process
		defer carry.ServeForecasts(req.Inherit[carry.ForecastsKey], func(of carry.Topic, list *os.File) { r.buildAhead(ctx, of, list) })()
		req.Lazy, err = req.AtReady(ctx)
	}
	return err
}

// buildAhead builds what a forecast lists.
func (r *restore) buildAhead(ctx context.Context, of carry.Topic, list *os.File) {
	if of == carry.Connections {
		r.carried.buildAhead(ctx, list)
	} else if err := r.rings.windAhead(ctx, list); err != nil && ctx.Err() == nil {
		r.engine.log.Warn("an io_uring is not built ahead, so the pause is longer", "error", err)
	}
}

// ready checks the images.
func (r *restore) ready(req *engine.RestoreRequest) (err error) {
	if r.memory, err = newSegments(osfile.Path(r.s.images, "."), req.Inherit); err != nil {
		return err
	}
	if r.confiner.init == 0 && !req.Options.FromInside() && req.Options.JoinIPC == "" { // else CRIU cannot open this process's descriptors, or join
		if err := r.memory.useReady(req.Inherit[engine.IPC]); err != nil {
			return err
		}
	}
	check := image.Check
	if req.Lazy {
		if err := mayLazy("restore"); err != nil {
			return err
		}
		check = image.CheckLazy
	}
	if err := check(osfile.Path(r.s.images, ".")); err != nil {
		return errs.New(errs.Invalid, "restore: %w", err).WithNext("take the images again")
	}
	if r.samePaths, err = samePaths(osfile.Path(r.s.images, "."), req.Options.External); err != nil {
		return errs.New(errs.Invalid, "restore: %w", err).WithNext("take the images again")
	}
	if r.repairs, err = readRepairs(r.s.cmd.Process.Pid, osfile.Path(r.s.images, ".")); err != nil {
		return errs.New(errs.Invalid, "restore: %w", err).WithNext("take the images again")
	}
	r.s.beside = append(r.s.beside, r.repairs.ofUsers)
	if r.registers, err = readRegisters(osfile.Path(r.s.images, ".")); err != nil {
		return err
	}
	if err := image.FillBlank(osfile.Path(r.s.images, "."), r.blank); err != nil {
		return errs.New(errs.Invalid, "restore: %w", err).WithNext("take the images again")
	}
	if req.Lazy {
		if err := withoutHugePages(osfile.Path(r.s.images, ".")); err != nil {
			return errs.New(errs.Failed, "restore: keep huge pages out of the memory that is to be filled: %w", err)
		}
	}
	return nil
}

// connectFiller sets up the relay of a lazy restore. The filler then reads the pagemaps, so they must be final.
func (r *restore) connectFiller(ctx context.Context) (err error) {
	if r.relay, err = lazy.NewRelay(r.s.images, r.killTree); err == nil {
		r.s.beside = append(r.s.beside, r.relay)
		err = errs.WrapAs(errs.Failed, r.linkFiller(ctx), "restore: connect its forks with the filler")
	}
	if err != nil && r.cloner != nil {
		return errors.Join(err, r.showClones())
	}
	return err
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
