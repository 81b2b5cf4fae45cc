package move

import (
	"context"

	"drover/engine/conns"
	"drover/internal/linux/proc"
	"drover/internal/model/migration"
	"drover/worker/network"
	"drover/worker/network/sockets"
)

// leftBehind returns the connections that do not move with the tree. The dump lists them in its images.
func (s *source) leftBehind() sockets.CutConnections {
	all, err := sockets.ReadCuts(s.dumpDir())
	if err != nil {
		s.log.Warn("the peers of connections that stay behind are not told", "error", err)
	}
	return all
}

// resetConnections ends the connections that stay behind. Only COMMIT allows that. It is idempotent.
func (s *source) resetConnections() {
	if all := s.leftBehind(); len(all) > 0 && s.tree != nil {
		if err := all.Reset(proc.Below(s.tree.Tree().Pid)); err != nil {
			s.log.Warn("a peer is not told yet that its connection has ended", "error", err)
		}
	}
	if s.tree != nil {
		if err := s.tree.Committed(); err != nil {
			s.log.Warn("new clients of the old address wait in vain", "error", err)
		}
	}
}

// silenceConnections keeps the connections that have moved from ending with this copy of the tree. The engine does that
// itself unless it has lost its hold.
func (s *source) silenceConnections() {
	if s.tree == nil {
		return
	}
	if err := conns.Silence(s.dumpDir(), s.tree.Tree().Pid); err != nil {
		s.log.Warn("connections that have moved may be closed from this host", "error", err)
	}
}

// takeBack undoes what the tree's driver has done about its connections. The tree runs again even if that fails.
func (s *source) takeBack() {
	if s.tree != nil {
		if s.currentRuling().Verdict != migration.Reclaim {
			s.tree.Aborted()
		}
		if err := s.tree.TakeBack(); err != nil {
			s.log.Error("clients may not reach a tree that runs again", "error", err)
		}
	}
}

// remindPeers repeats the resets in the background, once CRIU's lock is gone. A reset is sent once and may be lost, and an
// idle peer would wait for ever.
func (s *source) remindPeers() {
	peers := s.leftBehind().TCP()
	if len(peers) == 0 {
		return
	}
	s.host.background.Go(func() {
		ctx, cancel := context.WithTimeout(s.host.ctx, actTimeout)
		defer cancel()
		if err := network.ResetPeers(ctx, "", peers); err != nil && ctx.Err() == nil {
			s.log.Warn("idle peers may not know that their connections have ended", "error", err)
		}
	})
}
