package criu

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"sync/atomic"
	"time"

	"github.com/checkpoint-restore/go-criu/v8/rpc"

	"drover/engine"
	"drover/engine/calls"
	"drover/engine/image"
	"drover/internal/errs"
	"drover/internal/linux/freezer"
	"drover/internal/linux/osfile"
	"drover/internal/model/migration"
	"drover/internal/wait"
)

const dumpLog = "dump.log"

// Dump implements engine.Engine.
func (e *Engine) Dump(ctx context.Context, req engine.DumpRequest) (engine.Hold, error) {
	final := migration.Dead
	if req.FinalState != "" {
		var err error
		if final, err = req.FinalState.Resolve(migration.OpSnapshotDump); err != nil {
			return nil, err
		}
	}
	if err := req.Check(); err != nil {
		return nil, err
	}
	if err := checkTaskState(req.Tree); err != nil {
		return nil, err
	}
	for try := 1; ; try++ {
		d := &dump{engine: e, tree: req.Tree, final: final, pages: req.Pages, network: ownNetwork(req.Tree, req.Options), open: req.Options.ClosedTCP}
		d.quiet, d.insidePids = req.Options.QuietTCP, req.Options.PidNS
		d.handover = e.newHandover(req.Tree)
		d.handover.Recurs = req.Lazy && final == migration.Running // a restore point
		h, err := d.run(ctx, req)
		err = d.withoutHiding(ctx, e.closeOrphanedUffds(ctx, req.Tree, err))
		if err != nil {
			_ = d.handover.Close() // it cannot fail
		}
		// Retry only if the caller has noticed nothing of this attempt. Otherwise the caller must repeat its own part
		// too.
		unnoticed := !req.Lazy && req.Pages == nil && req.BeforeFreeze == nil && (!d.reading || d.interrupted && req.AtFreeze == nil)
		if !errors.Is(err, engine.ErrMoment) || !unnoticed || try == momentTries {
			return h, err
		}
		if !wait.Sleep(ctx, momentPause) {
			return nil, err
		}
	}
}

// momentTries and momentPause are the number of attempts, and the time between them, for a dump that fails with
// engine.ErrMoment before its caller has noticed anything.
const momentTries, momentPause = 8, 20 * time.Millisecond

// run makes one attempt.
func (d *dump) run(ctx context.Context, req engine.DumpRequest) (engine.Hold, error) {
	if err := mayDump(req.Tree); err != nil {
		return nil, err
	}
	if err := d.engine.makeInjectionSites(ctx, req.Tree); err != nil {
		return nil, err
	}
	d.findRecordsEarly()
	d.engine.prepareSurvey(req.Tree)
	d.standIns = needsStandIns(req.Tree, req.Options)
	d.queues = findQueues(ctx, req.Tree, d.open || d.quiet)
	var err error
	if d.settings, err = leaseSettings(req.Tree); err != nil {
		return nil, err
	}
	if d.rings, err = d.newHiddenRings(); err != nil {
		return nil, err
	}
	usePages, err := d.start(req)
	if err != nil {
		return nil, err
	}
	progressing, cancel := untilStalled(ctx, req.Timeout, d.s.moved(""))
	defer cancel()
	opts := options(req.Options, d.s.images, dumpLog)
	if d.locksEach = d.locksConnections(req.Options); d.network == "" && !d.locksEach && !d.open && !d.quiet {
		d.files = nil // CRIU would not lock them
	}
	if d.network != "" || d.locksEach {
		opts.NetworkLock = rpc.CriuNetworkLockMethod_SKIP.Enum() // d locks it
	}
	opts.Pid = new(int32(req.Tree.Pid))
	opts.LeaveRunning = new(d.final == migration.Running)
	// CRIU empties a tree's terminals and makes them non-blocking. It undoes that only if it is not told to kill the tree
	// (tty_dump_queued_data in criu/tty.c), whatever the verdict is.
	d.kills = d.final == migration.Dead && d.tree.Cgroup != "" && hasTerminal(d.tree.Pid)
	opts.LeaveStopped = new(d.final == migration.Stopped || d.kills)
	opts.IrmapScanPaths = watchedPaths(req.Tree)
	usePages(opts)
	if d.confined, err = d.engine.confine(ctx, d.s, req.Tree, req.Options, opts); err == nil {
		err = errors.Join(d.configure(opts), d.filterLate())
	}
	if err != nil {
		d.s.kill()
		return nil, err
	}

	if err := d.toHold(ctx, progressing, opts, req); err != nil {
		return nil, err
	}
	h := newHold(d.s, req.Tree.Pid, d.statsAtHold(req.Options))
	h.committed, h.aborted = d.commit, d.abort
	if d.untouched() {
		h.ready = func() error { return errors.Join(d.handover.hold(), d.tasks.check()) }
	}
	if d.files != nil && d.final != migration.Running {
		h.ready = d.silence
	}
	return h, nil
}

