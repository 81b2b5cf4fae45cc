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
	"drover/worker/barrier"
	"drover/worker/capture"
	"drover/worker/driver/shm"
	"drover/worker/files"
	"drover/worker/host/mounts"
	"drover/worker/keeper"
	"drover/worker/points"
	"drover/worker/records"
)

// Points captures a tree again and again, as a stream of changes for the hosts that keep its restore points.
type Points struct {
	saver
	With   *barrier.Party // keeps the dump in step with those of other trees; nil if it is captured alone
	Images string         // the directory of each point's images, on a tmpfs

	sink   *pointSink
	sent   points.ImageSender
	thawed func(context.Context) (context.Context, func())

	stops   int // by the tracker, in the rounds of the current point
	stopped time.Duration

	noEvents       bool // large files are read whole when they change
	hasConnections bool // the last Dump has the state of the TCP connections
}

// NewPoints takes ownership of the tree's tracker. thawed limits a context to the time in which the tree can be
// tracked.
func NewPoints(s Subject, tracker track.Tracker, thawed func(context.Context) (context.Context, func())) (*Points, error) {
	p := &Points{saver: saver{Subject: s}, thawed: thawed, sink: &pointSink{memory: points.NewMemory()}}
	// The leading dot separates the directory from those of incoming trees, which are named after workloads.
	p.Images = s.Host.Images(".point-" + s.Record.Spec.Name)
	subject := p.captureSubject()
	subject.Tracker = tracker
	subject.OpenMemory = s.Host.Keeper(s.Record.Spec.Name).OpenMemory
	if s.Record.Spec.Traits().OwnTmpfs {
		subject.Tmpfs = func() ([]files.OpenedTmpfs, error) { return s.Driver.Inspector.Tmpfs(s.Record, engine.Options{}) }
	}
	p.Capture = capture.New(subject, p.sink)
	var err error
	if p.sink.held, err = newSpool(); err != nil {
		p.Close()
		return nil, err
	}
	return p, nil
}

// Close detaches from the tree and frees all resources.
func (p *Points) Close() {
	if err := p.Capture.Tracker.Close(); err != nil {
		p.Host.Log.Warn("tracker not detached", "workload", p.Record.Spec.Name, "error", err)
	}
	p.close()
	if p.sink.held != nil {
		p.sink.held.file.Close()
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
	p.sink.held.reset()
	p.stops = 0
	p.stopped = 0
	for least := minRounds; ; least = 1 {
		err := p.Capture.Rounds(ctx, &pointRounds{rounds: rounds{least: least}, points: p, link: out})
		if err != nil || !ready(ctx) {
			return err
		}
	}
}

// pointRounds is the capture.Schedule of a restore point.
type pointRounds struct {
	rounds
	points *Points
	link   io.Writer // to the hosts that keep the point
	spill  *spill    // of the round that is under way
}

// maxHeld is how many bytes the rounds buffer. The buffer is sent after the freeze, so that rounds need not wait for the link.
const maxHeld = 256 << 20

func (s *pointRounds) BeforeRound(context.Context) (capture.RoundOptions, error) {
	p := s.points
	s.spill = &spill{held: p.sink.held, limit: maxHeld, out: s.link}
	p.sink.out = s.spill
	return capture.RoundOptions{Tracker: whileThawed{p.Capture.Tracker, p.thawed}, Files: s.files(p.noEvents)}, nil
}

func (s *pointRounds) AfterRound(_ context.Context, r capture.Round) (again bool, _ error) {
	p := s.points
	p.stops += r.Memory.Stops
	p.stopped += r.Memory.AllStopped
	p.noEvents = p.noEvents || r.Files.NoEvents != nil
	return s.add(r, s.spill.spilled), nil
}

// whileThawed is a tracker whose rounds end when the tree can no longer be tracked.
type whileThawed struct {
	track.Tracker
	limit func(context.Context) (context.Context, func())
}

func (t whileThawed) Round(ctx context.Context, emit func(image.Space, uint64, []byte) error) (track.RoundStats, error) {
	ctx, done := t.limit(ctx)
	defer done()
	if ctx.Err() != nil {
		return track.RoundStats{}, context.Cause(ctx)
	}
	return t.Tracker.Round(ctx, emit)
}

// Stops returns how often the tracker has held up a process since Begin, and for how long in all.
func (p *Points) Stops() (int, time.Duration) { return p.stops, p.stopped }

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
	d := capture.Dump{
		Options: m.Options, FinalState: migration.Running, Images: dir.File,
		Lazy: true, Full: &capture.FullDump{Pages: &lazyImages{dir: p.Images}},
	}
	d.Options.ClosedTCP = !connections
	d.Options.QuietTCP = connections
	d.Options.CarryConnections = !p.Host.CRIUConnections
	d.Options.CarryTasks = d.Options.CarryConnections && !p.Host.CRIUTasks
	p.hasConnections = connections
	m.Point = true
	m.Options.ClosedTCP = true // the connections move on, so only a special restore resumes them

	p.sink.out = p.sink.held // a frozen tree never waits for the link
	hold, err := p.dump(ctx, d, p.With, frozen)
	if p.filesOnly {
		return hold, m, err
	}
	if err == nil {
		err = p.keepsNames(r, m)
	}
	if err == nil {
		err = p.Capture.RestOfMemory(ctx, p.Images)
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
	m.Memory = p.sink.memory.Parts()
	if !p.filesOnly {
		kinds, _ := image.Kinds(p.Images) // its trial fails if they cannot be read, and its files are still of use
		m.Contents.Shape = workerapi.ShapeOf(kinds)
	}
	if _, _, err := Seal(ctx, dir, *m); err != nil {
		return err
	}
	if err := p.sink.held.copyTo(out); err != nil {
		return err
	}
	p.sink.held.shrink()
	if err = p.sent.Send(out, p.Images); err == nil {
		err = p.sink.trim(p.Images, out)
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
	for _, t := range p.Capture.Mounts() {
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
