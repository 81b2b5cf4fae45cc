package move

import (
	"context"
	"net"
	"time"

	"drover/internal/crypto/pki"
	"drover/internal/errs"
	"drover/internal/model/migration"
	workerapi "drover/worker/api"
	"drover/worker/move/rules"
)

// Session implements workerapi.Calls.
func (r *Registry) Session(ctx context.Context, id migration.ID) (workerapi.SessionState, error) {
	s, err := r.findForCall(ctx, id)
	if err != nil {
		return workerapi.SessionState{}, err
	}
	return s.state(), nil
}

// Watch implements workerapi.Calls.
func (r *Registry) Watch(ctx context.Context, id migration.ID, after uint64, f func(workerapi.Event) error) error {
	s, err := r.findForCall(ctx, id)
	if err != nil {
		return err
	}
	return s.watch(ctx, after, f)
}

// CutOver implements workerapi.Calls. With the epoch of COMMIT, it tells a target to go on without the
// cold members of its set.
func (r *Registry) CutOver(ctx context.Context, id migration.ID, epoch migration.Epoch) error {
	s, err := r.findForCall(ctx, id)
	if err != nil {
		return err
	}
	if s.req.Role == migration.Target && s.req.Options.Rank > 0 && epoch == s.req.Epoch+1 {
		s.parted.Store(true)
		return nil
	}
	src := s.asSource
	if src == nil {
		return errs.New(errs.Conflict, "%s is the target of migration %s: there is nothing to freeze", r.cfg.Host, id)
	}
	return src.allowFreeze(epoch)
}

// Decide implements workerapi.Calls.
func (r *Registry) Decide(ctx context.Context, id migration.ID, v migration.Verdict, epoch migration.Epoch) (workerapi.SessionState, error) {
	s, err := r.findForCall(ctx, id)
	if err != nil {
		return workerapi.SessionState{}, err
	}
	return r.rule(ctx, s, v, epoch)
}

func (r *Registry) rule(ctx context.Context, s *session, v migration.Verdict, epoch migration.Epoch) (workerapi.SessionState, error) {
	if err := s.decide(ctx, v, epoch); err != nil {
		return workerapi.SessionState{}, err
	}
	r.noteEpoch(s.req.Spec.Name, epoch)
	return s.state(), nil
}

// Confirm implements workerapi.Calls.
func (r *Registry) Confirm(ctx context.Context, id migration.ID, epoch migration.Epoch) (workerapi.SessionState, error) {
	s, err := r.findForCall(ctx, id)
	if err != nil {
		return workerapi.SessionState{}, err
	}
	if err := s.confirm(ctx, epoch); err != nil {
		return workerapi.SessionState{}, err
	}
	return s.state(), nil
}

// KeepSource implements workerapi.Calls.
func (r *Registry) KeepSource(ctx context.Context, id migration.ID, epoch migration.Epoch) error {
	s, err := r.findForCall(ctx, id)
	if err != nil {
		return err
	}
	_, free, err := s.beginAction(ctx)
	if err != nil {
		return err
	}
	defer free()
	s.update(func(st *rules.Session) { err = st.Keep(epoch) })
	return err
}

// SetBandwidth implements workerapi.Calls.
func (r *Registry) SetBandwidth(ctx context.Context, id migration.ID, bytesPerSecond int64) error {
	s, err := r.findForCall(ctx, id)
	if err != nil {
		return err
	}
	src := s.asSource
	if src == nil {
		return errs.New(errs.Conflict, "%s is the target of migration %s: its source limits what is sent", r.cfg.Host, id)
	}
	if bytesPerSecond < 0 {
		return errs.New(errs.Invalid, "a bandwidth of %d bytes a second is not possible", bytesPerSecond)
	}
	src.limit(bytesPerSecond)
	return nil
}

// LimitHost limits what all sources of this host send together while they copy, in bytes a second; 0 is no limit. It
// takes effect at once.
func (r *Registry) LimitHost(bytesPerSecond int64) { r.bandwidth.limitHost(bytesPerSecond) }

// States returns the state of each session, oldest first. It includes ended sessions, and omits those that are still
// being opened or recovered.
func (r *Registry) States() []workerapi.SessionState {
	var states []workerapi.SessionState
	for _, s := range r.all() {
		select {
		case <-s.opened:
			states = append(states, s.state())
		default:
		}
	}
	return states
}

// Unheard lists the unfinished sessions that no coordinator has contacted for at least silence.
func (r *Registry) Unheard(silence time.Duration) []workerapi.SessionState {
	var out []workerapi.SessionState
	for _, s := range r.all() {
		select {
		case <-s.opened:
		default:
			continue
		}
		s.mu.Lock()
		silent := time.Since(s.lastContact) >= silence && !s.history.state.Ended()
		s.mu.Unlock()
		if silent {
			out = append(out, s.state())
		}
	}
	return out
}

// Learn applies a migration's recorded phase, which the worker fetched because no leader contacted it. It does what the
// leader would have ordered, and nothing if there is no verdict yet.
func (r *Registry) Learn(ctx context.Context, id migration.ID, phase migration.Phase) error {
	s, err := r.find(id)
	if err != nil {
		return err
	}
	if err := s.ready(ctx); err != nil {
		return err
	}
	v, epoch, confirmed := s.snapshot().Learn(phase)
	if v == migration.Undecided {
		return nil
	}
	if _, err := r.rule(ctx, s, v, epoch); err != nil || !confirmed {
		return err
	}
	return s.confirm(ctx, epoch)
}

// transferOf returns the transfer that the certificate of a migration's channels must be bound to.
func transferOf(req workerapi.OpenRequest) pki.Transfer {
	return pki.Transfer{Migration: req.Migration, Epoch: req.Epoch, Source: req.Source.Host, Target: req.Target.Host, Direction: pki.Pages}
}

// TakePages serves a page channel until it ends. sent comes from the peer's certificate and must exactly match a
// migration that is open here.
func (r *Registry) TakePages(ctx context.Context, sent pki.Transfer, conn net.Conn) error {
	defer conn.Close()
	t, err := r.targetOf(ctx, sent)
	if err != nil {
		return err
	}
	return t.servePages(ctx, conn)
}

// TakeFiles serves a file channel until it ends, telling the source of an open migration which files are already here.
func (r *Registry) TakeFiles(ctx context.Context, sent pki.Transfer, conn net.Conn) error {
	defer conn.Close()
	t, err := r.targetOf(ctx, sent)
	if err != nil {
		return err
	}
	return t.tellFiles(ctx, conn)
}

// targetOf returns the target session that a source's certificate gives access to.
func (r *Registry) targetOf(ctx context.Context, sent pki.Transfer) (*target, error) {
	s, err := r.find(sent.Migration)
	if err != nil {
		return nil, err
	}
	if err := s.ready(ctx); err != nil {
		return nil, err
	}
	t := s.asTarget
	switch want := transferOf(s.req); {
	case t == nil:
		return nil, errs.New(errs.Conflict, "channel from %s: %s is not the target of migration %s", sent.Source, r.cfg.Host, sent.Migration)
	case sent != want && sent.Epoch != want.Epoch:
		return nil, errs.New(errs.Conflict, "channel from %s: migration %s is at %s, not %s", sent.Source, sent.Migration, want.Epoch, sent.Epoch)
	case sent != want:
		return nil, errs.New(errs.Forbidden, "channel from %s: its certificate is for %s (%s), the migration is %s", sent.Source, sent, sent.Direction, want)
	}
	return t, nil
}
