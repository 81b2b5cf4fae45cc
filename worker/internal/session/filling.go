package session

import (
	"context"
	"os"
	"time"

	"golang.org/x/sys/unix"

	"drover/engine/lazy"
	"drover/internal/errs"
	"drover/internal/linux/osfile"
	"drover/internal/wait"
	"drover/transfer"
	workerapi "drover/worker/api"
	"drover/worker/internal/tree"
	"drover/worker/session/rules"
)

// memory maps an incoming tree's private pages to their offsets in the store. The filler copies them from there into
// the restored tree.
type memory struct {
	index lazy.Index
	file  *os.File // the index, once it is complete
	pages uint64
	eager bool   // fill everything before the release
	letGo func() // detaches from the filler
}

// beginFill starts the filler ahead of the freeze. It returns nil if this host cannot use one; memory then goes through
// CRIU's images.
func (t *target) beginFill(ctx context.Context, store *transfer.Store) (*memory, error) {
	switch err := t.reservation.Filler().Fills(ctx); {
	case errs.KindOf(err) == errs.Unavailable:
		t.log.Info("cannot use a filler; restoring memory from CRIU's image files", "reason", err)
		return nil, nil
	case err != nil:
		return nil, err
	}
	file, err := osfile.InMemory("drover-index")
	if err != nil {
		return nil, errs.New(errs.Failed, "make a file for the memory's index: %w", err)
	}
	m := &memory{index: lazy.Index{}, file: file}
	soon := time.Duration(float64(t.req.Inventory.RSS)/t.host.fillRate()*float64(time.Second)) <= fillSoon
	m.eager = t.req.Options.Fill == workerapi.FillHeld || t.req.Options.Fill == "" && soon && t.lean == nil
	files := lazy.Files{Index: m.file}
	pages, spilled := store.Files()
	if files.Pages = pages; spilled != nil {
		files.Spilled, files.Seals = spilled.Files()
	}
	if m.letGo, err = t.reservation.Filler().Fill(ctx, files, m.eager); err != nil {
		m.file.Close()
		return nil, errs.New(errs.KindOf(err), "prepare to fill in the memory: %w", err)
	}
	return m, nil
}

// close detaches from the filler, which keeps running if the restore has started.
func (m *memory) close() {
	if m != nil {
		m.letGo()
		m.file.Close()
	}
}

// add indexes pages that stay in the store. Within a process, addresses must rise from call to call.
func (m *memory) add(pid, addr uint64, c transfer.Content) {
	at, ok := c.Offset()
	if !ok {
		at = lazy.Zeros
	}
	m.pages += uint64(c.Pages())
	m.index.Add(pid, lazy.Extent{Addr: addr, Pages: uint64(c.Pages()), Offset: at})
}

// seal writes the index for the filler.
func (m *memory) seal() error {
	err := lazy.WriteIndex(m.file, m.index)
	return errs.WrapAs(errs.Failed, err, "write the memory's index")
}

// Intervals for polling the filler while the tree is held and while it runs.
const (
	lookHeld    = time.Millisecond
	lookRunning = 50 * time.Millisecond
)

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

func (r *Registry) stillFor(usual time.Duration) time.Duration {
	if r.cfg.StillFor > 0 {
		return r.cfg.StillFor
	}
	return usual
}

// awaitFill waits until the held tree's memory allows a release: all of it is in place, or the filler has confirmed
// that it has every page.
func (t *target) awaitFill(ctx context.Context, m *memory) (filled bool, err error) {
	begun := time.Now()
	for {
		f, err := t.lookFilling()
		switch {
		case err != nil && fillerGone(err):
			return false, errs.New(errs.KindOf(err), "fill the memory of %s on %s: %w", t.req.Spec.Name, t.host.cfg.Host, err)
		case f.Over:
			t.log.Info("memory filled in", "bytes", f.All, "waited", time.Since(begun))
			t.host.noteFillRate(f.All, f.Took)
			return true, nil
		case f.All > 0 && !m.eager:
			return false, nil
		}
		if !wait.Sleep(ctx, lookHeld) {
			return false, ctx.Err()
		}
	}
}

// lookFilling reads the filler's progress and saves it for the session's state. After an error the previous value
// stays.
func (t *target) lookFilling() (tree.Filling, error) {
	f, err := t.reservation.Filler().Filling()
	if err != nil {
		return f, err
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.filling = f
	return f, nil
}

// inPlace returns the bytes filled in at the last poll.
func (t *target) inPlace() int64 {
	t.mu.Lock()
	defer t.mu.Unlock()
	return int64(t.filling.Done)
}

// fillerGone reports whether an error from Filling is permanent.
func fillerGone(err error) bool {
	return errs.KindOf(err) == errs.Failed || errs.KindOf(err) == errs.NotFound
}

// watchFilling polls the filler of a held or running tree until it finishes. If the filler fails before the verdict,
// the session fails. If it fails later, the tree is killed, so that the still-held source can be reclaimed.
//
// A stalled filler counts as failed. Otherwise the tree and the source would both wait for it forever.
func (t *target) watchFilling(ctx context.Context) {
	var still tree.Stillness
	for {
		f, err := t.lookFilling()
		if lasts := still.LookAt(f, time.Now()); err == nil && !f.Over && lasts >= t.host.stillFor(tree.StillFor) {
			err = errs.New(errs.Failed, "the filler stands still: no page filled in %s, after %d of %d MiB", lasts.Round(time.Second), f.Done>>20, f.All>>20)
		}
		switch {
		case err != nil && fillerGone(err):
			if t.killUnfilled(ctx, err) {
				return
			}
		case err != nil:
			t.log.Warn("cannot read the filler's progress", "error", err)
		case f.Over:
			t.host.noteFillRate(f.All, f.Took)
			t.host.memory.Release(t.req.Migration)
			t.publish("memory filled in", func(*workerapi.SessionState) {})
			return
		default:
			t.mu.Lock()
			t.refreshLocked(&t.diary.state.SessionState)
			t.diary.writeProgress()
			t.mu.Unlock()
		}
		if !wait.Sleep(ctx, lookRunning) {
			return
		}
	}
}

// killUnfilled calls killIncomplete for a tree whose memory cannot be filled in.
func (t *target) killUnfilled(ctx context.Context, why error) (over bool) {
	return t.killIncomplete(ctx, errs.New(errs.Failed, "fill the memory of %s on %s: %w", t.req.Spec.Name, t.host.cfg.Host, why))
}

// killIncomplete ends a tree that lacks memory or files on this host, and reports whether that is done. Until the tree
// is dead the session keeps reporting it as being filled, so that the source is not ended.
func (t *target) killIncomplete(ctx context.Context, why error) (over bool) {
	ctx, free, err := t.beginAction(ctx)
	if err != nil {
		return true
	}
	defer free()
	program := t.onFailure(errs.New(errs.Failed, "%w", why).WithNext("migrate again, or to another host"), func(st *rules.Session) (p rules.Program) {
		p, over = st.Unfilled()
		return p
	})
	if t.state().Step != workerapi.StepReleased || len(program) == 0 {
		t.tryAll(ctx, program)
		return over
	}
	if alive, _, _ := t.reservation.Alive(); !alive { // probation sees that too; the keeper may be gone
		return true
	}
	t.log.Error("killing the tree: its memory or files are incomplete", "error", why)
	if _, err := t.run(ctx, program); err != nil {
		t.log.Error("cannot kill the tree", "error", err)
		return false
	}
	t.recordExit(nil, int(unix.SIGKILL))
	return over
}
