package workloads

import (
	"context"
	"errors"
	"io"
	"os"
	"path/filepath"
	"slices"
	"time"

	"drover/engine"
	"drover/engine/image"
	"drover/engine/track"
	"drover/internal/errs"
	"drover/internal/migration"
	"drover/internal/workload"
	"drover/worker/keeper"
	"drover/worker/mirror"
	"drover/worker/mounts"
	"drover/worker/points"
	"drover/worker/tmpfs"
	"drover/worker/tree"
)

// Tracking makes a tracker of a tree's memory, which may keep images in dir.
type Tracking func(ctx context.Context, name string, lent tree.SourceTree, dir string) (track.Tracker, error)

// taker takes one tree's restore points. It holds no lock between them; a migration first closes it through
// points.Guard.Pause.
type taker struct {
	h       *Host
	tree    *lent // as it was when the taker was made
	engine  engine.Engine
	tracker track.Tracker
	files   *mirror.Source
	memory  *points.Memory
	images  []string // the image names of the previous point
	// inMemory mirrors the tree's tmpfs mounts, which CRIU would otherwise archive during the freeze.
	inMemory *inMemory
	held     *spool
	torn     bool // a pass into held was cut short
	noEvents bool // large files are read whole when they change
	// nextSearch is when the tree's directories are searched for again.
	nextSearch time.Time
	// connections says that the point under way has the TCP connections.
	connections bool
}

// PointsOf returns a Taker for a workload's restore points.
func (h *Host) PointsOf(ctx context.Context, name string, tracking Tracking) (points.Taker, error) {
	e, err := h.known(name)
	if err != nil {
		return nil, errors.Join(err, points.ErrOver)
	}
	r := h.record(e)
	if err := r.mayChange("take a point of"); err != nil {
		return nil, err
	}
	switch r.State {
	case workload.Running:
	case workload.Stopped:
		return nil, errs.New(errs.Conflict, "workload %s is stopped: points are taken when it runs", name)
	default:
		return nil, errs.New(errs.Conflict, "workload %s is %s: %w", name, r.State, points.ErrOver)
	}
	if err := h.cfg.Fit(); err != nil {
		return nil, err
	}
	// No tracker can attach while the filler is still working on the tree.
	_ = (&reservation{h: h, e: e}).filled(ctx) // it fails if there is no filler
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	if err := h.pin(ctx, e); err != nil {
		return nil, err
	}
	if r, err = h.withFound(ctx, r); err != nil {
		return nil, err
	}
	l, err := h.lentOf(ctx, e, r)
	if err != nil {
		return nil, err
	}
	t := &taker{h: h, tree: l, engine: l.Engine(), files: mirror.NewSource(), memory: points.NewMemory(), inMemory: h.newInMemory(name)}
	if t.held, err = newSpool(); err != nil {
		t.Close()
		return nil, err
	}
	rounds := t.dir() + "-rounds"
	if err = os.MkdirAll(rounds, 0o700); err == nil {
		t.tracker, err = tracking(ctx, "", l, rounds)
	}
	if err != nil {
		t.Close()
		return nil, errs.New(errs.KindOf(err), "track the memory of workload %s: %w", name, err)
	}
	return t, nil
}

// dir returns the tmpfs directory for a restore point's images. The leading dot separates it from those of incoming
// trees, which are named after workloads.
func (t *taker) dir() string { return t.h.images(".point-" + t.tree.e.name) }

// Close detaches from the tree and frees the taker's resources.
func (t *taker) Close() {
	if t.tracker != nil {
		if err := t.tracker.Close(); err != nil {
			t.h.log.Warn("tracker not detached", "workload", t.tree.e.name, "error", err)
		}
	}
	t.files.Close()
	t.inMemory.close()
	if t.held != nil {
		t.held.file.Close()
	}
	_ = os.RemoveAll(t.dir() + "-rounds")
	_ = os.RemoveAll(t.dir())
}

// Rounds continue while they help. There are at least two, because the last one's pages are read again in the freeze.
const (
	leastRounds = 2
	mostRounds  = 5
	shortRound  = 100 * time.Millisecond
	fewPages    = 512
	// longRound is the round duration above which files without change events are scanned again. Each scan reads every
	// changed file in full, and the freeze does that anyway.
	longRound = time.Second
	// mostHeld is how many bytes the rounds buffer. The buffer is sent after the freeze, so that rounds need not wait
	// for the link.
	mostHeld = 256 << 20
)

