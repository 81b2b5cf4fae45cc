package session

import (
	"context"
	"errors"
	"io"
	"os"
	"path/filepath"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"drover/engine"
	"drover/engine/image"
	"drover/internal/errs"
	"drover/transfer"
	workerapi "drover/worker/api"
	"drover/worker/mirror"
	"drover/worker/pace"
	"drover/worker/session/cutover"
)

// pagesBuffer is how many bytes CRIU may be ahead of the stream: enough that neither waits for the other at every run.
const pagesBuffer = 4 << 20

// keptRounds is how many of the finished rounds are remembered.
const keptRounds = 64

// progressEvery is how often a round's progress is an event.
const progressEvery = 250 * time.Millisecond

// round makes one round: what changed since the last goes to the target, files included, with the tree running.
func (s *source) round(ctx context.Context) error {
	load := s.load()
	n, begun := s.progress().Round+1, time.Now()
	since, throttle := begun.Sub(s.lookedAt), s.looked
	s.lookedAt, s.looked = begun, s.progress().Throttle
	reported := s.reporting(n)
	paced := time.Duration(0)
	keepToShare := func() error {
		waited, err := s.host.cfg.CPU.Wait(ctx)
		paced += waited + s.pacer.wait()
		return err
	}
	stats, err := s.tracker.Round(ctx, func(sp image.Space, addr uint64, data []byte) error {
		if err := keepToShare(); err != nil {
			return err
		}
		return s.out.offer(sp, addr, data)
	})
	var cost transfer.RoundReport
	var files cutover.Files
	if err == nil {
		files, err = s.carry(ctx, mirror.Look{})
	}
	if err == nil {
		err = s.out.drop(stats.Gone)
	}
	if err == nil {
		cost, err = s.out.EndRound(ctx)
	}
	if err == nil {
		err = keepToShare() // a round that only looks sends nothing
	}
	reported()
	if err != nil {
		return errs.New(errs.KindOf(err), "round %d of %s: %w", n, s.req.Spec.Name, err)
	}
	if was := s.progress().Tracker; stats.Fallback != "" && (was != s.tracker.Name() || n == 1) {
		s.publish(stats.Fallback, func(st *workerapi.SessionState) { st.Progress.Tracker = s.tracker.Name() })
	}
	s.rounds = append(s.rounds, cutover.Round{Since: since, Throttle: throttle, Limit: s.progress().Limit, Paced: paced, Closing: s.stance == pace.Closing, Files: files, Round: workerapi.Round{
		N: n, Track: stats, PagesSent: cost.PagesSent, PagesFound: cost.PagesFound, WireBytes: cost.WireBytes, Took: time.Since(begun),
	}})
	last := &s.rounds[len(s.rounds)-1]
	last.Load, last.Trip = load, cost.Trip
	if len(s.rounds) > keptRounds { // rounds go on for as long as the source waits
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
	if n := len(s.rounds); n >= 2 && s.stance == pace.Closing {
		return min(s.rounds[n-1].Load, s.rounds[n-2].Load)
	}
	return pace.Load(s.lent.Tree().Cgroup)
}

// finalRound reports the pass in the freeze.
func (s *source) finalRound(frozenAt time.Time) {
	cost := s.out.FinalReport()
	s.publishProgress(func(p *workerapi.Progress) {
		p.Rounds = append(p.Rounds[:len(p.Rounds):len(p.Rounds)], workerapi.Round{
			N: p.Round + 1, Final: true, PagesSent: cost.PagesSent, PagesFound: cost.PagesFound, WireBytes: cost.WireBytes, Took: time.Since(frozenAt),
		})
		p.PagesSent, p.PagesFound, p.WireBytes = p.PagesSent+cost.PagesSent, p.PagesFound+cost.PagesFound, p.WireBytes+cost.WireBytes
	})
}

// reporting reports round n now and then, until the function that it returns is called.
func (s *source) reporting(n int) (stop func()) {
	before, ended, done := s.out.Progress(), make(chan struct{}), make(chan struct{})
	go func() {
		defer close(done)
		again := time.NewTicker(progressEvery)
		defer again.Stop()
		for {
			select {
			case <-again.C:
				s.report(n, before)
			case <-ended:
				return
			}
		}
	}()
	return func() { close(ended); <-done }
}

// report tells how far round n is; before is where the stream stood when it began.
func (s *source) report(n int, before transfer.Progress) {
	now := s.out.Progress()
	looked := now.PagesOffered - before.PagesOffered
	s.publishProgress(func(p *workerapi.Progress) {
		if p.PagesTotal == 0 { // no round has counted them yet
			p.PagesTotal = uint64(max(s.req.Inventory.RSS, 0)) / image.PageSize
		}
		p.Round, p.PagesSent, p.PagesFound, p.WireBytes, p.Rate = n, now.PagesSent, now.PagesFound, now.WireBytes, now.Rate
		p.PagesLeft = p.PagesTotal - min(p.PagesTotal, looked)
		if now.Rate > 0 {
			p.TimeLeft = time.Duration(float64(p.PagesLeft*image.PageSize) / now.Rate * float64(time.Second))
		}
	})
}

// tell changes the progress and makes it an event.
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

// dump makes the final dump: all that is not memory into the images directory, the memory straight into the stream while
// CRIU still reads. With an error and a hold, the tree is held although its image is not whole.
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
		s.log.Warn("the memory goes through CRIU after all", "reason", err)
		s.whole = true
	}
	begun := time.Now()
	defer func() { s.spent("its memory, which goes through CRIU", time.Since(begun)) }()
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
		err := s.out.takeImage(ours, s.tracker.Parent() != "")
		if err != nil {
			cancel(err) // a dump whose pages nobody takes would hang in its write
		}
		served <- err
	}()
	hold, err := s.lent.Engine().Dump(ctx, engine.DumpRequest{
		Tree: s.lent.Tree(), Options: s.lent.Options(), FinalState: s.final,
		Images: dir, Parent: s.tracker.Parent(), Pages: theirs,
		AtFreeze: func(frozen context.Context) error { return s.atFreeze(ctx, frozen) },
	})
	if err != nil {
		cancel(err)
		ours.Close()
		s.out.cut() // or it would be waited for what the stream has still to take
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

// atFreeze hides the tree's address as soon as it stands still, and has sent what has changed while CRIU writes the images. frozen ends if the
// dump fails: then it returns at once, because the tree runs, and its address stays hidden until it has returned. What is being sent goes on in ctx.
func (s *source) atFreeze(ctx, frozen context.Context) error {
	s.setFrozen(time.Now())
	s.startDeadline()
	s.still = mirror.Still
	if err := s.sameTmpfs(); err != nil {
		return err
	}
	if s.lazy() {
		s.early = s.sendEarly(ctx)
	}
	if err := s.lent.Fence(frozen); err != nil {
		return err
	}
	if err := s.checkStranded(); err != nil {
		return err
	}
	return s.early.wait(frozen)
}

// cause is why a dump failed: the stream it could not write to, if that is what failed first.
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

// sendRest sends what has not gone while CRIU dumped: the last changes of the tree's files, CRIU's images, and the
// tree's memory if CRIU has left it out.
func (s *source) sendRest(ctx context.Context) error {
	if _, err := s.carry(ctx, mirror.Look{When: s.still, Last: true, Since: s.snapshot().FrozenAt}); err != nil {
		return errs.New(errs.KindOf(err), "carry files: %w", err)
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
		f, err := os.Open(filepath.Join(path, e.Name()))
		if err != nil {
			return errs.New(errs.Failed, "read image: %w", err)
		}
		err = s.out.imageFile(f)
		f.Close()
		if err != nil {
			return errs.New(errs.KindOf(err), "send image %s: %w", e.Name(), err)
		}
	}
	if s.lazy() { // the images say which shared memory the target can put in place at once
		return s.sendMemory(ctx)
	}
	return nil
}

// travels says whether a file of a dump is sent as a file: logs and statistics stay, pages go as spaces.
func travels(name string) bool {
	pages := strings.HasPrefix(name, "pagemap-") || strings.HasPrefix(name, "pages-")
	return filepath.Ext(name) == ".img" && !pages
}

// socketPair is a connected pair of stream sockets: the first for this process, the second for CRIU.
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
