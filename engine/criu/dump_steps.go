package criu

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/checkpoint-restore/go-criu/v8/rpc"

	"drover/engine"
	"drover/engine/image"
	"drover/engine/taskstate"
	"drover/internal/errs"
	"drover/internal/linux/freezer"
	"drover/internal/linux/osfile"
)

// dumpSteps is what drover does while CRIU dumps a tree. CRIU stops at three points, sends a notification and waits for
// the answer: see beforeStop, afterStop and afterImages.
type dumpSteps struct {
	d    *dump
	req  engine.DumpRequest
	opts *rpc.CriuOpts

	refused       error        // why a step has told CRIU to give up, or nil
	thaw          func() error // ends the cgroup freeze of beforeStop, if there was one; idempotent
	awaitAtFreeze func() error // waits for req.AtFreeze, if it was started; idempotent
	surveyed      chan survey  // gets the result of the survey that afterStop starts

	taskState func() ([]taskstate.Process, error) // waits for the reading that afterStop starts; nil before
}

// toHold runs the dump up to its hold. On failure it leaves the tree running. The context progressing ends if CRIU stalls.
// req.AtFreeze may keep running after CRIU has finished, until ctx ends.
func (d *dump) toHold(ctx, progressing context.Context, opts *rpc.CriuOpts, req engine.DumpRequest) error {
	nothing := func() error { return nil }
	s := &dumpSteps{d: d, req: req, opts: opts, thaw: nothing, awaitAtFreeze: nothing, surveyed: make(chan survey, 1)}
	ctx, cancel := context.WithCancel(ctx)
	defer func() {
		cancel()
		d.files.wait()
		d.tasks.wait()
		_ = s.refusedState()  // nothing may read the tree afterwards
		_ = s.awaitAtFreeze() // afterImages has reported its error, or the dump has failed before
	}()
	defer freezer.EndDump(d.tree.Cgroup)
	resp, err := d.s.talk(progressing, &rpc.CriuReq{Type: rpc.CriuReqType_DUMP.Enum(), Opts: opts}, func(n *rpc.CriuNotify) (ok, hold bool) {
		return s.notified(ctx, progressing, n.GetScript())
	})
	refused := cmp.Or(s.refused, s.thaw())
	d.lock = lockOf(d.s.images)
	switch {
	case err == nil && resp.GetType() == rpc.CriuReqType_NOTIFY:
		return d.freezeForHold()
	case refused != nil:
		return d.giveUp(refused)
	}
	failed := d.explainFailure(progressing, resp, err)
	return d.giveUp(cmp.Or(s.refusedState(), failed))
}

// refusedState returns the refusal of the tree's tasks, if they were read. It says better than CRIU's log why CRIU has
// failed on them.
func (s *dumpSteps) refusedState() error {
	if s.taskState == nil {
		return nil
	}
	if _, err := s.taskState(); errors.Is(err, engine.ErrMoment) {
		return err
	}
	return nil
}

// notified runs the step for one of CRIU's notifications. ok lets CRIU continue, and hold leaves it waiting for the
// verdict. If both are false, CRIU rolls the dump back.
func (s *dumpSteps) notified(ctx, progressing context.Context, script string) (ok, hold bool) {
	switch script {
	case "pre-dump":
		s.refused = s.beforeStop(ctx, progressing)
	case "query-ext-files": // sent in every dump
		s.refused = s.afterStop(ctx)
	case "post-dump":
		if s.refused = s.afterImages(); s.refused == nil {
			return false, true
		}
	default:
		return true, false
	}
	if s.refused != nil && s.d.stopped { // CRIU is about to detach, and the interrupted system calls need repair first
		s.refused = errors.Join(s.refused, s.thaw(), s.d.handover.hold())
	}
	return s.refused == nil, false
}

// beforeStop runs when CRIU is ready, and has not touched the tree yet.
func (s *dumpSteps) beforeStop(ctx, progressing context.Context) (err error) {
	d := s.d
	d.handover.Injector() // wait for the injector's start before the caller's last round of copying, not after it
	if err := d.beforeFreeze(ctx, s.req.BeforeFreeze); err != nil {
		return err
	}
	if err := d.rings.awaitIdle(ctx); err != nil {
		return err
	}
	d.handover.begin()
	releaseClients := d.stopClients(progressing)
	defer releaseClients()
	if d.needsFreezer() {
		d.frozen = cmp.Or(d.frozen, time.Now())
		s.thaw, err = d.freezeWhileStopping(progressing)
	}
	if err != nil {
		return err
	}
	if err := d.hideTasks(s.req, s.opts.GetExternal()); err != nil {
		return errors.Join(err, d.handover.hold()) // the freeze has interrupted system calls
	}
	return nil
}

