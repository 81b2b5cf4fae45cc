package move

import (
	"context"
	"time"

	"drover/internal/wait"
	"drover/worker/move/rules"
)

// Nothing in drover but its own move can release a held source. A person or another program can, by thawing its cgroup,
// and the tree may then run beside the target's copy. So the source watches its hold until it ends the hold itself.

// checkHoldEvery bounds how long a thawed tree can run. The kernel reports no event for a request to thaw.
const checkHoldEvery = 10 * time.Millisecond

// watchHold checks the hold in the background, until endWatch is called.
func (l *liveSource) watchHold() {
	ctx, cancel := context.WithCancel(l.src.host.ctx)
	ended := make(chan struct{})
	l.stopWatch = func() {
		cancel()
		<-ended
	}
	go func() {
		defer close(ended)
		for wait.Sleep(ctx, checkHoldEvery) {
			l.checkHold(ctx)
		}
	}()
}

// endWatch checks the hold for the last time. Call it before the hold is ended. It is idempotent.
func (l *liveSource) endWatch(ctx context.Context) {
	if l.stopWatch == nil {
		return
	}
	l.stopWatch()
	l.stopWatch = nil
	l.checkHold(ctx)
}

// checkHold stops a tree that has been thawed, and reports that. The coordinators abort the move if they still can.
func (l *liveSource) checkHold(ctx context.Context) {
	s := l.src
	thawed, err := s.tree.Refreeze(ctx)
	if !thawed || !s.snapshot().HoldBroken.IsZero() {
		return
	}
	found := time.Now().UTC()
	s.log.Error("a held tree was thawed without a verdict, and is frozen again", "error", err)
	if err := s.write(rules.WriteFrozen, rules.Frozen{At: s.snapshot().FrozenAt, Broken: found}); err != nil {
		s.log.Error("cannot journal that a hold was broken", "error", err)
	}
	s.event("the held service was thawed without a verdict", func(st *rules.Session) { st.HoldBroken = found })
}
