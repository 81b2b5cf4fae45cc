package snapshot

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
	"drover/internal/model/migration"
	workerapi "drover/worker/api"
	"drover/worker/driver/shm"
	"drover/worker/files"
	"drover/worker/host/mounts"
	"drover/worker/keeper"
	"drover/worker/points"
	"drover/worker/records"
)

// Points captures a tree again and again, as a stream of changes for the hosts that keep its restore points.
type Points struct {
	capture
	Images string // the directory of each point's images, on a tmpfs
	sent   points.ImageSender

	hasConnections bool // the last Dump has the state of the TCP connections
	warnedOfFull   bool // the log says that CRIU dumps all memory
}

// NewPoints takes ownership of the tree's tracker. thawed limits a context to the time in which the tree can be
// tracked.
func NewPoints(s Subject, tracker track.Tracker, thawed func(context.Context) (context.Context, func())) (*Points, error) {
	// The leading dot separates the directory from those of incoming trees, which are named after workloads.
	p := &Points{capture: newCapture(s), Images: s.Host.Images(".point-" + s.Record.Spec.Name)}
	p.tracked = &trackedMemory{tracker: tracker, thawed: thawed, sent: points.NewMemory(), log: s.Host.Log}
	var err error
	if p.held, err = newSpool(); err != nil {
		p.Close()
		return nil, err
	}
	return p, nil
}

// Close detaches from the tree and frees all resources.
func (p *Points) Close() {
	if err := p.tracked.tracker.Close(); err != nil {
		p.Host.Log.Warn("tracker not detached", "workload", p.Record.Spec.Name, "error", err)
	}
	p.sender.Close()
	p.whole.programs.Close()
	if p.held != nil {
		p.held.file.Close()
	}
	_ = os.RemoveAll(p.Images)
}

// First reports whether no point has been sent yet.
func (p *Points) First() bool { return !p.sent.HasSent() }

// Begin makes the rounds of a point, until ready no longer asks for more.
func (p *Points) Begin(ctx context.Context, out io.Writer, ready func(context.Context) (again bool)) error {
	if err := p.askManager(ctx); err != nil {
		return err
	}
	if err := p.sortLocal(ctx); err != nil {
		return err
	}
	p.held.reset()
	p.tracked.stops, p.tracked.stopped = 0, 0
	for least := leastRounds; ; least = 1 {
		if err := p.rounds(ctx, out, least); err != nil || !ready(ctx) {
			return err
		}
	}
}

// Stops returns how often the tracker has held up a process since Begin, and for how long in all.
func (p *Points) Stops() (int, time.Duration) { return p.tracked.stops, p.tracked.stopped }

// NewDir returns an empty directory for the next Dump. The caller closes it.
func (p *Points) NewDir() (*Dir, error) {
	if err := os.RemoveAll(p.Images); err != nil {
		return nil, err
	}
	return NewDir(p.Images)
}

// Dump completes a point except for its seal, and returns while the tree is held. After an error the tree may be held too.
// r is the current record. connections says that the point has the TCP connections, whose traffic the caller has paused.
func (p *Points) Dump(
	ctx context.Context, r records.Record, dir *Dir, options engine.Options, connections bool, frozen func(at time.Time),
) (engine.Hold, Manifest, error) {
	m := p.describe(r, options, migration.Running)
	req := engine.DumpRequest{Tree: r.Tree(), Options: m.Options, FinalState: migration.Running, Images: dir.File, Lazy: true, LazyShared: true}
	req.Options.ClosedTCP, req.Options.QuietTCP = !connections, connections
	req.Options.CarryConnections, p.hasConnections = !p.Host.CRIUConnections, connections
	req.Options.CarryTasks = req.Options.CarryConnections && !p.Host.CRIUTasks
	m.Point = true
	m.Options.ClosedTCP = true // the connections move on, so only a special restore resumes them
	hold, err := p.dump(ctx, req, frozen)
	if errors.Is(err, engine.ErrNotLazy) { // the tree is untouched
		if !p.warnedOfFull {
			p.Host.Log.Warn("lazy dump refused; CRIU reads all memory for each restore point", "workload", r.Spec.Name, "reason", err)
		}
		p.warnedOfFull = true
		hold, err = p.dumpFull(ctx, req, frozen)
	}
	if p.filesOnly {
		return hold, m, err
	}
	if err == nil {
		err = p.keepsNames(r, m)
	}
	if err == nil {
		err = p.tracked.rest(r.Tree(), p.Images, p.held)
	}
	return hold, m, err
}

// Send seals a point whose tree has been released, writes the rest of it to out, and removes its images here.
func (p *Points) Send(ctx context.Context, m *Manifest, out io.Writer) error {
	dir, err := openDir(p.Images)
	if err != nil {
		return err
	}
	defer dir.Close()
	if err := errors.Join(image.ExpandCarried(p.Images, p.hasConnections), image.ExpandClones(p.Images)); err != nil {
		return err
	}
	if p.whole.setup.IsOfProject() { // it has to carry any service that has ended before the freeze
		p.whole.askAgain = time.Time{}
		if err := p.askManager(ctx); err != nil {
			return err
		}
	}
	if err := p.complete(ctx, dir, m, out); err != nil {
		return err
	}
	m.Memory = p.tracked.sent.Parts()
	if !p.filesOnly {
		kinds, _ := image.Kinds(p.Images) // its trial fails if they cannot be read, and its files are still of use
		m.Contents.Shape = workerapi.ShapeOf(kinds)
	}
	if _, _, err := Seal(ctx, dir, *m); err != nil {
		return err
	}
	if err := p.held.copyTo(out); err != nil {
		return err
	}
	p.held.shrink()
	if err = p.sent.Send(out, p.Images); err == nil {
		err = p.tracked.trim(p.Images, out)
	}
	return errors.Join(err, os.RemoveAll(p.Images))
}

// keepsNames rejects a point that could not be restored: a file is open under a deleted name, and CRIU's temporary link
// to it is outside every volume.
func (p *Points) keepsNames(r records.Record, m Manifest) error {
	named, err := image.LinkRemaps(p.Images)
	if err != nil {
		return err
	}
	copied := []string{keeper.OutputInside}
	for _, v := range r.Spec.Volumes {
		copied = append(copied, v.Inside)
	}
	for _, t := range p.sender.Tmpfs() {
		copied = append(copied, t.Inside)
	}
	if slices.ContainsFunc(m.Copies, func(c fileCopy) bool { return c.Volume == files.HostShm }) {
		copied = append(copied, shm.Dir)
	}
	for _, path := range named {
		if !slices.ContainsFunc(copied, func(dir string) bool { return mounts.Below(dir, path) }) {
			return errs.New(errs.Refused, "it has a file open in %s whose name is gone, and which is in no volume: no other host has it", filepath.Dir(path)).
				WithNext("give the service a volume there")
		}
	}
	return nil
}