// start starts CRIU and sets up the destination of the pages. usePages adds that destination to the request.
func (d *dump) start(req engine.DumpRequest) (usePages func(*rpc.CriuOpts), err error) {
	prepare := append(besideTree(req.Tree, req.Options), goFirst)
	if d.network != "" {
		ns, err := os.Open(d.network)
		if err != nil {
			return nil, errs.New(errs.Failed, "dump pid %d: open its network namespace: %w", d.tree.Pid, err)
		}
		defer ns.Close()
		prepare = append(prepare, enter(ns))
	}
	var beside []io.Closer
	defer func() {
		if err == nil {
			d.s.beside = append(d.s.beside, beside...)
			return
		}
		osfile.CloseAll(beside)
	}()
	if d.messages, err = findMessageQueues(d.tree); err != nil {
		return nil, err
	}
	beside = append(beside, d.messages)
	if !req.Options.FromInside() {
		d.joined, d.accounts = joinable(d.tree), newAccounts(d.tree)
	}
	if d.proxies = newProxies(req); d.proxies != nil {
		prepare, beside = append(prepare, d.proxies.prepare), append(beside, d.proxies)
	}
	if d.joined != nil {
		prepare, beside = append(prepare, d.joined.enter), append(beside, d.joined)
	}
	if d.accounts != nil {
		prepare, beside = append(prepare, d.accounts.prepare), append(beside, d.accounts)
	}
	if req.Lazy {
		return d.startLazy(req, prepare)
	}
	if d.rings != nil {
		if prepare, err = d.intercept(req, prepare); err != nil {
			return nil, err
		}
	}
	if d.s, err = startFrom(prepare, forked{}, d.engine.path, req.Images, pagesFile(req.Pages)...); err != nil {
		err = d.engine.startFailed(err)
	}
	return func(opts *rpc.CriuOpts) { setPages(opts, req.Pages) }, d.serveIntercepted(err)
}

// intercept decides what is hidden from CRIU, and adds to the steps that prepare the thread that starts it.
func (d *dump) intercept(req engine.DumpRequest, prepare []func() error) ([]func() error, error) {
	if d.hidden = d.engine.newHiddenMemory(req); d.hidden == nil {
		if d.rings != nil {
			return nil, errs.New(errs.Refused, "dump pid %d: this host cannot hide its io_uring from CRIU: %w", d.tree.Pid, engine.ErrUnsupported)
		}
		return prepare, nil
	}
	d.interceptDetach(&d.hidden.interceptor)
	d.interceptPipes(&d.hidden.interceptor)
	d.hidden.standIns = d.standIns
	if req.Lazy {
		d.tasks = d.newHiddenTasks(req)
		d.files = d.newHiddenFiles(req)
	}
	if d.files != nil || d.tasks != nil || d.rings != nil {
		d.hidden.list = d.list
	}
	if d.rings != nil {
		d.hidden.smaps = d.rings.smaps
	}
	prepare = append(prepare, d.hidden.prepare)
	if d.hidden.ownFilter {
		prepare = append(prepare, hideFilters)
	}
	return prepare, nil
}

// serveIntercepted begins to answer the CRIU that has just been started. unstarted is the error of that start, and is
// returned.
func (d *dump) serveIntercepted(unstarted error) error {
	switch {
	case d.hidden == nil:
		return unstarted
	case unstarted != nil:
		return errors.Join(unstarted, d.hidden.Close())
	}
	d.hidden.serve(d.s.cmd.Process.Pid)
	d.s.beside = append(d.s.beside, d.hidden)
	return nil
}

