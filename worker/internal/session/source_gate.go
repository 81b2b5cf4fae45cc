package session

import (
	"context"

	"drover/engine"
	"drover/internal/errs"
	workerapi "drover/worker/api"
	"drover/worker/internal/tree"
	"drover/worker/session/rules"
)

// gateTries is how many freezes may be retried for connections in flight. It is below freezeTries, so the tree moves
// eventually.
const gateTries = 5

// shutGate holds back the tree's new connections until openGate is called.
func (s *source) shutGate() {
	var err error
	s.diversion, err = s.tree.Network().Divert(s.req.Target.Host)
	s.warnUndiverted(err)
	s.divert(tree.Diversion.Requests) // first, or the gate would drop some
	if s.set != nil {
		s.gate = s.tree.Network().ShutInSet(s.bridged())
	} else {
		s.gate = s.tree.Network().Shut()
	}
}

// openGate admits new connections again. A frozen tree does not wait for that. It is idempotent.
func (s *source) openGate() {
	if gate := s.gate; gate != nil {
		s.gate = nil
		s.ending.Go(gate.Open)
	}
	if d := s.diversion; d != nil {
		s.diversion = nil
		s.ending.Go(func() { s.warnUndiverted(d.End()) })
	}
}

// divert sends some of the tree's packets to wait on the target. The move works without that.
func (s *source) divert(which func(tree.Diversion) error) {
	if s.diversion != nil {
		s.warnUndiverted(which(s.diversion))
	}
}

func (s *source) warnUndiverted(err error) {
	if err != nil {
		s.log.Warn("packets do not wait in the blackout, so clients wait longer", "error", err)
	}
}

// drain lets the connections in flight finish before a freeze, while the tree runs.
func (s *source) drain(ctx context.Context) error {
	if s.gate == nil {
		return nil
	}
	s.drains++
	s.update(func(st *rules.Session) { st.Progress.Stranded = 0 })
	return s.gate.Drain(ctx)
}

// checkStranded looks for connections that the frozen and fenced tree would leave behind, such as one closed after
// drain. It requests another freeze if that can save them, and otherwise reports how many will break.
func (s *source) checkStranded() error {
	if s.gate == nil {
		return nil
	}
	all, fresh, err := s.gate.Stranded()
	switch {
	case err != nil || all == 0:
		return err
	case fresh > 0 && s.lazy() && s.drains <= gateTries:
		return errs.New(errs.Failed, "connections are opening or closing (%d): %w", fresh, engine.ErrMoment)
	}
	s.log.Warn("connections did not finish opening or closing in time and will break", "connections", all)
	s.publishProgress(func(p *workerapi.Progress) { p.Stranded = all })
	return nil
}
