package move

import (
	"cmp"
	"context"
	"sync"
	"time"

	"drover/engine"
	"drover/internal/errs"
	"drover/internal/model/migration"
	"drover/internal/wait"
	workerapi "drover/worker/api"
	"drover/worker/files"
	"drover/worker/move/journal"
	"drover/worker/move/rules"
	"drover/worker/service"
)

// takeUpWithin is how long Recover waits for sessions. Slower ones continue in the background.
const takeUpWithin = 2 * time.Second

// Recover rebuilds the sessions in the journal after a worker restart, during which the keepers kept their holds. Call
// it once, before any other method. It makes no new decisions:
//   - A verdict that was received but not carried out is carried out now.
//   - A held tree without a verdict stays held.
//   - A source that had not frozen its tree returns it.
//   - A target that had not restored its tree discards the reservation.
//
// Sessions are recovered concurrently. If a tree's state is unknown, for example because its keeper does not answer,
// recovery is retried in the background and the session is unavailable meanwhile (session.ready).
func (r *Registry) Recover(ctx context.Context, records []journal.Record) error {
	pasts, err := rules.Replay(records)
	if err != nil {
		return err
	}
	var first sync.WaitGroup // each session's first attempt
	for _, p := range pasts {
		r.takeUpPast(p, &first)
	}
	if err := r.compact(); err != nil { // a full disk must not stop the worker
		r.cfg.Log.Warn("cannot compact the journal", "error", err)
	}
	all := make(chan struct{})
	go func() { first.Wait(); close(all) }()
	select {
	case <-all:
	case <-time.After(takeUpWithin):
	case <-ctx.Done():
		return ctx.Err()
	}
	r.takingUp.Go(r.findUnknown)
	return r.sweepImages()
}

// takeUpPast creates a session from its journal history and starts recovering it. tried counts the first attempt.
func (r *Registry) takeUpPast(p *rules.Past, tried *sync.WaitGroup) {
	s := newSession(r, p.Req)
	s.lastContact = time.Time{} // ask for its verdict at once
	close(s.worked)
	over := p.Over() != ""
	if over {
		s.takeUp(r.ctx, p, nil, nil)
		close(s.opened)
	} else {
		s.setUnavailable(errs.New(errs.Unavailable, "its worker has just been restarted"))
	}
	r.mu.Lock()
	r.addLocked(s)
	r.mu.Unlock()
	if p.Ruling.Verdict != migration.Undecided {
		r.noteEpoch(p.Req.Spec.Name, p.Ruling.Epoch)
	}
	if !over {
		tried.Add(1)
		r.takingUp.Go(func() { r.takeUpWhenKnown(s, p, tried.Done) })
	}
}

// takeUpWhenKnown retries until the state of the session's tree is known, and then takes the session up. It calls tried after
// the first attempt.
func (r *Registry) takeUpWhenKnown(s *session, p *rules.Past, tried func()) {
	tried = sync.OnceFunc(tried)
	defer tried()
	said := ""
	retry(r.ctx, 0, func() (over bool) {
		ctx, cancel := context.WithTimeout(r.ctx, actTimeout)
		defer cancel()
		sourceTree, reservation, err := r.cfg.Services.Find(ctx, p.Req.Migration)
		if err == nil || errs.KindOf(err) == errs.NotFound {
			r.takeUpFound(s, p, sourceTree, reservation)
			return true
		}
		// The tree's state is unknown, including whether it is held.
		s.setUnavailable(err)
		if text := err.Error(); text != said && r.ctx.Err() == nil {
			said = text
			s.log.Error("a migration cannot be taken up yet after the restart; leaving it undecided and retrying", "error", err, "next", errs.NextOf(err))
		}
		tried()
		return false
	})
	if said == "" || r.ctx.Err() != nil {
		return
	}
	s.log.Info("recovered a migration after retrying", "step", s.snapshot().Step)
	if err := r.sweepImages(); err != nil { // Recover's sweep skipped this session
		s.log.Error("cannot sweep old images", "error", err)
	}
}

