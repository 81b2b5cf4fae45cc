package criu

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"github.com/checkpoint-restore/go-criu/v8/rpc"
	"golang.org/x/sys/unix"

	"drover/engine"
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
	for try := 1; ; try++ {
		d := &dump{engine: e, tree: req.Tree, final: final, pages: req.Pages, network: ownNetwork(req.Tree, req.Options), open: req.Options.ClosedTCP}
		d.quiet, d.insidePids = req.Options.QuietTCP, req.Options.PidNS
		d.handover = e.newHandover(req.Tree)
		d.handover.Recurs = req.Lazy && final == migration.Running // a restore point
		h, err := d.run(ctx, req)
		err = e.closeStrays(ctx, req.Tree, err)
		if err != nil {
			_ = d.handover.Close() // it cannot fail
		}
		// Other callers take part in their dumps, and repeat them themselves.
		unnoticed := !req.Lazy && req.Pages == nil && req.BeforeFreeze == nil && !d.reading
		if !errors.Is(err, engine.ErrMoment) || !unnoticed || try == momentTries {
			return h, err
		}
		if !wait.Sleep(ctx, momentPause) {
			return nil, err
		}
	}
}

// A dump that fails for the moment, before it has read anything, is tried so often, so far apart.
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
	d.queues = findQueues(ctx, req.Tree, d.open || d.quiet)
	var err error
	if d.settings, err = leaseSettings(req.Tree); err != nil {
		return nil, err
	}
	usePages, err := d.start(req)
	if err != nil {
		return nil, err
	}
	moving, cancel := whileMoving(ctx, req.Timeout, d.s.moved(""))
	defer cancel()
	opts := options(req.Options, d.s.images, dumpLog)
	if d.network != "" {
		opts.NetworkLock = rpc.CriuNetworkLockMethod_SKIP.Enum() // d locks it
	}
	opts.Pid = new(int32(req.Tree.Pid))
	opts.LeaveRunning = new(d.final == migration.Running)
	// CRIU empties a tree's terminals and makes them non-blocking. It undoes that only if it is not told to kill the tree
	// (tty_dump_queued_data in criu/tty.c), whatever the verdict is.
	d.kills = d.final == migration.Dead && d.tree.Cgroup != "" && hasTerminal(d.tree.Pid)
	opts.LeaveStopped = new(d.final == migration.Stopped || d.kills)
	opts.IrmapScanPaths = watchedPaths(req.Tree)
	setParent(opts, req.Parent)
	usePages(opts)
	if d.confined, err = d.engine.confine(ctx, d.s, req.Tree, req.Options, opts); err == nil {
		err = errors.Join(d.configure(opts), d.filterLate())
	}
	if err != nil {
		d.s.kill()
		return nil, err
	}

	if err := d.toHold(ctx, moving, opts, req); err != nil {
		return nil, err
	}
	h := newHold(d.s, req.Tree.Pid, engine.Stats{Frozen: time.Since(d.frozen)})
	h.committed, h.aborted = d.commit, d.abort
	if d.untouched() {
		h.ready = d.handover.hold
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
	if d.s, err = startFrom(prepare, forked{}, d.engine.path, req.Images, pagesFile(req.Pages)...); err != nil {
		return nil, d.engine.startFailed(err)
	}
	return func(opts *rpc.CriuOpts) { setPages(opts, req.Pages) }, nil
}

