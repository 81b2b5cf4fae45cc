package session

import (
	"context"
	"errors"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"

	"drover/engine"
	"drover/engine/image"
	"drover/internal/errs"
	"drover/internal/linux/osfile"
	"drover/transfer"
	workerapi "drover/worker/api"
	"drover/worker/internal/files/mirror"
	"drover/worker/internal/host/pace"
	"drover/worker/internal/session/cutover"
)

// pagesBuffer is how many bytes CRIU may write ahead of the stream, so that they do not wait for each other on every
// run of pages.
const pagesBuffer = 4 << 20

// keptRounds is how many of the finished rounds are remembered.
const keptRounds = 64

// progressEvery is the interval between progress events within a round.
const progressEvery = 250 * time.Millisecond

// round sends the memory and files that changed since the previous round, while the tree runs.
func (s *source) round(ctx context.Context) error {
	load, shape := s.load(), s.shape()
	n, begun := s.progress().Round+1, time.Now()
	since, throttle := begun.Sub(s.lookedAt), s.looked
	s.lookedAt, s.looked = begun, s.progress().Throttle
	var stage atomic.Int32 // a roundStage
	reported := s.reporting(n, &stage)
	paced := time.Duration(0)
	keepToShare := func() error {
		waited, err := s.host.cfg.CPU.Wait(ctx)
		paced += waited + s.pacer.wait()
		return err
	}
	offering := time.Duration(0)
	stats, err := s.tracker.Round(ctx, func(sp image.Space, addr uint64, data []byte) error {
		defer func(since time.Time) { offering += time.Since(since) }(time.Now())
		if err := keepToShare(); err != nil {
			return err
		}
		return s.out.offer(sp, addr, data)
	})
	scanning := time.Since(begun) - offering
	var cost transfer.RoundReport
	var files cutover.Files
	if err == nil {
		stage.Store(int32(readingFiles))
		files, err = s.carry(ctx, mirror.PassOptions{})
	}
	if err == nil {
		err = s.out.drop(stats.Gone)
	}
	if err == nil {
		stage.Store(int32(draining))
		cost, err = s.out.EndRound(ctx)
	}
	if err == nil {
		err = keepToShare() // also paces a round that found nothing
	}
	reported()
	if err != nil {
		return errs.Wrap(err, "round %d of %s", n, s.req.Spec.Name)
	}
	if was := s.progress().Tracker; stats.Fallback != "" && (was != s.tracker.Name() || n == 1) {
		s.publish(stats.Fallback, func(st *workerapi.SessionState) { st.Progress.Tracker = s.tracker.Name() })
	}
	s.rounds = append(s.rounds, cutover.Round{Since: since, Throttle: throttle, Limit: s.progress().Limit, Paced: paced, Closing: s.priority == pace.Closing, Files: files, Round: workerapi.Round{
		N: n, Track: stats, PagesSent: cost.PagesSent, PagesFound: cost.PagesFound, WireBytes: cost.WireBytes, Took: time.Since(begun),
	}})
	last := &s.rounds[len(s.rounds)-1]
	last.Load, last.Trip, last.Scanning, last.Shape = load, cost.Trip, scanning, shape
	if len(s.rounds) > keptRounds { // a waiting source makes any number of rounds
		s.rounds = append([]cutover.Round(nil), s.rounds[1:]...)
	}
	now := s.out.Progress()
	s.publishProgress(func(p *workerapi.Progress) {
		p.Round, p.PagesSent, p.PagesFound, p.WireBytes, p.PagesLeft, p.TimeLeft = n, now.PagesSent, now.PagesFound, now.WireBytes, 0, 0
		p.PagesTotal = max(stats.Scanned, stats.Emitted)
		p.Rounds = p.Rounds[:0:0]
		for _, l := range s.rounds {
			p.Rounds = append(p.Rounds, l.Round)
		}
		costs := s.costs()
		expected := cutover.Predict(s.rounds, p.PagesTotal, costs)
		p.Expected = workerapi.Expected{Way: costs.Way, Own: expected.Own, Link: expected.Link}
		p.BlackoutGuess, p.DirtyRate, p.Rate = expected.Blackout, expected.DirtyRate, now.Rate
	})
	s.log.Debug("round", "round", n, "scanned", stats.Scanned, "emitted", stats.Emitted, "sent", cost.PagesSent, "wire_bytes", cost.WireBytes)
	return nil
}

// load measures other programs' load before a round. A closing round has no time for that, and takes the lower of the
// two readings before it.
func (s *source) load() float64 {
	if n := len(s.rounds); n >= 2 && s.priority == pace.Closing {
		return min(s.rounds[n-1].Load, s.rounds[n-2].Load)
	}
	return pace.Load(s.tree.Tree().Cgroup)
}

