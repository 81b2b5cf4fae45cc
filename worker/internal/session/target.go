package session

import (
	"context"
	"encoding/hex"
	"errors"
	"maps"
	"net"
	"os"
	"path/filepath"
	"sync"
	"time"

	"drover/engine"
	"drover/engine/image"
	"drover/internal/errs"
	"drover/internal/model/migration"
	"drover/internal/wait"
	"drover/transfer"
	workerapi "drover/worker/api"
	"drover/worker/internal/host/pace"
	"drover/worker/internal/meeting"
	"drover/worker/internal/session/sharedmem"
	"drover/worker/internal/tree"
	"drover/worker/session/rules"
)

// target is the side that receives the tree. It lets the tree run only on a verdict.
type target struct {
	*session
	final       migration.FinalState
	reservation tree.Reservation
	inCompany   bool // it has volumes in common with other members

	channels   chan *channel
	stream     *transfer.Receiver // set while work runs
	in         *incoming          // unpacks the stream; set while work runs
	ahead      *restoring         // the restore; set while work runs
	set        *meeting.Member    // set while work runs; nil if it moves alone
	lazyMemory bool               // the filler supplies the memory, not the images
	fills      bool               // the filler had not finished at the hold
	hold       engine.Hold
	pid        int       // the root's pid, once held
	frozeAt    time.Time // when the source's tree was frozen

	once    sync.Once
	copied  chan struct{} // closed when the copy is complete or given up
	settled chan struct{} // closed when a verdict has been acted on
	refusal error         // why the engine could not remove the copy; guarded by acting
	pacer   pacer         // active until the verdict

	// guarded by the session's lock
	left     chan *transfer.Kept // delivers the store's pages after work; nil if not caching
	lean     *leanRoom           // nil if both tree and store fit; set before work starts
	filling  tree.Filling
	unsynced bool      // the tree runs, but its files are not yet flushed
	freed    time.Time // when the tree was released
	blackout time.Duration
}

func newTarget(s *session) *target {
	return &target{
		session: s, final: s.snapshot().Final, pacer: pacer{pressAt: halfDeadline(s.req.Options)},
		channels: make(chan *channel), settled: make(chan struct{}), copied: make(chan struct{}),
	}
}

// reserve reserves what the tree will need.
func (t *target) reserve(ctx context.Context) (err error) {
	if t.cold() {
		t.req.Inventory = t.req.Inventory.ForCold()
	} else if err := checkTracker(t.req); err != nil {
		return err
	} else if err := t.reserveMemory(); err != nil {
		return err
	}
	if t.reservation, err = t.makeReservation(ctx); err != nil {
		t.host.memory.Release(t.req.Migration)
		return errs.New(errs.KindOf(err), "make a reservation for the tree: %w", err)
	}
	return nil
}

// do executes one of the target's ops.
func (t *target) do(ctx context.Context, op rules.Op) error {
	switch op {
	case rules.Reserve:
		return t.reserve(ctx)
	case rules.Receive:
		return t.receive(ctx, t.stream, t.in)
	case rules.Restore:
		return t.restore(ctx)
	case rules.Settle, rules.Start, rules.Probe, rules.Serve:
		return t.doCold(ctx, op)
	case rules.VouchFor:
		return t.vouchFor(ctx, t.in.fill)
	case rules.WriteHeld:
		return t.write(op, rules.Held{Pid: t.pid, Digest: t.snapshot().Digest})
	case rules.TellStaged:
		t.publishStep(op, "")
	case rules.TellHeld:
		t.publishHeld()
	default:
		return t.settle(ctx, op)
	}
	return nil
}

// channel is a page channel that the source has opened.
type channel struct {
	net.Conn
	ended chan error // the result of serving it
}

// setPriority applies the priority that the source sent.
func (t *target) setPriority(s pace.Priority) {
	t.pacer.take(t.host.cfg.Nice, s, t.reservation.Cgroup())
}

// decided signals that a verdict has been carried out.
func (t *target) decided() {
	t.once.Do(func() { close(t.settled) })
	t.pacer.end()
}