// beforeFreeze calls f, if it is not nil, and then repeats the checks of the tree, which has run meanwhile.
func (d *dump) beforeFreeze(ctx context.Context, f func(context.Context) error) error {
	if f == nil {
		return nil
	}
	if err := f(ctx); err != nil {
		return err
	}
	if err := mayDump(d.tree); err != nil {
		return err
	}
	if d.hidden != nil && d.hidden.unfiltered() && mostFilters(d.tree) > 0 {
		return errs.New(errs.Failed, "pid %d has just installed a seccomp filter: %w", d.tree.Pid, engine.ErrMoment)
	}
	if err := d.checkLeases(); err != nil {
		return err
	}
	return d.engine.makeInjectionSites(ctx, d.tree)
}

// afterStop runs when CRIU has stopped every thread with ptrace and has taken its network lock, but has read nothing yet.
// The tree is paused and CRIU waits, so whatever can run concurrently with CRIU is only started here.
func (s *dumpSteps) afterStop(ctx context.Context) error {
	d := s.d
	if d.stopped = true; d.frozen.IsZero() {
		d.frozen = time.Now()
	}
	unstopped := d.tasks.awaitStop(d.tree.Cgroup)
	d.handover.note(d.s.images, d.tasks)
	if unstopped != nil {
		return errs.WrapAs(errs.Failed, unstopped, "dump pid %d: stop its threads and processes", d.tree.Pid)
	}
	if d.tasks.fetchContexts(d.handover.awaitWaits); d.hidden == nil { // otherwise the interceptor waits, at CRIU's first scan of pages
		defer d.handover.awaitWaits()
	}
	awaitSignalCheck := inBackground(d.checkSignals)
	if err := s.checkStopped(); err != nil {
		return err
	}
	if err := d.rings.readStopped(); err != nil {
		return err
	}
	if err := s.prepareNamespaces(); err != nil {
		return err
	}
	var err error
	if d.accounts != nil { // CRIU needs these files, so they come before the concurrent work
		err = d.accounts.write(d.tasks)
	}
	if err := cmp.Or(awaitSignalCheck(), err); err != nil {
		return err
	}
	if err := d.saveRegisters(); err != nil {
		return err
	}
	s.startConcurrentWork(ctx)
	if err := errors.Join(s.listRemainingExternals(), d.proxies.make(d.hidden)); err != nil {
		return err
	}
	return d.hideBacklog(ctx, s.req.Options)
}

// checkStopped ends the cgroup freeze, so that CRIU can run code in the tree. It fails if the tree cannot be dumped now:
// inotify events are queued, its lease has ended, or it has added a seccomp filter.
func (s *dumpSteps) checkStopped() error {
	d := s.d
	if err := errors.Join(s.thaw(), noEventsWait(d.tree, d.queues)); err != nil {
		return err
	}
	if !freezer.BeginDump(d.tree.Cgroup, d.tree.Pid) {
		return leaseEnds(d.tree)
	}
	if d.hidden != nil && d.hidden.ownFilter {
		return onlyOwnFilter(d.tree, d.tasks)
	}
	return nil
}

// lockTraffic locks the frozen tree's network or its connections, where CRIU does not. It is idempotent.
func (d *dump) lockTraffic() error {
	if d.locked {
		return nil
	}
	if d.locked = true; d.network != "" && !d.open && !d.quiet {
		if err := lockNetwork(d.network); err != nil {
			return err
		}
	}
	if d.locksEach {
		return lockConnections(d.tree.Pid, lockTable(d.s.images))
	}
	return nil
}

// prepareNamespaces locks the tree's network and begins to read its UTS and IPC namespaces, where CRIU does not.
// Unless the tree moves with a set, it also lists the unix connections that CRIU is to dump without their peers.
func (s *dumpSteps) prepareNamespaces() (err error) {
	d := s.d
	if err := d.lockTraffic(); err != nil {
		return err
	}
	if d.joined != nil {
		d.joined.inspectFrozen()
	}
	if !s.req.Options.InSet {
		d.s.external, err = externalUnixSockets(d.tree, s.req.Options)
	}
	return err
}

// startConcurrentWork starts what runs while CRIU writes the images: the scan of the memory and the descriptors that
// are hidden from CRIU, the survey of open files, the state of the tasks, and the caller's AtFreeze.
func (s *dumpSteps) startConcurrentWork(ctx context.Context) {
	d := s.d
	if d.hidden != nil {
		d.hidden.startScans(d.tasks)
	}
	if d.reading = true; s.req.AtFreeze != nil {
		s.awaitAtFreeze = inBackground(func() error {
			err := s.req.AtFreeze(ctx)
			d.callerFailed.Store(err != nil && ctx.Err() == nil)
			return err
		})
	}
	mayRead := func() error { return nil }
	if s.req.Options.InSet {
		mayRead = s.awaitAtFreeze
	}
	d.startHidingFiles(mayRead, nil, nil)
	s.taskState = d.startReadingTaskState()
	go func() { s.surveyed <- d.engine.surveyOf(d.tree, d.files, d.tasks) }()
}