// finalRound reports the catch-up rounds and the pass in the freeze.
func (s *source) finalRound(frozenAt time.Time) {
	cost := s.out.FinalReport()
	s.publishProgress(func(p *workerapi.Progress) {
		final := workerapi.Round{Final: true, PagesSent: cost.PagesSent, PagesFound: cost.PagesFound, WireBytes: cost.WireBytes, Took: time.Since(frozenAt)}
		p.Rounds = slices.Clip(p.Rounds)
		for i, r := range append(s.caughtUp, final) {
			r.N = p.Round + 1 + i
			p.Rounds = append(p.Rounds, r)
			p.PagesSent, p.PagesFound, p.WireBytes = p.PagesSent+r.PagesSent, p.PagesFound+r.PagesFound, p.WireBytes+r.WireBytes
		}
		p.Round += len(s.caughtUp)
	})
}

// reporting publishes the progress of round n periodically until stop is called.
func (s *source) reporting(n int, stage *atomic.Int32) (stop func()) {
	before, ended, done := s.out.Progress(), make(chan struct{}), make(chan struct{})
	begun := time.Now()
	go func() {
		defer close(done)
		again := time.NewTicker(progressEvery)
		defer again.Stop()
		for {
			select {
			case <-again.C:
				s.report(n, roundSoFar{stage: roundStage(stage.Load()), before: before, now: s.out.Progress(), elapsed: time.Since(begun)})
			case <-ended:
				return
			}
		}
	}()
	return func() { close(ended); <-done }
}

// report publishes the progress of round n.
func (s *source) report(n int, r roundSoFar) {
	s.publishProgress(func(p *workerapi.Progress) {
		if p.PagesTotal == 0 && !s.cold() { // no round has counted them yet
			p.PagesTotal = uint64(max(s.req.Inventory.RSS, 0)) / image.PageSize
		}
		r.pages, r.limit = p.PagesTotal, p.Limit
		if made := len(p.Rounds); made > 0 {
			r.previous = p.Rounds[made-1].Took
		} else {
			r.files = s.req.Inventory.Dirty
		}
		p.Round, p.PagesSent, p.PagesFound, p.WireBytes, p.Rate = n, r.now.PagesSent, r.now.PagesFound, r.now.WireBytes, r.now.Rate
		p.PagesLeft, p.TimeLeft = r.left()
	})
}

// publishProgress changes the progress and publishes an event.
func (s *source) publishProgress(f func(*workerapi.Progress)) {
	s.mu.Lock()
	defer s.mu.Unlock()
	f(&s.diary.state.Progress)
	s.diary.writeProgress()
}

func (s *source) progress() workerapi.Progress {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.diary.state.Progress
}

// dump makes the final dump into the image directory. Unless the dump is lazy, CRIU's pages go straight into the
// stream. If it returns both a hold and an error, the tree is held but its image is incomplete.
func (s *source) dump(ctx context.Context) (engine.Hold, error) {
	dir, err := s.openImages()
	if err != nil {
		return nil, err
	}
	defer dir.Close()
	if s.lazy() {
		hold, err := s.dumpLazy(ctx, dir)
		if !errors.Is(err, engine.ErrNotLazy) {
			return hold, err
		}
		s.log.Warn("lazy dump refused; falling back to a full CRIU dump", "reason", err)
		s.whole = true
	}
	if err := s.meetRunning(ctx); err != nil {
		return nil, err
	}
	begun := time.Now()
	defer func() { s.spent("CRIU's dump of its memory", time.Since(begun)) }()
	ours, theirs, err := socketPair()
	if err != nil {
		return nil, err
	}
	defer theirs.Close()
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	served := make(chan error, 1)
	go func() {
		defer ours.Close()
		err := s.out.takeImage(ours)
		if err != nil {
			cancel(err) // CRIU would block writing pages that nobody reads
		}
		served <- err
	}()
	hold, err := s.tree.Process().Engine().Dump(ctx, engine.DumpRequest{
		Tree: s.tree.Tree(), Options: s.dumpOptions(), FinalState: s.final,
		Images: dir, Pages: theirs,
		AtFreeze: func(frozen context.Context) error { return s.atFreeze(ctx, frozen) },
	})
	if err != nil {
		cancel(err)
		ours.Close()
		s.out.cut() // do not wait for the stream to drain
		return nil, cause(err, <-served)
	}
	theirs.Close()
	if err := <-served; err != nil {
		back, undo := context.WithTimeout(context.WithoutCancel(ctx), actTimeout)
		defer undo()
		if stuck := hold.Abort(back); stuck != nil {
			return hold, errors.Join(err, stuck)
		}
		return nil, err
	}
	return hold, nil
}