// takeUpFound recovers a session from its tree or reservation (nil if gone), and carries out any pending verdict.
func (r *Registry) takeUpFound(s *session, p *rules.Past, sourceTree *service.Source, reservation *service.Reservation) {
	ctx, free, err := s.beginAction(r.ctx)
	if err != nil { // the worker is shutting down
		return
	}
	s.takeUp(ctx, p, sourceTree, reservation)
	free()
	if p.Ruling.Verdict != migration.Undecided && !s.snapshot().Ruled {
		if _, err := r.rule(r.ctx, s, p.Ruling.Verdict, p.Ruling.Epoch); err != nil {
			s.log.Error("verdict not carried out after the restart; a coordinator will deliver it again", "verdict", p.Ruling.Verdict, "error", err)
		}
	}
	s.setAvailable()
}

// setUnavailable records why the session cannot be recovered yet.
func (s *session) setUnavailable(err error) {
	why := errs.New(errs.Unavailable, "migration %s of %s cannot be recovered on %s yet: %w", s.req.Migration, s.req.Spec.Name, s.host.cfg.Host, err)
	if why.Next == "" {
		why = why.WithNext("see the worker's log on %s: the migration continues once this is fixed", s.host.cfg.Host)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.unavailable = why
}

// setAvailable lets calls through to a recovered session.
func (s *session) setAvailable() {
	s.mu.Lock()
	s.unavailable = nil
	s.mu.Unlock()
	close(s.opened)
}

// compact drops the journal records of unknown sessions. That is safe because a session is registered before it writes
// its first record.
func (r *Registry) compact() error {
	return r.cfg.Journal.Compact(func(rec journal.Record) bool {
		r.mu.Lock()
		defer r.mu.Unlock()
		return r.sessions[rec.Migration] != nil
	})
}

// takeUp derives the session's side and state from its history and from what the keeper holds.
func (s *session) takeUp(ctx context.Context, p *rules.Past, sourceTree *service.Source, reservation *service.Reservation) {
	var found rules.Found
	switch {
	case p.Req.Role == migration.Source && sourceTree != nil:
		found = rules.Found{Tree: true, Hold: sourceTree.Hold() != nil}
	case p.Req.Role == migration.Target && reservation != nil:
		found = rules.Found{Tree: true, Hold: reservation.Hold() != nil}
	}
	up := rules.TakeUp(p, found)
	s.update(func(st *rules.Session) {
		*st = up.Session
		if up.Why != "" {
			s.failed = s.why(up.Why)
		}
	})
	s.recoveryNote = "recovered after a worker restart"
	defer func() { s.recoveryNote = "" }()
	switch {
	case !found.Tree:
		s.side = gone{s}
		if p.MayHaveRun() {
			left := s.host.cfg.Services.FilesState(p.Req.Migration)
			s.update(func(st *rules.Session) { st.Files = left })
		}
	case p.Req.Role == migration.Source:
		resumeSource(ctx, s, sourceTree, p, up.Program)
		return
	default:
		resumeTarget(ctx, s, reservation, p, up.Program)
		return
	}
	s.tryAll(ctx, up.Program)
}

// why builds the user-facing error for a recovered session that cannot continue.
func (s *session) why(w rules.Why) *errs.Error {
	err := errs.New(errs.Failed, "migration %s of %s on %s: %s", s.req.Migration, s.req.Spec.Name, s.host.cfg.Host, w)
	switch w {
	case rules.WhileCopying, rules.BeforeHeld:
		return err.WithNext("migrate again")
	case rules.ReleaseLost:
		return errs.New(errs.Failed, "%w: %w", err, engine.ErrLost)
	}
	return err
}

func resumeSource(ctx context.Context, s *session, sourceTree *service.Source, p *rules.Past, program rules.Program) {
	src := newSource(s)
	src.tree = sourceTree
	src.strategy.recovered(ctx, p)
	if now := s.snapshot(); now.Holds && now.FrozenAt.IsZero() {
		src.setFrozen(time.Now())
	}
	err := src.resume(ctx, p, program)
	if err == nil {
		return
	}
	// One failing tree must not block the others: log it, report it and retry.
	s.log.Error("cannot recover a tree; retrying", "error", err)
	s.update(func(*rules.Session) {
		why := cmp.Or(s.failed, err)
		s.failed = errs.New(errs.KindOf(why), "%w; recovery has failed and is tried again: %w", why, err).WithNext("see the worker's log on %s", s.host.cfg.Host)
	})
	s.tryAll(ctx, rules.Program{rules.TellFailed})
	go src.resumeAgain(s.host.ctx, p, program)
}

// resume removes any throttle and runs the source's recovery program.
func (s *source) resume(ctx context.Context, p *rules.Past, program rules.Program) error {
	if p.Throttled != nil { // the tree was not dumped yet, so at most the throttle has frozen it
		if err := s.tree.Unthrottle(p.Throttled.Before); err != nil {
			return errs.Wrap(err, "remove the service's throttle")
		}
		p.Throttled = nil
	}
	op, err := s.run(ctx, program)
	if op == rules.DropImages { // the tree runs again; sweepImages retries the removal
		s.tryAll(ctx, rules.Program{rules.TellFailed})
		return nil
	}
	return err
}

// resumeAgain retries resume until it succeeds or a verdict supersedes it.
func (s *source) resumeAgain(ctx context.Context, p *rules.Past, program rules.Program) {
	retry(ctx, againAfter, func() (over bool) {
		own, free, err := s.beginAction(ctx)
		if err != nil {
			return true
		}
		defer free()
		left := s.snapshot().Again(program)
		if err := s.resume(own, p, left); err != nil {
			return false
		}
		if len(left) > 0 {
			s.publish("recovered after retrying", func(*workerapi.SessionState) {})
		}
		return true
	})
}

// againAfter is the pause between attempts to recover a session.
const againAfter = time.Second

// retry waits for after, and then calls f every againAfter until f returns true or ctx is done.
func retry(ctx context.Context, after time.Duration, f func() (over bool)) {
	for wait.Sleep(ctx, after) { // there is no event to wait for
		if f() {
			return
		}
		after = againAfter
	}
}

func resumeTarget(ctx context.Context, s *session, reservation *service.Reservation, p *rules.Past, program rules.Program) {
	t := newTarget(s)
	t.reservation = reservation
	if p.Held != nil {
		t.pid = p.Held.Pid
		t.heldAt = files.Moment{Wall: p.Held.At, Uptime: p.Held.Uptime}
		t.update(func(*rules.Session) { t.digest = p.Held.Digest })
	}
	t.strategy.resume(ctx, program)
}

// gone is the side of a session of which nothing is left on this host.
type gone struct{ *session }

func (gone) work(context.Context) error { return nil }

func (g gone) do(ctx context.Context, op rules.Op) error {
	switch op {
	case rules.Deny:
		return errs.New(errs.Failed, "nothing of it is left here: %w", engine.ErrLost)
	case rules.NoteDead: // only changes the session's state
		return nil
	case rules.TellHeld, rules.TellReleased: // a cold move's program has served here
		g.publishStep(op, g.recoveryNote)
		return nil
	case rules.DropImages: // the images have gone with the host's memory
		return g.host.cfg.Services.Stay(ctx, g.req.Migration)
	case rules.Discard, rules.Leave:
		if g.mayHaveWritten() {
			if err := g.host.cfg.Services.SetFilesAside(ctx, g.req.Migration); err != nil {
				return err
			}
		}
		return g.host.cfg.Services.Vacate(ctx, g.req.Migration)
	case rules.Return:
		if err := g.host.cfg.Services.Reclaimed(ctx, g.req.Migration, g.currentRuling().Epoch); err != nil {
			return err
		}
		return g.host.cfg.Services.Resign(ctx, g.req.Migration)
	}
	return errs.New(errs.Failed, "nothing of migration %s is left here to %s", g.req.Migration, op)
}

func (gone) refreshLocked(*workerapi.SessionState) {}