// mayDump checks that the tree exists, is not frozen and has enough lease left. CRIU would take ten seconds to notice
// these problems, or would not name them.
func mayDump(t engine.Tree) error {
	if _, err := os.Stat(fmt.Sprintf("/proc/%d", t.Pid)); err != nil || t.Pid <= 0 {
		return errs.New(errs.NotFound, "dump pid %d: %w", t.Pid, engine.ErrGone).WithNext("see `drover show SERVICE` for how it ended")
	}
	if left, leased := freezer.Left(t.Cgroup); leased && left < leastLease {
		return leaseEnds(t)
	}
	if t.Cgroup != "" && freezer.Frozen(t.Cgroup) {
		return errs.New(errs.Conflict, "dump pid %d: its cgroup is frozen: %w", t.Pid, engine.ErrBusy).WithNext("a migration or checkpoint holds it; see `drover show SERVICE`")
	}
	return nil
}

// leastLease is the remaining lease that a dump needs to start. The freeze at the lease's end would make CRIU hang.
const leastLease = 500 * time.Millisecond

func leaseEnds(t engine.Tree) error {
	return errs.New(errs.Conflict, "dump pid %d: its lease has ended, or is about to", t.Pid).
		WithNext("see that this host reaches the coordinators")
}

// dump is the state of one dump, from the request until the hold ends.
type dump struct {
	engine      *Engine
	s           *swrk
	tree        engine.Tree
	final       migration.FinalState
	pages       *os.File      // CRIU's end of the page connection, nil if pages go into the images directory
	hidden      *hiddenMemory // nil if no memory is hidden from CRIU
	files       *hiddenFiles  // nil if no descriptors are
	tasks       *hiddenTasks  // nil if no threads or processes are
	rings       *hiddenRings  // nil if the tree has no io_uring
	joined      *namespaces   // nil if CRIU dumps the tree's UTS and IPC namespaces itself
	proxies     *proxies      // nil unless the tree has System V segments in its host's IPC namespace
	accounts    *accounts     // nil if CRIU reads the real smaps
	confined    image.Confinement
	frozen      time.Time
	queues      []queue
	messages    *messageQueues
	stopped     bool // CRIU has stopped the whole tree
	reading     bool // CRIU was allowed to read the stopped tree, and AtFreeze was started
	interrupted bool // see noteInterruption

	callerFailed atomic.Bool // AtFreeze has

	kills      bool // CRIU leaves the frozen tree stopped, and the commit kills it
	standIns   bool // see needsStandIns
	insidePids bool // CRIU is in the tree's pid namespace
	handover   *handover
	vectors    map[int]calls.Registers // see saveRegisters; by CRIU's ids of the threads

	// network is the path of the tree's network namespace if CRIU runs in it, else "". drover then locks that
	// namespace, unless open or quiet is set.
	network   string
	open      bool   // neither CRIU nor drover locks connections (engine.Options.ClosedTCP)
	quiet     bool   // the caller blocks the traffic (engine.Options.QuietTCP)
	locksEach bool   // drover locks the tree's connections in its host's network
	locked    bool   // lockTraffic was called
	lock      string // CRIU's lock table, "" if its log does not name it

	settings string // lines for CRIU's configuration file
}

// needsFreezer reports whether the cgroup must be frozen while CRIU stops the threads (see churn.go): an earlier dump of
// the tree has raced with it, this dump cannot be repeated because its pages leave the host, or it may hide tasks.
func (d *dump) needsFreezer() bool {
	_, churning := d.engine.churning.Load(d.tree)
	return d.tree.Cgroup != "" && (churning || d.pages != nil || d.tasks != nil)
}

// untouched reports whether the tree may run as soon as CRIU detaches or dies: its final state is running, and its
// connections were not changed. Its cgroup is then not frozen, because the tree would have to wait until CRIU has
// written its statistics.
func (d *dump) untouched() bool { return d.open && d.final == migration.Running }