// servePages passes a page channel to receive and waits until it has been served. Channels may overlap or follow each
// other; the stream protocol determines which replaces which.
func (t *target) servePages(ctx context.Context, conn net.Conn) error {
	if st := t.state(); st.Step != workerapi.StepOpen {
		return errs.New(errs.Conflict, "migration %s of %s accepts pages only while it is open; it is %s", st.Migration, st.Workload, st.Step)
	}
	ch := &channel{conn, make(chan error, 1)}
	for next := t.channels; ; {
		select {
		case next <- ch:
			next = nil
		case err := <-ch.ended:
			return err
		case <-t.worked:
			return nil
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// tellFiles tells the source which files are here already, until the copy is complete or given up.
func (t *target) tellFiles(ctx context.Context, conn net.Conn) error {
	if t.reservation == nil || !t.reservation.Files().Features().Reuse || t.state().Step != workerapi.StepOpen {
		return errs.New(errs.Conflict, "migration %s takes no files", t.req.Migration)
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	go func() {
		select {
		case <-t.copied:
			cancel()
		case <-ctx.Done():
		}
		conn.Close()
	}()
	return t.answerFiles(ctx, conn)
}

// work receives the copy, rebuilds the tree from it and holds it.
func (t *target) work(ctx context.Context) error {
	defer close(t.copied)
	if t.cold() {
		return t.receiveFiles(ctx)
	}
	held, unlock, err := t.lockSet(ctx)
	if err != nil {
		return err
	}
	defer unlock()
	in := &incoming{ctx: ctx, reservation: t.reservation, migration: t.req.Migration, epoch: t.req.Epoch, tree: t.req.Inventory.Memory(), room: t.host.memory.StoreRoom(t.req.Migration), take: t.setPriority}
	in.shared, in.begun = sharedmem.New(t.req.Inventory.Memory().Distinct), make(chan struct{})
	in.lean, in.shared.OwnIPC = t.lean, t.req.Inventory.OwnIPCNS
	defer in.shared.Close()
	stream := transfer.NewReceiver(in)
	keep := !t.req.DryRun // which leaves nothing but what it has found
	defer func() { t.endStream(stream, keep) }()
	store, err := stream.Store()
	if err != nil {
		return err
	}
	pages, _ := store.Files()
	inPlace := func() int64 { return t.inPlace() + in.shared.Bytes() + in.inMemory() }
	if err := t.host.memory.Observe(t.req.Migration, pages, inPlace); err != nil {
		return err
	}
	if in.fill, err = t.beginFill(ctx, store); err != nil {
		return err
	}
	defer in.fill.close()
	if cached := t.host.memory.Take(t.req.Spec.Name); cached != nil {
		keep = true
		t.seedStore(ctx, store, cached)
	}
	t.stream, t.in = stream, in
	t.ahead = t.restoreAhead(ctx)
	defer func() {
		if err := stream.Stop(); err != nil { // before what it fills is closed
			t.log.Warn("cannot stop the stream cleanly", "error", err)
		}
		t.ahead.end()
		t.stream, t.in, t.ahead = nil, nil, nil
	}()
	if _, err := t.run(ctx, rules.Receiving); err != nil {
		t.pacer.end()
		return err
	}
	if _, err = t.run(ctx, rules.Rebuilding); err == nil {
		held()
	}
	return err
}

// receive reads pages and files until the copy is complete and the digests match. After a lost connection it waits for
// the source to reconnect and resume.
func (t *target) receive(ctx context.Context, stream *transfer.Receiver, in *incoming) error {
	type outcome struct {
		got transfer.Result
		err error
	}
	served, over := make(chan outcome), make(chan struct{})
	defer close(over)
	for {
		var end outcome
		select {
		case ch := <-t.channels:
			go func() {
				got, err := stream.Serve(ctx, pacedConn{ch, &t.pacer})
				ch.ended <- err
				select {
				case served <- outcome{got, err}:
				case <-over:
				}
			}()
			continue
		case end = <-served:
		case <-ctx.Done():
			return ctx.Err()
		}
		if errors.Is(end.err, transfer.ErrLost) && ctx.Err() == nil {
			t.publish("lost a connection to the source: "+end.err.Error(), func(*workerapi.SessionState) {})
			continue
		}
		if end.err != nil {
			return errs.New(errs.KindOf(end.err), "receive %s from %s: %w", t.req.Spec.Name, t.req.Source.Host, end.err)
		}
		if n := int64(end.got.Spilled); n > 0 {
			t.log.Info("part of the store is on a disk", "bytes", n*transfer.PageSize, "of", int64(end.got.Slots)*transfer.PageSize)
		}
		t.frozeAt = in.since
		t.update(func(*rules.Session) { t.digest = hex.EncodeToString(end.got.Root[:]) })
		return nil
	}
}

// restoring is a restore that is started during copying, so that the engine is ready when the images are.
type restoring struct {
	images chan struct{} // closed when the images are complete
	ended  chan error    // delivers the result once
	end    func()        // cancels the restore and waits for it
}

// restoreAhead starts a restore that waits for its images.
func (t *target) restoreAhead(ctx context.Context) *restoring {
	r, over := &restoring{images: make(chan struct{}), ended: make(chan error, 1)}, make(chan struct{})
	ctx, cancel := context.WithCancel(ctx)
	go func() {
		defer close(over)
		r.ended <- t.rebuild(ctx, r.images)
	}()
	r.end = func() {
		cancel()
		<-over
	}
	return r
}

// restore completes the restore and returns with the tree held before its first instruction.
func (t *target) restore(ctx context.Context) error {
	release, err := t.meetStaged(ctx)
	defer release()
	if err != nil {
		return err
	}
	defer t.takeTurn()()
	begun := time.Now()
	select {
	case err := <-t.ahead.ended: // it failed to start, so retry; a later death shows only below
		t.log.Warn("cannot start the engine ahead of the restore; retrying", "error", err)
		t.ahead.end()
		t.ahead = t.restoreAhead(ctx)
	default:
	}
	close(t.ahead.images)
	if err := <-t.ahead.ended; err != nil {
		return err
	}
	t.log.Info("tree rebuilt", "took", time.Since(begun))
	t.pid = t.hold.Pid()
	return nil
}

// rebuild rebuilds the tree once its images are complete.
func (t *target) rebuild(ctx context.Context, complete <-chan struct{}) error {
	dir, err := os.Open(t.reservation.Images())
	if err != nil {
		return errs.New(errs.Failed, "open images: %w", err)
	}
	defer dir.Close()
	inherit, closeAll, err := openInherited(t.reservation.Process().Inherit())
	if err != nil {
		return err
	}
	defer closeAll()
	if err := wait.On(ctx, t.in.begun); err != nil {
		return err
	}
	given := t.in.shared.Inherit()
	maps.Copy(given, inherit)
	lent, err := t.lendTo(given)
	if err != nil {
		return err
	}
	defer lent()
	t.hold, err = t.reservation.Process().Engine().Restore(ctx, engine.RestoreRequest{
		Images: dir, Options: t.reservation.Process().Options(), FinalState: t.final, Cgroup: t.reservation.Cgroup(), Inherit: given,
		AtReady: func(ctx context.Context) (lazy bool, err error) {
			if err := wait.On(ctx, complete); err != nil {
				return false, err
			}
			if t.lazyMemory = t.in.fill != nil && t.in.fill.pages > 0; t.lazyMemory {
				err = t.in.fill.seal()
			}
			return t.lazyMemory, errors.Join(err, t.in.shared.Finish(t.reservation.Images()), image.MapReservations(t.reservation.Images()))
		},
	})
	return errs.Wrap(err, "restore %s on %s", t.req.Spec.Name, t.host.cfg.Host)
}

// vouchFor waits until the held tree's memory allows a release.
func (t *target) vouchFor(ctx context.Context, memory *memory) error {
	if !t.lazyMemory {
		return nil
	}
	filled, err := t.awaitFill(ctx, memory)
	t.fills = err == nil && !filled
	return err
}

// publishHeld publishes that the tree is held, and starts watching the hold and the filler.
func (t *target) publishHeld() {
	if t.publishStep(rules.TellHeld, t.takenUp); t.cold() {
		return
	}
	go t.watchHold(t.host.ctx)
	if t.fills {
		go t.watchFilling(t.host.ctx)
	} else {
		t.host.memory.Release(t.req.Migration)
	}
}

// watchHold fails the session if the engine that holds the tree dies before a verdict is carried out.
func (t *target) watchHold(ctx context.Context) {
	select {
	case <-t.hold.Lost():
	case <-t.settled:
		return
	case <-ctx.Done():
		return
	}
	ctx, free, err := t.beginAction(ctx)
	if err != nil {
		return
	}
	defer free()
	t.tryAll(ctx, t.onFailure(errs.New(errs.Failed, "the engine that held %s on %s has died: %w", t.req.Spec.Name, t.host.cfg.Host, engine.ErrLost).
		WithNext("nothing of it has run here; migrate again"), (*rules.Session).HoldLost))
}

// openInherited opens namespace files by their keys.
func openInherited(paths map[string]string) (files map[string]*os.File, closeAll func(), err error) {
	files = map[string]*os.File{}
	closeAll = func() {
		for _, f := range files {
			f.Close()
		}
	}
	for key, path := range paths {
		f, err := os.Open(filepath.Clean(path))
		if err != nil {
			closeAll()
			return nil, nil, errs.New(errs.Failed, "open namespace %s: %w", key, err)
		}
		files[key] = f
	}
	return files, closeAll, nil
}
