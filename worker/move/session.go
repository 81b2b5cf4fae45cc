package move

import (
	"context"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"drover/internal/errs"
	"drover/internal/model/migration"
	"drover/internal/wait"
	workerapi "drover/worker/api"
	"drover/worker/hooks"
	"drover/worker/move/rules"
)

// actTimeout bounds carrying out a verdict, in case the kernel or CRIU hangs. The call can be retried.
const actTimeout = 60 * time.Second

// side is the behaviour in which source and target differ. Except for refreshLocked its methods do not run
// concurrently, and work finishes first.
type side interface {
	// work does everything that needs no verdict. An error fails the session, unless a verdict has arrived.
	work(ctx context.Context) error
	// do executes a side-specific op.
	do(ctx context.Context, op rules.Op) error
	// refreshLocked fills in the fields that change without an event. The caller holds the session's lock.
	refreshLocked(s *workerapi.SessionState)
}

// session is the part common to both sides: the state, the verdict and the execution of programs (steps.go).
type session struct {
	host *Registry
	req  workerapi.OpenRequest
	log  *slog.Logger
	side side // set once, before opened is closed

	// side again, for the calls that only one role answers. Both are nil if nothing of the tree is left here.
	asSource *source
	asTarget *target

	opened       chan struct{}      // closed when Open or recovery has finished
	worked       chan struct{}      // closed when the side's work is over
	stop         context.CancelFunc // ends the side's work
	acting       chan struct{}      // lock held while a verdict or confirmation is carried out
	recoveryNote string             // note for the events published during recovery
	trace        hooks.Trace        // how long each hook around the dump or the restore has taken
	floor        atomic.Int64       // a source's latest Prediction.Floor, for the other members of its set
	started      atomic.Int32       // how far the start on a cold target has come, for the other members; see startProbed
	unchanged    atomic.Bool        // a target's tree has not changed its files, and never will
	parted       atomic.Bool        // a target that waits for cold members no longer shares its verdict with them
	reachable    milestone          // only the fence of an address still keeps clients from a target's tree
	waited       atomic.Int64       // how long it has waited for the other members in the pause, in nanoseconds

	mu          sync.Mutex // guards what follows
	history     history
	ruling      rules.Ruling // the latest verdict acted on
	digest      string       // of the stream, once it is complete
	failed      error        // the reason for StepFailed; final once Broken
	unavailable error        // why recovery is still pending, or nil
	lastContact time.Time    // of the last call from a coordinator
}

func newSession(r *Registry, req workerapi.OpenRequest) *session {
	return &session{
		host: r, req: req,
		log:    r.cfg.Log.With("migration", req.Migration, "workload", req.Spec.Name, "role", req.Role),
		opened: make(chan struct{}), worked: make(chan struct{}), acting: make(chan struct{}, 1),
		stop:        func() {},
		reachable:   milestone{passed: make(chan struct{})},
		lastContact: time.Now(),
		history:     newHistory(r.cfg.Host, rules.New(req)),
	}
}

// start runs the side's work in the background. ctx is the registry's, so a caller that disconnects stops nothing.
func (s *session) start(ctx context.Context) {
	ctx, s.stop = context.WithCancel(ctx)
	go func() {
		defer close(s.worked)
		if err := s.side.work(ctx); err != nil {
			s.log.Info("work ended", "error", err)
			s.tryAll(ctx, s.onFailure(err, (*rules.Session).WorkFailed))
		}
	}()
}

// snapshot returns a copy of the current state.
func (s *session) snapshot() *rules.Session {
	s.mu.Lock()
	defer s.mu.Unlock()
	now := s.history.state
	return &now
}

// state returns the state that is reported to coordinators.
func (s *session) state() workerapi.SessionState {
	othersUnchanged := s.othersAreUnchanged()
	s.mu.Lock()
	defer s.mu.Unlock()
	st := s.history.state.SessionState
	st.Progress.Rounds = append([]workerapi.Round(nil), st.Progress.Rounds...)
	s.side.refreshLocked(&st)
	st.Unchanged = s.noteUnchangedLocked() && othersUnchanged
	return st
}