// mayDump checks that the tree exists, is not frozen and has enough lease left. CRIU would take ten seconds to notice
// these problems, or would not name them.
func mayDump(t engine.Tree) error {
	if _, err := os.Stat(fmt.Sprintf("/proc/%d", t.Pid)); err != nil || t.Pid <= 0 {
		return errs.New(errs.NotFound, "dump pid %d: %w", t.Pid, engine.ErrGone).WithNext("see `drover show WORKLOAD` for how it ended")
	}
	if left, leased := freezer.Left(t.Cgroup); leased && left < leastLease {
		return leaseEnds(t)
	}
	if t.Cgroup != "" && freezer.Frozen(t.Cgroup) {
		return errs.New(errs.Conflict, "dump pid %d: its cgroup is frozen: %w", t.Pid, engine.ErrBusy).WithNext("a migration or checkpoint holds it; see `drover show WORKLOAD`")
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
	engine   *Engine
	s        *swrk
	tree     engine.Tree
	final    migration.FinalState
	pages    *os.File    // CRIU's end of the page connection, nil if pages go into the images directory
	left     *unseen     // nil if no memory is hidden from CRIU
	joined   *namespaces // nil if CRIU dumps the tree's UTS and IPC namespaces itself
	proxies  *proxies    // nil unless it has System V memory among its host's
	accounts *accounts   // nil if CRIU reads the real smaps
	confined image.Confinement
	frozen   time.Time
	queues   []queue
	messages *messageQueues
	stopped  bool // CRIU has stopped the whole tree
	reading  bool // and it was let go on from there

	kills      bool // CRIU leaves the frozen tree stopped, and the commit kills it
	insidePids bool // CRIU is in the tree's pid namespace
	handover   *handover

	// network is the path of the tree's network namespace if CRIU runs in it, else "". drover then locks that
	// namespace, unless open or quiet is set.
	network string
	open    bool   // neither CRIU nor drover locks connections (engine.Options.ClosedTCP)
	quiet   bool   // the caller blocks the traffic (engine.Options.QuietTCP)
	lock    string // CRIU's lock table, "" if its log does not name it

	settings string // lines for CRIU's configuration file
}

// toHold runs the dump up to its hold. On failure it leaves the tree running. The context moving ends if CRIU makes no
// progress. req.AtFreeze may keep running after CRIU has finished, until ctx ends.
func (d *dump) toHold(ctx, moving context.Context, opts *rpc.CriuOpts, req engine.DumpRequest) error {
	var refused error
	looked := func() error { return nil } // waits for AtFreeze
	looking, stop := context.WithCancel(ctx)
	defer func() {
		stop()
		_ = looked()
	}()
	defer freezer.EndDump(d.tree.Cgroup)
	thaw := func() error { return nil } // ends holdStill
	surveyed := make(chan survey, 1)
	resp, err := d.s.talk(moving, &rpc.CriuReq{Type: rpc.CriuReqType_DUMP.Enum(), Opts: opts}, func(n *rpc.CriuNotify) (ok, hold bool) {
		defer func() {
			if !ok && !hold && d.stopped {
				refused = errors.Join(refused, thaw(), d.handover.hold())
			}
		}()
		switch n.GetScript() {
		case "pre-dump": // CRIU has not touched the tree yet
			d.handover.Injector() // wait for its start before the last round, not after it
			refused = d.beforeFreeze(looking, req.BeforeFreeze)
			if refused != nil {
				return false, false
			}
			d.handover.begin()
			defer d.stopClients(moving)()
			if d.needsStill() {
				d.frozen = cmp.Or(d.frozen, time.Now())
				thaw, refused = d.holdStill(moving)
			}
			return refused == nil, false
		case "query-ext-files": // sent in every dump, after the freeze and network lock, before any reading
			if d.stopped = true; d.frozen.IsZero() {
				d.frozen = time.Now()
			}
			if d.handover.note(d.s.images); d.left == nil { // else its stand-in waits for that
				defer d.handover.awaitWaits()
			}
			signals := inBackground(d.checkSignals)
			if refused = errors.Join(thaw(), noEventsWait(d.tree, d.queues)); refused != nil {
				return false, false
			}
			if !freezer.BeginDump(d.tree.Cgroup, d.tree.Pid) {
				refused = leaseEnds(d.tree)
				return false, false
			}
			if d.left != nil && d.left.ownFilter {
				if refused = onlyOwnFilter(d.tree); refused != nil {
					return false, false
				}
			}
			if d.network != "" && !d.open && !d.quiet {
				if refused = lockNetwork(d.network); refused != nil {
					return false, false
				}
			}
			if d.joined != nil {
				d.joined.lookFrozen()
			}
			if !req.Options.InSet {
				if d.s.external, refused = looseEnds(d.tree, req.Options); refused != nil {
					return false, false
				}
			}
			if d.accounts != nil { // CRIU waits for this, so it comes before the work that goes on beside CRIU
				refused = d.accounts.write()
			}
			if refused = cmp.Or(signals(), refused); refused != nil {
				return false, false
			}
			if d.left != nil {
				d.left.lookAhead()
			}
			go func() { surveyed <- d.engine.surveyOf(d.tree) }()
			if d.reading = true; req.AtFreeze != nil {
				looked = inBackground(func() error { return req.AtFreeze(looking) })
			}
			if req.Options.InSet {
				if refused = looked(); refused == nil { // until then another tree could accept a connection
					d.s.external, refused = looseEnds(d.tree, req.Options)
				}
			}
			if refused == nil {
				refused = d.messages.lookFrozen(&d.s.external)
			}
			refused = errors.Join(refused, d.proxies.make(d.left))
			return refused == nil, false
		case "post-dump":
			freezer.EndDump(d.tree.Cgroup)
			if refused = looked(); refused != nil {
				return false, false
			}
			threads := inBackground(d.addLateSignals)
			if d.left != nil {
				refused = d.left.describe(osfile.Path(d.s.images, "."))
			}
			if refused == nil {
				refused = d.proxies.describe(osfile.Path(d.s.images, "."), d.left)
			}
			if refused == nil && d.joined != nil {
				refused = d.joined.describe(osfile.Path(d.s.images, "."))
			}
			if refused == nil {
				refused = amendImages(d.tree.Pid, osfile.Path(d.s.images, "."), <-surveyed)
			}
			if refused == nil {
				refused = d.messages.describe(d.engine, osfile.Path(d.s.images, "."))
			}
			refused = cmp.Or(refused, threads())
			if req.Options.PidNS {
				d.confined.HostPids = hostPids(d.tree.Pid)
			}
			if refused == nil && (req.Options.FromInside() || d.confined.DenyWriteExec != 0) {
				refused = image.WriteConfinement(osfile.Path(d.s.images, "."), d.confined)
			}
			if refused == nil && slices.ContainsFunc(opts.GetExternal(), hasSamePath) {
				refused = image.DropMounts(osfile.Path(d.s.images, "."), engine.SamePath)
			}
			return false, refused == nil
		}
		return true, false
	})
	if failed := thaw(); failed != nil && refused == nil {
		refused = failed
	}
	d.lock = lockOf(d.s.images)
	held := err == nil && resp.GetType() == rpc.CriuReqType_NOTIFY
	switch {
	case held && d.tree.Cgroup != "" && !d.untouched():
		// From here on, the tree stays frozen even if CRIU or this process dies.
		if err = setFrozen(d.tree.Cgroup, true); err == nil {
			return nil
		}
		_ = d.s.answer(false) // this fails only if CRIU has exited, which also ends the dump
		err = errs.New(errs.Failed, "hold pid %d: %w", d.tree.Pid, err)
	case held:
		return nil
	case refused != nil:
		err = refused
	default:
		err = failure(fmt.Sprintf("dump pid %d", d.tree.Pid), d.s.images, dumpLog, resp, err)
		d.noteUnaccepted()
		if raced := cmp.Or(d.joined.outdated(), d.raced()); raced != nil && moving.Err() == nil {
			err = raced
		}
	}
	return d.giveUp(err)
}

// inBackground starts f, and returns a function that waits for its result.
func inBackground(f func() error) func() error {
	result := sync.OnceValue(f)
	go result() //nolint:errcheck // the caller gets it
	return result
}

// needsStill reports whether the tree is restless, or its dump cannot be repeated because its pages leave the host.
func (d *dump) needsStill() bool {
	_, restless := d.engine.restless.Load(d.tree)
	return d.tree.Cgroup != "" && (restless || d.pages != nil)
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
	if d.left != nil && d.left.unfiltered() && mostFilters(d.tree) > 0 {
		return errs.New(errs.Failed, "pid %d has just installed a seccomp filter: %w", d.tree.Pid, engine.ErrMoment)
	}
	if err := d.checkLeases(); err != nil {
		return err
	}
	return d.engine.makeInjectionSites(ctx, d.tree)
}

// untouched reports whether the tree may run as soon as CRIU detaches or dies: its final state is running, and its
// connections were not changed. Its cgroup is then not frozen, because the tree would have to wait until CRIU has
// written its statistics.
func (d *dump) untouched() bool { return d.open && d.final == migration.Running }

// unlock removes drover's own network lock. Call it after CRIU has taken the sockets out of repair mode.
func (d *dump) unlock() error {
	if d.network == "" || d.open || d.quiet {
		return nil
	}
	return removeLocks(d.network, d.lock)
}

// undoTime is how long CRIU may take to roll back a failed or cancelled dump.
const undoTime = 5 * time.Second

// giveUp ends a dump that failed with cause, and leaves the tree running. It gives CRIU time to roll back, even if the
// caller's deadline has passed. Killing CRIU at the wrong moment would leave a process with the registers of CRIU's
// parasite code, and it would crash with SIGSEGV. If CRIU must be killed, release undoes everything else.
func (d *dump) giveUp(cause error) error {
	defer d.s.kill()
	takeNone(d.pages)
	if d.s.leave(undoTime) {
		if cause = errors.Join(cause, d.unlock()); d.handover.holds() {
			return errors.Join(cause, errs.Except(d.handover.thaw(), fs.ErrNotExist))
		}
		return cause
	}
	if d.tree.Cgroup != "" {
		_ = setFrozen(d.tree.Cgroup, true) // keep the tree from reading sockets in repair mode; release reports errors
	}
	d.s.kill()
	if err := d.release(); err != nil {
		d.engine.log.Error("a dump that failed could not be undone", "pid", d.tree.Pid, "error", err)
		return errs.New(errs.KindOf(cause), "%w; undoing it failed too: %s", cause, err.Error()).WithNext("look at the tree: it may be frozen, or its connections may be blocked")
	}
	return cause
}

// takeNone shuts down the page socket, to unblock a CRIU that waits to send pages. pages may be nil.
func takeNone(pages *os.File) {
	if pages != nil {
		_ = unix.Shutdown(int(pages.Fd()), unix.SHUT_RDWR) // it may be closed at the other end
	}
}

// commit waits for CRIU to apply the final state. The verdict is final: if CRIU dies meanwhile, drover applies it.
func (d *dump) commit(ctx context.Context) (engine.Stats, error) {
	defer d.handover.Close()
	stats := engine.Stats{}
	resp, err := d.s.result(ctx, true)
	if err == nil && d.kills {
		err = signalAll(engine.Tree{Pid: d.tree.Pid}, unix.SIGKILL, nil)
	}
	applied := err == nil && resp.GetSuccess()
	if applied {
		defer d.s.close() // the tree does not wait for CRIU's end
	} else {
		d.engine.log.Warn("CRIU did not apply the verdict; applying it without CRIU", "pid", d.tree.Pid, "final", d.final, "error", err)
		d.s.kill()
		if err := d.applyFinal(ctx); err != nil {
			return stats, errs.New(errs.Failed, "leave pid %d %s: %w", d.tree.Pid, d.final, err)
		}
	}
	if d.final == migration.Running {
		if err := d.unlock(); err != nil {
			return stats, errs.New(errs.Failed, "leave pid %d %s: %w", d.tree.Pid, d.final, err)
		}
	}
	if d.final == migration.Dead {
		d.handover.skip()
	}
	if d.tree.Cgroup != "" && (d.handover.holds() || !d.untouched()) { // thaw an empty cgroup too, or a process added later would freeze
		err := d.handover.thaw()
		if err != nil && (d.final != migration.Dead || isCgroup(d.tree.Cgroup)) { // else its creator, such as systemd, removed it with the tree
			return stats, errs.New(errs.Failed, "leave pid %d %s: %w", d.tree.Pid, d.final, err)
		}
	}
	// CRIU's own figure leaves out the handover, and is meaningless if it has run its page server.
	frozen := time.Since(d.frozen)
	if applied {
		stats = d.s.dumpStats()
	}
	if stats.Frozen = frozen; d.untouched() && !d.needsStill() {
		stats.Frozen += stats.Freezing
	}
	return stats, nil
}

// applyFinal applies the final state without CRIU. The tree's cgroup is still frozen when it is called.
func (d *dump) applyFinal(ctx context.Context) error {
	switch d.final {
	case migration.Dead:
		return d.engine.Kill(ctx, d.tree)
	case migration.Stopped: // the network stays locked and sockets in repair mode, as CRIU would leave them
		return signalAll(d.tree, unix.SIGSTOP, nil)
	default:
		return d.release()
	}
}

// abort rolls the dump back and resumes the tree.
func (d *dump) abort(ctx context.Context) error {
	if !d.s.ended() && d.untouched() {
		_ = d.handover.hold() // the tree is to run at any rate
	}
	if !d.s.ended() && d.s.answer(false) == nil {
		// CRIU reports a failure, as expected. Only a broken connection needs the cleanup below.
		if _, err := d.s.result(ctx, false); err == nil {
			go d.s.close() // nobody waits for CRIU's end
			if err := d.unlock(); err != nil {
				return err
			}
			if d.tree.Cgroup == "" {
				return d.handover.Close()
			}
			return d.handover.thaw()
		}
	}
	d.s.kill()
	return d.release()
}

// release undoes what CRIU left behind: repair mode, the network lock and the frozen cgroup.
func (d *dump) release() error {
	if d.lock == "" && d.network == "" && !d.open {
		d.engine.log.Error("CRIU's log does not name its nft lock table: if CRIU locked the tree's connections, they stay locked",
			"pid", d.tree.Pid, "log", filepath.Join(d.s.images.Name(), dumpLog), "next", "run nft list tables and delete the tables named "+lockPrefix+"… that no other dump uses")
	}
	return release(d.tree, d.lock, d.handover.thaw)
}