// Take implements points.Taker.
func (t *taker) Take(ctx context.Context, out io.Writer, with *points.Party) (points.Taken, error) {
	t.held.reset()
	for least := leastRounds; ; least = 1 {
		if err := t.rounds(ctx, out, least); err != nil {
			return points.Taken{}, err
		}
		if again := with.Ready(ctx); !again {
			break
		}
	}
	taken, err := t.freezeSoon(ctx, with)
	if err != nil {
		return taken, err
	}
	if err := t.held.copyTo(out); err != nil {
		return taken, err
	}
	t.held.shrink()
	t.images, err = points.SendImages(out, t.dir(), t.images)
	if err == nil {
		err = t.trim(out)
	}
	if err == nil {
		err = t.hasAllFound(ctx)
	}
	return taken, errors.Join(err, os.RemoveAll(t.dir()))
}

// rounds makes at least least rounds, and continues while they help.
func (t *taker) rounds(ctx context.Context, out io.Writer, least int) error {
	for n, before := 1, mostPass; ; n++ {
		begun := time.Now()
		to := &spill{held: t.held, most: mostHeld, out: out}
		found, err := t.round(ctx, to)
		if err != nil {
			return err
		}
		mounted, err := t.mounts()
		if err == nil && (mounted || !t.noEvents || before > longRound) {
			err = t.carry(ctx, mirror.Look{}, to)
		}
		if err != nil {
			return err
		}
		took := time.Since(begun)
		// A round that has mostly read the pages of the one before is followed by a much shorter one.
		shrinks := found.Again > max(fewPages, 2*found.Emitted)
		if n == mostRounds || n >= least && !shrinks && (took < shortRound || took > before/2 && !to.spilled) {
			return nil
		}
		before = took
	}
}

// round sends what has changed in memory while the tree runs.
func (t *taker) round(ctx context.Context, out io.Writer) (found track.RoundStats, err error) {
	ctx, done := t.h.whileThawed(ctx, t.tree.e)
	defer done()
	if ctx.Err() != nil {
		return found, context.Cause(ctx)
	}
	if err := t.memory.Begin(out); err != nil {
		return found, err
	}
	if found, err = t.tracker.Round(ctx, t.memory.Put); err != nil {
		return found, err
	}
	return found, t.memory.End()
}

// mounts refreshes the list of the tree's tmpfs mounts and reports whether it changed.
func (t *taker) mounts() (changed bool, err error) {
	if t.tree.rec.Spec.Kind != workload.Run {
		return false, nil // an adopted tree's mounts are the host's
	}
	pids, _ := t.tree.group().Pids()
	here, err := tmpfs.Own(t.tree.rec.Pid, pids)
	if err != nil {
		return false, err
	}
	return t.inMemory.meet(here), nil
}

// carry sends what has changed in the tree's files.
func (t *taker) carry(ctx context.Context, look mirror.Look, out io.Writer) error {
	if !hasFiles(t.tree.rec.Spec) {
		return nil
	}
	look.Writers = mirror.FindWriters(look.When, t.inMemory.watched(), func() []int {
		pids, _ := t.tree.group().Pids() // a tree without a cgroup has ended
		return pids
	})
	all, err := t.h.carriedFiles(t.tree.rec)
	if err == nil {
		var own []mirror.Volume
		own, err = t.inMemory.volumes(look.Last)
		all = append(all, own...)
	}
	defer closeAll(all)
	if err != nil {
		return err
	}
	found, err := t.files.Pass(ctx, all, look, out)
	if found.Scanned != nil {
		t.h.log.Info("every pass looks at all files of a volume", "workload", t.tree.e.name, "why", found.Scanned)
	}
	if found.NoEvents != nil {
		t.noEvents = true
		t.h.log.Info("large files are read whole when they change", "workload", t.tree.e.name, "why", found.NoEvents)
	}
	return err
}

