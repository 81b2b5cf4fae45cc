package move

import (
	"context"
	"os"
	"time"

	"drover/engine/filler"
	"drover/internal/errs"
	"drover/internal/linux/osfile"
	"drover/internal/wait"
	"drover/transfer"
	workerapi "drover/worker/api"
	"drover/worker/keeper"
	"drover/worker/restore"
)

// fillMonitor starts and watches the filler: the process that copies pages from the page store into a lazily restored
// tree through userfaultfd, if need be while the tree already runs.
type fillMonitor struct {
	t        *target
	pending  bool           // the filler had not finished when the tree was held
	progress keeper.Filling // at the last poll; guarded by the session's lock
}

// start starts the filler ahead of the freeze. It returns nil if this host cannot use one; memory then goes through
// CRIU's images. lean says that the tree and the store do not both fit in memory.
func (fm *fillMonitor) start(ctx context.Context, store *transfer.Store, lean bool) (*fillIndex, error) {
	switch err := fm.t.reservation.Filler().Possible(ctx); {
	case errs.KindOf(err) == errs.Unavailable:
		fm.t.log.Info("cannot use a filler; restoring memory from CRIU's image files", "reason", err)
		return nil, nil
	case err != nil:
		return nil, err
	}
	file, err := osfile.InMemory("drover-index")
	if err != nil {
		return nil, errs.New(errs.Failed, "make a file for the memory's index: %w", err)
	}
	m := &fillIndex{index: filler.Index{}, file: file}
	soon := time.Duration(float64(fm.t.req.Inventory.RSS)/fm.t.host.fillRate()*float64(time.Second)) <= fillSoon
	m.eager = fm.t.req.Options.Fill == workerapi.FillHeld || fm.t.req.Options.Fill == "" && soon && !lean
	files := filler.Files{Index: m.file}
	pages, spilled := store.Files()
	files.Pages = pages
	if spilled != nil {
		files.Spilled, files.Seals = spilled.Files()
	}
	if m.letGo, err = fm.t.reservation.Filler().Start(ctx, fm.t.reservation.Cgroup(), files, m.eager); err != nil {
		m.file.Close()
		return nil, errs.New(errs.KindOf(err), "prepare to fill in the memory: %w", err)
	}
	return m, nil
}

// resume finds out, after a worker restart, whether a filler is still at work.
func (fm *fillMonitor) resume() {
	filling, err := fm.t.reservation.Filler().Filling()
	if err == nil {
		fm.set(filling)
	}
	fm.pending = !filling.Over && errs.KindOf(err) != errs.NotFound // otherwise filled, or restored from images
	if fm.pending && err != nil {
		fm.set(keeper.Filling{All: 1}) // counts as unfinished until watch corrects it
	}
}

// set replaces the progress that the session reports.
func (fm *fillMonitor) set(f keeper.Filling) {
	fm.t.mu.Lock()
	defer fm.t.mu.Unlock()
	fm.progress = f
}

// await waits until the held tree's memory allows a release, and reports whether all of it is in place. The deadline of the
// cut-over ends the wait for a filler that hangs.
func (fm *fillMonitor) await(ctx context.Context, m *fillIndex) (filled bool, err error) {
	begun := time.Now()
	f, err := fm.t.reservation.Filler().Vouched(ctx, m.eager, 0)
	if err != nil {
		return false, errs.Wrap(err, "fill the memory of %s on %s", fm.t.req.Spec.Name, fm.t.host.cfg.Host)
	}
	fm.set(f)
	if f.Over {
		fm.t.log.Info("memory filled in", "bytes", f.All, "waited", time.Since(begun))
		fm.t.host.noteFillRate(f.All, f.Took)
	}
	return f.Over, nil
}

// inPlace returns the bytes filled in at the last poll.
func (fm *fillMonitor) inPlace() int64 {
	fm.t.mu.Lock()
	defer fm.t.mu.Unlock()
	return int64(fm.progress.Done)
}

// watch polls the filler of a held or running tree until it finishes. If the filler fails before the verdict,
// the session fails. If it fails later, the tree is killed, and that is a crash in probation.
//
// A stalled filler counts as failed. Otherwise the tree and the source would both wait for it forever.
func (fm *fillMonitor) watch(ctx context.Context, kill func(ctx context.Context, why error) (over bool)) {
	f, err := fm.t.reservation.Filler().Await(ctx, fm.report)
	switch {
	case ctx.Err() != nil:
	case err != nil:
		wait.Until(ctx, restore.PollRunning, func() bool { return kill(ctx, err) })
	default:
		fm.set(f)
		fm.t.host.noteFillRate(f.All, f.Took)
		fm.t.host.memory.Release(fm.t.req.Migration)
		fm.t.publish("memory filled in", func(*workerapi.SessionState) {})
	}
}

// report publishes the progress of a filler that has not finished. It fails if that has been the same for too long.
func (fm *fillMonitor) report(f keeper.Filling, still time.Duration) error {
	fm.set(f)
	if still >= fm.t.host.stillFor(restore.StillFor) {
		return errs.New(errs.Failed, "the filler stands still: no page filled in %s, after %d of %d MiB", still.Round(time.Second), f.Done>>20, f.All>>20)
	}
	fm.t.mu.Lock()
	defer fm.t.mu.Unlock()
	fm.t.refreshLocked(&fm.t.history.state.SessionState)
	fm.t.history.writeProgress()
	return nil
}

// fillIndex maps an incoming tree's private pages to their offsets in the store. The filler copies them from there into
// the restored tree.
type fillIndex struct {
	index filler.Index
	file  *os.File // the index, once it is complete
	pages uint64
	eager bool   // fill everything before the release
	letGo func() // detaches from the filler
}

// close detaches from the filler, which keeps running if the restore has started.
func (m *fillIndex) close() {
	if m != nil {
		m.letGo()
		m.file.Close()
	}
}

// add indexes pages that stay in the store. Within a process, addresses must rise from call to call.
func (m *fillIndex) add(pid, addr uint64, c transfer.Content) {
	at, ok := c.Offset()
	if !ok {
		at = filler.Zeros
	}
	m.pages += uint64(c.Pages())
	m.index.Add(pid, filler.Extent{Addr: addr, Pages: uint64(c.Pages()), Offset: at})
}

// seal writes the index for the filler.
func (m *fillIndex) seal() error {
	err := filler.WriteIndex(m.file, m.index)
	return errs.WrapAs(errs.Failed, err, "write the memory's index")
}

// A tree that can be filled within fillSoon is filled before its release, so it never waits for a page. fillRate is the
// assumed rate in bytes a second until one is measured.
const (
	fillSoon = 10 * time.Millisecond
	fillRate = 4e9
)

// fillRate returns this host's estimated fill rate in bytes a second.
func (r *Registry) fillRate() float64 {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.rate == 0 {
		return fillRate
	}
	return r.rate
}

// fillSample is the smallest fill, in bytes, that gives a meaningful rate.
const fillSample = 16 << 20

// noteFillRate updates the estimate from a finished fill.
func (r *Registry) noteFillRate(bytes uint64, took time.Duration) {
	if bytes < fillSample || took <= 0 {
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.rate = float64(bytes) / took.Seconds()
}

// stillFor returns a stall timeout: usual, unless Config.StillFor overrides it.
func (r *Registry) stillFor(usual time.Duration) time.Duration {
	if r.cfg.StillFor > 0 {
		return r.cfg.StillFor
	}
	return usual
}
