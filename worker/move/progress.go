package move

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"drover/internal/errs"
	"drover/transfer"
	workerapi "drover/worker/api"
	"drover/worker/move/rules"
)

// keptRounds is how many of the finished rounds are remembered.
const keptRounds = 64

// progressEvery is the interval between progress events within a round.
const progressEvery = 250 * time.Millisecond

func (s *session) progress() workerapi.Progress {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.history.state.Progress
}

// publishProgress changes the progress and publishes an event.
func (s *session) publishProgress(f func(*workerapi.Progress)) {
	s.mu.Lock()
	defer s.mu.Unlock()
	f(&s.history.state.Progress)
	s.history.writeProgress()
}

// setFrozen records when the tree was frozen. The zero time means that it runs.
func (s *session) setFrozen(at time.Time) { s.update(func(st *rules.Session) { st.Frozen(at) }) }

// roundReporter publishes the progress of one round while it is under way.
type roundReporter struct {
	s     *session
	out   *outgoing
	round int          // the round's number
	pages uint64       // estimated pages of the tree, used until a round has counted them
	stage atomic.Int32 // a roundStage
	stop  func()       // is idempotent
}

// startReporter publishes the progress of a round periodically, until stop is called.
func startReporter(s *session, out *outgoing, round int, pages uint64) *roundReporter {
	r := &roundReporter{s: s, out: out, round: round, pages: pages}
	before := out.Progress()
	begun := time.Now()
	ended := make(chan struct{})
	done := make(chan struct{})
	r.stop = sync.OnceFunc(func() {
		close(ended)
		<-done
	})
	go func() {
		defer close(done)
		again := time.NewTicker(progressEvery)
		defer again.Stop()
		for {
			select {
			case <-again.C:
				r.report(roundSoFar{stage: roundStage(r.stage.Load()), before: before, now: r.out.Progress(), elapsed: time.Since(begun)})
			case <-ended:
				return
			}
		}
	}()
	return r
}

// enter records that the round has reached a stage.
func (r *roundReporter) enter(stage roundStage) { r.stage.Store(int32(stage)) }

// drain waits until the target has all that the round has read.
func (r *roundReporter) drain(ctx context.Context) (transfer.RoundReport, error) {
	r.enter(draining)
	return r.out.EndRound(ctx)
}

// describe stops reporting a round that has failed, and says in its error which one it was.
func (r *roundReporter) describe(err error) error {
	r.stop()
	return errs.Wrap(err, "round %d of %s", r.round, r.s.req.Spec.Name)
}

// report publishes one progress event.
func (r *roundReporter) report(sofar roundSoFar) {
	r.s.publishProgress(func(p *workerapi.Progress) {
		if p.PagesTotal == 0 { // no round has counted them yet
			p.PagesTotal = r.pages
		}
		sofar.pages = p.PagesTotal
		sofar.limit = p.Limit
		if made := len(p.Rounds); made > 0 {
			sofar.previous = p.Rounds[made-1].Took
		} else {
			sofar.files = r.s.req.Inventory.Dirty
		}
		p.Round = r.round
		p.PagesSent = sofar.now.PagesSent
		p.PagesFound = sofar.now.PagesFound
		p.WireBytes = sofar.now.WireBytes
		p.Rate = sofar.now.Rate
		p.PagesLeft, p.TimeLeft = sofar.left()
	})
}
