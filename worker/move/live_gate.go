package move

import (
	"context"
	"sync"

	"drover/engine"
	"drover/internal/errs"
	workerapi "drover/worker/api"
	"drover/worker/move/rules"
	"drover/worker/network/sockets"
	"drover/worker/service"
)

// gateTries is how many freezes may be retried for connections in flight. It is below the attempts of a capture, so the tree moves
// eventually.
const gateTries = 5

// connectionGate keeps TCP connections from being half open or half closed at the freeze, because CRIU cannot dump those.
// It holds back new connections and lets the ones in flight finish. Where it can, it also diverts the tree's packets, so
// that they wait for the tree instead of being dropped.
type connectionGate struct {
	s          *session
	network    *service.Source
	background *sync.WaitGroup // runs the clean-up of open

	gate      *sockets.Gate     // nil while the gate is open, or if the tree has none
	diversion service.Diversion // nil while the gate is open, or if packets cannot be diverted
	drains    int               // calls of drain: one for each attempt to freeze
}

// holdRequests makes new connections to the tree's address wait until open is called.
func (g *connectionGate) holdRequests() {
	var err error
	g.diversion, err = g.network.Divert(g.s.req.Target.Host)
	g.warnUndiverted(err)
	g.divert(service.Diversion.Requests)
}

// shut holds back all of the tree's new connections until open is called. It drops those that holdRequests does not keep.
func (g *connectionGate) shut(set *sourceSet) {
	if !set.alone() {
		g.gate = g.network.ShutInSet(set.bridged())
	} else {
		g.gate = g.network.Shut()
	}
}

// open admits new connections again. A frozen tree does not wait for that. It is idempotent.
func (g *connectionGate) open() {
	gate := g.gate
	diversion := g.diversion
	g.gate = nil
	g.diversion = nil
	g.background.Go(func() {
		if gate != nil { // first, or it would drop the requests that have waited
			gate.Open()
		}
		if diversion != nil {
			g.warnUndiverted(diversion.End())
		}
	})
}

// divert makes some of the tree's packets wait. The move works without that.
func (g *connectionGate) divert(which func(service.Diversion) error) {
	if g.diversion != nil {
		g.warnUndiverted(which(g.diversion))
	}
}

func (g *connectionGate) warnUndiverted(err error) {
	if err != nil {
		g.s.log.Warn("packets do not wait in the blackout, so clients wait longer", "error", err)
	}
}

// drain lets the connections in flight finish before a freeze, while the tree runs.
func (g *connectionGate) drain(ctx context.Context) error {
	if g.gate == nil {
		return nil
	}
	g.drains++
	g.s.update(func(st *rules.Session) { st.Progress.Stranded = 0 })
	return g.gate.Drain(ctx)
}

// checkStranded looks for connections that the frozen and fenced tree would leave behind, such as one closed after
// drain. It requests another freeze if that can save them, and otherwise reports how many will break.
func (g *connectionGate) checkStranded(mayRetry bool) error {
	if g.gate == nil {
		return nil
	}
	all, fresh, err := g.gate.Stranded()
	switch {
	case err != nil || all == 0:
		return err
	case fresh > 0 && mayRetry && g.drains <= gateTries:
		return errs.New(errs.Failed, "connections are opening or closing (%d): %w", fresh, engine.ErrMoment)
	}
	g.s.log.Warn("connections did not finish opening or closing in time and will break", "connections", all)
	g.s.publishProgress(func(p *workerapi.Progress) { p.Stranded = all })
	return nil
}
