package move

import (
	"context"
	"errors"

	"drover/engine"
	"drover/internal/errs"
	"drover/transfer"
	workerapi "drover/worker/api"
	"drover/worker/hooks"
	"drover/worker/move/rules"
	"drover/worker/restore"
)

// liveTarget is the target's strategy in a live move. It receives memory, files and CRIU's images, restores the tree and
// holds it before its first instruction (restorer). COMMIT releases the tree, which may still be getting its memory
// (fillMonitor) and is watched until the move is confirmed (probation).
type liveTarget struct {
	t         *target
	set       *targetSet
	restore   *restorer
	fill      *fillMonitor
	probation *probation
	cache     *storeCache

	lean    *leanReservation   // nil if both the tree and the page store fit in memory; set by prepare
	stream  *transfer.Receiver // set while work runs
	in      *incoming          // unpacks the stream; set while work runs
	refusal error              // why the engine could not remove the copy; guarded by session.acting
}

func newLiveTarget(t *target) *liveTarget {
	set := &targetSet{t: t}
	fill := &fillMonitor{t: t}
	return &liveTarget{
		t: t, set: set, fill: fill, restore: &restorer{t: t, set: set}, probation: &probation{t: t, fill: fill}, cache: &storeCache{t: t},
	}
}

func (l *liveTarget) prepare() error {
	return l.reserveMemory()
}

// work receives the copy, rebuilds the tree from it and holds it.
func (l *liveTarget) work(ctx context.Context) error {
	held, unlock, err := l.set.join(ctx)
	if err != nil {
		return err
	}
	defer unlock()
	if err := l.barPorts(ctx); err != nil {
		return err
	}
	in := &incoming{ctx: ctx, reservation: l.t.reservation, images: l.t.reservation.Images(), migration: l.t.req.Migration, epoch: l.t.req.Epoch, tree: l.t.req.Inventory.Memory(), room: l.t.host.memory.StoreRoom(l.t.req.Migration), take: l.t.setPriority}
	in.shared = NewSharedMemory(l.t.req.Inventory.Memory().Distinct)
	in.begun = make(chan struct{})
	in.lean = l.lean
	in.shared.OwnIPC = l.t.req.Inventory.OwnIPCNS
	in.features = l.t.host.cfg.connectionFeatures()
	in.forecasts = make(chan hooks.Forecast)
	defer in.shared.Close()
	stream := transfer.NewReceiver(in)
	keep := !l.t.req.DryRun // a dry run caches pages only if it has taken some from the cache
	defer func() { l.cache.closeStream(stream, keep, l.restore.hold != nil) }()
	store, err := stream.Store()
	if err != nil {
		return err
	}
	pages, _ := store.Files()
	inPlace := func() int64 { return l.fill.inPlace() + in.shared.Bytes() + in.inMemory() }
	if err := l.t.host.memory.Observe(l.t.req.Migration, pages, inPlace); err != nil {
		return err
	}
	if in.fill, err = l.fill.start(ctx, store, l.lean != nil); err != nil {
		return err
	}
	defer in.fill.close()
	if cached := l.t.host.memory.Take(l.t.req.Spec.Name); cached != nil {
		keep = true
		l.cache.seed(ctx, store, cached)
	}
	l.stream = stream
	l.in = in
	l.restore.start(ctx, in)
	defer func() {
		if err := stream.Stop(); err != nil { // before what it fills is closed
			l.t.log.Warn("cannot stop the stream cleanly", "error", err)
		}
		l.restore.end()
		l.stream = nil
		l.in = nil
	}()
	if _, err := l.t.run(ctx, rules.Receiving); err != nil {
		l.t.pacer.end()
		return err
	}
	if _, err = l.t.run(ctx, rules.Rebuilding); err == nil {
		held()
	}
	return err
}

func (l *liveTarget) resume(ctx context.Context, program rules.Program) {
	l.restore.hold = l.t.reservation.Hold()
	l.fill.resume()
	l.t.tryAll(ctx, program)
	if l.fill.pending && l.t.snapshot().Step == workerapi.StepReleased {
		go l.fill.watch(l.t.host.ctx, l.probation.killUnfilled)
	}
}