// freeze pauses the tree while the changes since the last round are spooled and CRIU dumps the remaining state.
func (t *taker) freeze(ctx context.Context, with *points.Party) (taken points.Taken, err error) {
	e := t.tree.e
	done, err := e.take(ctx)
	if err != nil {
		return taken, err
	}
	defer done()
	r, err := t.same(ctx)
	if err != nil {
		return taken, err
	}
	if err := os.RemoveAll(t.dir()); err != nil {
		return taken, err
	}
	dir, err := takeCheckpointDir(t.dir())
	if err != nil {
		return taken, err
	}
	defer dir.Close()
	options, err := t.h.dumpOptions(ctx, r)
	if err != nil {
		with.Fail(err)
		return taken, err
	}
	resume, err := t.pauseInput(&taken)
	if err != nil {
		return taken, err
	}
	defer func() { err = resume(err) }()
	hold, m, err := t.dump(ctx, r, dir, options, &taken.Time, with)
	if err == nil {
		err = t.rest(ctx, taken.Time)
	}
	if err == nil {
		taken.Time = with.Instant(ctx, taken.Time)
	}
	var stats engine.Stats
	if err == nil {
		stats, err = commit(ctx, hold)
	}
	if err == nil {
		err = t.h.client(e.name).Forget(ctx)
	}
	if err != nil {
		with.Fail(err) // other trees may be paused, waiting for this one
		return taken, errors.Join(err, t.h.resumeAfterCheckpoint(context.WithoutCancel(ctx), e, func(bool) {}))
	}
	taken.Pause = stats.Frozen
	m.Memory = t.memory.Parts()
	_, _, err = seal(ctx, dir, m)
	return taken, err
}

// same returns the current record. It fails unless the taker's original tree is still running.
func (t *taker) same(ctx context.Context) (record, error) {
	r, err := t.h.mayDump(ctx, t.tree.e)
	if err == nil {
		err = r.mayChange("take a point of")
	}
	if err == nil && (r.State != workload.Running || r.Pid != t.tree.rec.Pid || r.Birth != t.tree.rec.Birth) {
		err = errs.New(errs.Conflict, "workload %s is %s, or has another tree by now", r.Spec.Name, r.State)
	}
	if err == nil {
		err = r.addFound(t.tree.rec.Spec.Found())
	}
	return r, err
}

// dump writes the images and returns while the tree is held. What has changed in its memory and files since the last
// round is copied meanwhile.
func (t *taker) dump(ctx context.Context, r record, dir *checkpointDir, options engine.Options, frozen *time.Time, with *points.Party) (engine.Hold, manifest, error) {
	m := manifest{Format: 2, Point: true, Spec: r.Spec, Epoch: r.Epoch, Final: migration.Running, Made: time.Now().UTC(), KeepStopped: r.KeepStopped}
	m.Engine = t.h.cfg.features(ctx).Version
	if hasFiles(r.Spec) {
		m.Copies = t.h.copiesOf(r)
	}
	options.External = merge(options.External, t.inMemory.external())
	m.Options = options
	m.InMemory = t.inMemory.list()
	m.Options.ClosedTCP = true                                          // the connections move on, so no later restore could resume them
	options.ClosedTCP, options.QuietTCP = !t.connections, t.connections // only Host.Resume restores connections
	pids, err := t.tree.group().Pids()
	if err != nil {
		return nil, m, err
	}
	m.KeepStopped = stoppedIn(pids)
	hold, err := t.engine.Dump(ctx, engine.DumpRequest{
		Tree: r.tree(), Options: options, FinalState: migration.Running, Images: dir.file, Lazy: true, LazyShared: true,
		AtFreeze: func(context.Context) error { // finish copying even if the dump fails: see freezeSoon
			*frozen = time.Now()
			with.Still()
			if changed, err := t.mounts(); changed || err != nil {
				return errors.Join(err, errs.New(errs.Failed, "the tree has mounted or unmounted a tmpfs just now: %w", engine.ErrMoment))
			}
			err := t.changed(ctx)
			if err == nil {
				err = t.carry(ctx, mirror.Look{When: mirror.Still, Since: *frozen}, t.held)
			}
			t.torn = err != nil
			return err
		},
	})
	if err == nil {
		m.noteNetwork(dir.file)
		err = t.keepsNames(r)
	}
	return hold, m, err
}