// publish changes the state and publishes an event.
func (s *session) publish(note string, f func(*workerapi.SessionState)) {
	s.event(note, func(st *rules.Session) { f(&st.SessionState) })
}

func (s *session) event(note string, f func(*rules.Session)) {
	othersUnchanged := s.othersAreUnchanged()
	s.mu.Lock()
	defer s.mu.Unlock()
	f(&s.history.state)
	s.side.refreshLocked(&s.history.state.SessionState)
	s.history.state.Unchanged = s.noteUnchangedLocked() && othersUnchanged
	s.history.write(note)
	s.log.Info("session", "step", s.history.state.Step, "verdict", s.history.state.Verdict, "note", note)
}

// update changes the state without publishing an event.
func (s *session) update(f func(*rules.Session)) {
	s.mu.Lock()
	defer s.mu.Unlock()
	f(&s.history.state)
}

// onFailure records err and returns the program that how picks for the failure.
func (s *session) onFailure(err error, how func(*rules.Session) rules.Program) rules.Program {
	s.mu.Lock()
	defer s.mu.Unlock()
	broken := s.history.state.Broken
	p := how(&s.history.state)
	if !broken {
		s.failed = err
	}
	return p
}

// beginAction takes the acting lock. It returns a context that outlives the caller's, and the function that unlocks.
func (s *session) beginAction(ctx context.Context) (context.Context, func(), error) {
	select {
	case s.acting <- struct{}{}:
	case <-ctx.Done():
		return nil, nil, ctx.Err()
	}
	own, cancel := context.WithTimeout(context.WithoutCancel(ctx), actTimeout)
	return own, func() { cancel(); <-s.acting }, nil
}

// decide carries out a verdict.
func (s *session) decide(ctx context.Context, v migration.Verdict, epoch migration.Epoch) error {
	ctx, free, err := s.beginAction(ctx)
	if err != nil {
		return err
	}
	defer free()
	program, err := s.snapshot().Decide(v, epoch)
	if err != nil {
		return err
	}
	s.update(func(*rules.Session) { s.ruling = rules.Ruling{Verdict: v, Epoch: epoch} })
	src := s.asSource
	commits := src != nil && v == migration.Commit && len(program) > 0
	if commits {
		src.resetConnections() // before the journal is written: the peers should know when the target's copy connects again
	}
	op, err := s.run(ctx, program)
	if commits && err == nil {
		src.strategy.committed()
	}
	if err == nil || op.Writes() {
		return err
	}
	s.publish("could not act on "+string(v)+": "+err.Error(), func(st *workerapi.SessionState) {
		st.Error = err.Error()
		st.Next = errs.NextOf(err)
		st.Kind = errs.KindOf(err).String()
	})
	return errs.New(errs.KindOf(err), "act on the verdict %s on migration %s of %s: %w", v, s.req.Migration, s.req.Spec.Name, err)
}

// confirm ends a committed session.
func (s *session) confirm(ctx context.Context, epoch migration.Epoch) error {
	ctx, free, err := s.beginAction(ctx)
	if err != nil {
		return err
	}
	defer free()
	program, err := s.snapshot().Confirm(epoch)
	if err != nil {
		return err
	}
	op, err := s.run(ctx, program)
	if err == nil || op.Writes() {
		return err
	}
	return errs.New(errs.KindOf(err), "confirm migration %s of %s: %w", s.req.Migration, s.req.Spec.Name, err)
}

// awaitWork waits until the side's work has finished.
func (s *session) awaitWork(ctx context.Context) error {
	select {
	case <-s.worked:
		return nil
	case <-ctx.Done():
		return errs.New(errs.Timeout, "the session's work has not ended in %s", actTimeout).WithNext("look at the worker's log; the verdict will be delivered again")
	}
}

// ready waits until the session is open. If its recovery is pending, it returns errs.Unavailable at once and the caller
// retries.
func (s *session) ready(ctx context.Context) error {
	s.mu.Lock()
	not := s.unavailable
	s.mu.Unlock()
	if not != nil {
		return not
	}
	return wait.On(ctx, s.opened)
}

// noteContact records the time of a coordinator's call.
func (s *session) noteContact() {
	s.mu.Lock()
	s.lastContact = time.Now()
	s.mu.Unlock()
}