// atFreeze fences the tree as soon as it is frozen, and sends its changes while CRIU writes the images. frozen is
// cancelled if the dump fails. atFreeze must then return at once, because the tree is running but stays fenced until it
// does. Sending continues under ctx.
func (s *source) atFreeze(ctx, frozen context.Context) error {
	s.setFrozen(time.Now())
	s.startDeadline()
	s.still = mirror.Still
	if err := s.sameTmpfs(); err != nil {
		return err
	}
	if s.lazy() && !s.inCompany {
		s.early = s.sendEarly(ctx)
	}
	if err := s.tree.Network().Fence(frozen); err != nil {
		return err
	}
	if err := s.meetFrozen(frozen); err != nil {
		return err
	}
	if s.allStill = time.Now(); s.lazy() && s.inCompany {
		s.early = s.sendEarly(ctx)
	}
	if err := s.checkStranded(); err != nil {
		return err
	}
	if err := s.meet(frozen, allClear); err != nil {
		return err
	}
	return s.early.wait(frozen)
}

// cause returns a failed dump's error, led by the stream's error if the stream failed first.
func cause(dump, stream error) error {
	if stream == nil || errors.Is(stream, os.ErrClosed) || errors.Is(stream, io.ErrUnexpectedEOF) || errors.Is(stream, context.Canceled) {
		return dump
	}
	return errors.Join(stream, dump)
}

func (s *source) openImages() (*os.File, error) {
	path := filepath.Join(s.dir, "dump")
	if err := os.RemoveAll(path); err != nil {
		return nil, errs.New(errs.Failed, "empty image directory: %w", err)
	}
	if err := os.MkdirAll(path, 0o700); err != nil {
		return nil, errs.New(errs.Failed, "make image directory: %w", err)
	}
	dir, err := os.Open(path)
	if err != nil {
		return nil, errs.New(errs.Failed, "open image directory: %w", err)
	}
	return dir, nil
}

// sendRest sends what remains after the dump: the last file changes, CRIU's images and, after a lazy dump, the memory.
func (s *source) sendRest(ctx context.Context) error {
	if err := s.meetDumped(ctx); err != nil {
		return err
	}
	still := s.snapshot().FrozenAt
	if s.inCompany {
		still = s.allStill
	}
	if _, err := s.carry(ctx, mirror.PassOptions{When: s.still, Last: true, Since: still}); err != nil {
		return errs.Wrap(err, "carry files")
	}
	path := filepath.Join(s.dir, "dump")
	entries, err := os.ReadDir(path)
	if err != nil {
		return errs.New(errs.Failed, "read images: %w", err)
	}
	for _, e := range entries {
		if !travels(e.Name()) {
			continue
		}
		f, err := osfile.OpenPlain(filepath.Join(path, e.Name()), os.O_RDONLY, 0)
		if err != nil {
			return errs.New(errs.Failed, "read image: %w", err)
		}
		err = s.out.imageFile(f)
		f.Close()
		if err != nil {
			return errs.Wrap(err, "send image %s", e.Name())
		}
	}
	if s.lazy() { // after the images, which the target needs to place shared memory
		return s.sendMemory(ctx)
	}
	return nil
}

// travels reports whether a file of the dump is sent as a file. Logs and statistics are not sent, and pages are sent as
// spaces.
func travels(name string) bool {
	pages := strings.HasPrefix(name, "pagemap-") || strings.HasPrefix(name, "pages-")
	return filepath.Ext(name) == ".img" && !pages
}

// socketPair returns two connected stream sockets, one for this process and one for CRIU.
func socketPair() (ours, theirs *os.File, err error) {
	fds, err := unix.Socketpair(unix.AF_UNIX, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return nil, nil, errs.New(errs.Failed, "make a socket for the pages: %w", err)
	}
	for _, fd := range fds { // a smaller buffer than asked for only costs time
		_ = unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_SNDBUFFORCE, pagesBuffer)
	}
	if err := unix.SetNonblock(fds[0], true); err != nil { // so that closing it ends a read
		unix.Close(fds[0])
		unix.Close(fds[1])
		return nil, nil, errs.New(errs.Failed, "make a socket for the pages: %w", err)
	}
	return os.NewFile(uintptr(fds[0]), "pages"), os.NewFile(uintptr(fds[1]), "criu-pages"), nil
}