// keepsNames rejects a point that could not be restored: a file is open under a deleted name, and CRIU's temporary link
// to it is outside every volume.
func (t *taker) keepsNames(r record) error {
	named, err := image.LinkRemaps(t.dir())
	if err != nil {
		return err
	}
	copied := []string{keeper.OutputInside}
	for _, v := range r.Spec.Volumes {
		copied = append(copied, v.Inside)
	}
	for _, m := range t.inMemory.all {
		if m.dir != nil {
			copied = append(copied, m.Inside)
		}
	}
	for _, path := range named {
		if !slices.ContainsFunc(copied, func(dir string) bool { return mounts.Below(dir, path) }) {
			return errs.New(errs.Refused, "it has a file open in %s whose name is gone, and which is in no volume: no other host has it", filepath.Dir(path)).
				WithNext("give the workload a volume there")
		}
	}
	return nil
}

// changed copies the memory that the tree has changed since the last round, as far as the tracker can say.
func (t *taker) changed(ctx context.Context) error {
	t.held.changes = nil
	exact, ok := track.AsExact(t.tracker)
	if !ok {
		return nil
	}
	var err error
	if t.held.changes, err = exact.Changed(ctx); err != nil {
		t.h.log.Warn("the tracker does not know what changed: all pages are read", "tracker", t.tracker.Name(), "error", err)
		return nil
	}
	if err := t.memory.Begin(t.held); err != nil {
		return err
	}
	if err := t.held.changes.HandOver(ctx, t.memory.Put); err != nil {
		return err
	}
	return t.memory.End()
}

// rest copies what had to wait for CRIU's dump: the remaining memory, and CRIU's own changes to the files.
func (t *taker) rest(ctx context.Context, frozen time.Time) error {
	if err := t.carry(ctx, mirror.Look{When: mirror.Again, Last: true, Since: frozen}, t.held); err != nil {
		return err
	}
	still, err := track.OpenStill(t.tree.rec.tree())
	if err != nil {
		return err
	}
	defer still.Close()
	if err := t.memory.Begin(t.held); err != nil {
		return err
	}
	buf := make([]byte, 256*image.PageSize)
	if err := t.eachLazy(func(s image.Space, e image.Entry) error {
		return t.held.changes.Split(s, e.Addr, e.End(), func(start, end uint64, same bool) error {
			for addr := start; addr < end && !same; {
				b := buf[:min(uint64(len(buf)), end-addr)]
				if err := still.Read(s, addr, b); err != nil {
					return err
				}
				if err := t.memory.Put(s, addr, b); err != nil {
					return err
				}
				addr += uint64(len(b))
			}
			return nil
		})
	}); err != nil {
		return err
	}
	return t.memory.End()
}

// eachLazy calls f with every range of pages that the images do not have.
func (t *taker) eachLazy(f func(s image.Space, e image.Entry) error) error {
	return t.each(func(s image.Space, e image.Entry) error {
		if e.Flags&image.PEPresent != 0 || e.Flags&image.PELazy == 0 {
			return nil
		}
		return f(s, e)
	})
}

// each calls f with every range of pages that the tree has.
func (t *taker) each(f func(s image.Space, e image.Entry) error) error {
	spaces, err := image.Spaces(t.dir())
	if err != nil {
		return err
	}
	for _, s := range spaces {
		_, entries, err := image.ReadPagemap(t.dir(), s)
		if err != nil {
			return err
		}
		for _, e := range entries {
			if err := f(s, e); err != nil {
				return err
			}
		}
	}
	return nil
}

// trim drops from the copies the memory that the tree no longer has. Pages that CRIU dumped itself, such as locked
// memory, are kept, because the next dump may omit them.
func (t *taker) trim(out io.Writer) error {
	has := map[image.Space][]image.Entry{}
	if err := t.each(func(s image.Space, e image.Entry) error { has[s] = append(has[s], e); return nil }); err != nil {
		return err
	}
	if err := t.memory.Begin(out); err != nil {
		return err
	}
	if err := t.memory.Trim(has); err != nil {
		return err
	}
	return t.memory.End()
}