func (l *liveTarget) do(ctx context.Context, op rules.Op) error {
	switch op {
	case rules.Receive:
		return l.t.receive(ctx, l.stream, l.in)
	case rules.Restore:
		return l.t.noteNotLive(ctx, l.restore.finish(ctx))
	case rules.VouchFor:
		return l.t.noteNotLive(ctx, l.awaitMemory(ctx))
	case rules.TellHeld:
		l.publishHeld()
	case rules.AwaitServers:
		return l.awaitServers(ctx)
	case rules.AwaitCold:
		return l.awaitCold(ctx)
	case rules.LetRun:
		return l.letRun(ctx)
	case rules.SeeAlive:
		_, err := l.probation.checkAlive(ctx)
		return err
	case rules.TellReleased:
		l.probation.begin()
	case rules.NoteDead:
		l.probation.endUnreleased(ctx)
	case rules.Refuse:
		l.refuse(ctx)
	case rules.Discard:
		if err := l.t.discard(ctx, l.refusal); err != nil {
			return err
		}
		l.cache.settle(!l.t.snapshot().Ran)
	default:
		return errs.New(errs.Failed, "a target cannot %s", op)
	}
	return nil
}

func (l *liveTarget) incompleteLocked() *workerapi.Filling {
	if f, unsynced := l.fill.progress, l.probation.unsynced; f.All > 0 && !f.Over || unsynced {
		return &workerapi.Filling{Done: f.Done, All: f.All, Unsynced: unsynced}
	}
	return nil
}

// awaitMemory waits until the held tree's memory allows a release.
func (l *liveTarget) awaitMemory(ctx context.Context) error {
	if !l.restore.lazyMemory {
		return nil
	}
	filled, err := l.fill.await(ctx, l.in.fill)
	l.fill.pending = err == nil && !filled
	return err
}

// publishHeld publishes that the tree is held, and starts watching the hold and the filler.
func (l *liveTarget) publishHeld() {
	l.t.publishStep(rules.TellHeld, l.t.recoveryNote)
	go l.watchHold(l.t.host.ctx)
	if l.fill.pending {
		go l.fill.watch(l.t.host.ctx, l.probation.killUnfilled)
	} else {
		l.t.host.memory.Release(l.t.req.Migration)
	}
}

// watchHold fails the session if the engine that holds the tree dies before a verdict is carried out.
func (l *liveTarget) watchHold(ctx context.Context) {
	select {
	case <-l.restore.hold.Lost():
	case <-l.t.settled:
		return
	case <-ctx.Done():
		return
	}
	ctx, free, err := l.t.beginAction(ctx)
	if err != nil {
		return
	}
	defer free()
	l.t.tryAll(ctx, l.t.onFailure(errs.New(errs.Failed, "the engine that held %s on %s has died: %w", l.t.req.Spec.Name, l.t.host.cfg.Host, engine.ErrLost).
		WithNext("nothing of it has run here; migrate again"), (*rules.Session).HoldLost))
}

// letRun lets the tree run, or leaves it stopped as asked.
func (l *liveTarget) letRun(ctx context.Context) error {
	if l.t.req.Spec.KeepsFiles() {
		l.t.heldAt.Pass() // the verdict has usually taken longer
	}
	if err := restore.Release(ctx, l.restore.hold); err != nil {
		return err
	}
	l.t.decided()
	l.cache.settle(false)
	if !l.t.isMixed() {
		l.letClientsIn(ctx)
	}
	return nil
}

// letClientsIn ends the pause of a tree that runs. Its address is published next.
func (l *liveTarget) letClientsIn(ctx context.Context) {
	l.t.reachable.pass()
	l.t.awaitSharers(ctx)
	l.t.noteRelease()
}

// refuse asks the engine to kill the held copy.
func (l *liveTarget) refuse(ctx context.Context) {
	l.t.decided()
	l.refusal = nil
	if l.restore.hold == nil {
		return
	}
	if err := l.restore.hold.Abort(ctx); !errors.Is(err, engine.ErrDecided) { // discard kills a released tree
		l.refusal = err
	}
}