// listRemainingExternals completes the list of files that CRIU leaves out: it adds POSIX message queues, and the unix
// connections of a member of a set. A member first waits in AtFreeze for the others to freeze, because until then they
// could accept a connection.
func (s *dumpSteps) listRemainingExternals() (err error) {
	d := s.d
	if s.req.Options.InSet {
		if err := s.awaitAtFreeze(); err != nil {
			return err
		}
		if d.s.external, err = externalUnixSockets(d.tree, s.req.Options); err != nil {
			return err
		}
	}
	return d.messages.inspectFrozen(&d.s.external)
}

// afterImages runs when CRIU has written its images. It completes them, and waits for the concurrent work.
func (s *dumpSteps) afterImages() error {
	freezer.EndDump(s.d.tree.Cgroup)
	images := osfile.Path(s.d.s.images, ".")
	late := sync.OnceValues(func() ([]signalQueue, error) {
		if err := s.awaitAtFreeze(); err != nil {
			return nil, err
		}
		return s.d.findLateSignals()
	})
	go late() //nolint:errcheck // see below
	err := s.addOmittedState(images)
	signals, unread := late()
	if err = cmp.Or(s.awaitAtFreeze(), err, unread); err == nil {
		err = s.d.addLateSignals(signals)
	}
	if err != nil {
		return err
	}
	if err := s.d.putVectors(); err != nil {
		return err
	}
	return s.describeSandbox(images)
}

// addOmittedState adds to the images what drover has read in CRIU's place, and what CRIU would restore wrongly.
func (s *dumpSteps) addOmittedState(images string) error {
	d := s.d
	if err := image.CheckSharedIDs(images); err != nil {
		return errs.New(errs.Refused, "dump pid %d: %w", d.tree.Pid, err).WithNext("restart the service, or move it with --mode cold")
	}
	if d.hidden != nil {
		if err := d.hidden.describe(images); err != nil {
			return err
		}
	}
	if err := d.proxies.describe(images, d.hidden); err != nil {
		return err
	}
	if d.joined != nil {
		if err := d.joined.describe(images); err != nil {
			return err
		}
	}
	if err := amendImages(d.tree, images, <-s.surveyed, s.req.Options); err != nil {
		return err
	}
	tasks, err := s.taskState()
	if err != nil {
		return err
	}
	if err := errors.Join(d.saveTaskState(images, tasks), saveThreadOwners(d.tree.Pid, images)); err != nil {
		return err
	}
	if err := d.messages.describe(d.engine, images); err != nil {
		return err
	}
	if d.locksEach {
		if err := image.NoteLock(images); err != nil {
			return err
		}
	}
	if err := d.tasks.describe(images); err != nil { // they get what their parents' images have by now
		return errs.WrapAs(errs.Failed, err, "dump pid %d: describe its threads and processes", d.tree.Pid)
	}
	if err := d.rings.describe(images); err != nil {
		return err
	}
	return d.files.describe(images)
}

// describeSandbox adds the tree's confinement to the images, and removes the host's mounts that the tree does not use.
func (s *dumpSteps) describeSandbox(images string) error {
	d := s.d
	if s.req.Options.PidNS {
		d.confined.HostPids = hostPids(d.tree.Pid)
	}
	if s.req.Options.FromInside() || d.confined.DenyWriteExec != 0 {
		if err := image.WriteConfinement(images, d.confined); err != nil {
			return err
		}
	}
	if slices.ContainsFunc(s.opts.GetExternal(), hasSamePath) {
		return image.DropMounts(images, engine.SamePath)
	}
	return nil
}

// freezeForHold freezes the cgroup of the dumped tree, so that the tree stays frozen even if CRIU or this process dies. If
// that fails, it gives the dump up.
func (d *dump) freezeForHold() error {
	if d.tree.Cgroup == "" || d.untouched() {
		return nil
	}
	if err := cmp.Or(setFrozen(d.tree.Cgroup, true), d.tasks.check()); err != nil {
		_ = d.handover.hold() // giveUp thaws it
		_ = d.s.answer(false) // this fails only if CRIU has exited, which also ends the dump
		return d.giveUp(errs.New(errs.Failed, "hold pid %d: %w", d.tree.Pid, err))
	}
	return nil
}

// explainFailure returns the error for a dump that CRIU has not finished. If the tree raced with CRIU, the error is an
// engine.ErrMoment, and the next attempt takes precautions.
func (d *dump) explainFailure(progressing context.Context, resp *rpc.CriuResp, err error) error {
	err = failure(fmt.Sprintf("dump pid %d", d.tree.Pid), d.s.images, dumpLog, resp, err)
	d.noteUnaccepted()
	d.noteInterruption()
	if raced := cmp.Or(d.joined.outdated(), d.raced()); raced != nil && progressing.Err() == nil {
		return raced
	}
	return err
}

// inBackground starts f, and returns a function that waits for its result.
func inBackground(f func() error) func() error {
	result := sync.OnceValue(f)
	go result() //nolint:errcheck // the caller gets it
	return result
}
